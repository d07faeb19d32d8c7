/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/store/trust.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/sign/ssh_keygen.h"
#include "ctl/sync/state/past_signatures.h"
#include "fskeys/ns.h"
#include "proto/fields.h"

#define VERIFIED "signed.manifest"
#define FIRST "first"
#define FIRST_REMOVABLE_S 3600

void trust_fini(struct trust *t)
{
    manifest_fini(&t->known);
}

enum status trust_check_setup(const struct trust *t, struct error *ret_error)
{
    struct verification ignored;

    if (!t->allowed_signers)
        return ST_OK;
    RETURN_IF_ERROR(
        verification_run(&(struct signer_policy){.allowed_signers = t->allowed_signers}, slice_of(NULL, 0), &ignored, ret_error));
    return ssh_keygen_probe(ret_error);
}

/* ---- comparing a plan with the signed manifest ---- */

/* Appends what precedes the paths of the directory `prefix` in the signed manifest: nothing, or its own path and a '/'. */
static void append_base(const struct manifest *files, struct slice prefix, struct buf *out)
{
    CLEANUP(buf_fini) struct buf top = {0};

    ns_path_of(files->prefix, slice_of_text("/"), &top);
    ns_path_of(prefix, slice_of_text("/"), out);
    buf_consume(out, buf_len(&top) - strlen(MANIFEST_EMPTY_NAME));
    out->end -= strlen(MANIFEST_EMPTY_NAME);
}

/* The file %value of a subdirectory is a key outside its prefix, which a sync of that subdirectory does not install. */
static size_t count_below(const struct manifest *files, struct slice base)
{
    size_t count = 0;

    for (size_t i = 1; i < files->count; i++) {
        struct slice path = slice_of_text(files->entries[i].path);
        count += slice_strip_prefix(&path, base) && !slice_is(path, "%value");
    }
    return count;
}

static const struct manifest_entry *find_signed(const struct manifest *files, struct slice base, const char *path, struct buf *scratch)
{
    bool is_root = strcmp(path, MANIFEST_ROOT) == 0;

    if (!base.len)
        return manifest_find(files, path);
    buf_clear(scratch);
    buf_append(scratch, base.data, base.len - is_root);
    buf_append_text(scratch, is_root ? "" : path);
    return manifest_find(files, buf_text(scratch));
}

/* A file of the store gets the signed digest, which the build enforces. The others have their contents already. */
static bool bind_entry(struct manifest_entry *e, const struct manifest_entry *signed_entry)
{
    if (!signed_entry || e->mode != manifest_installed_mode(signed_entry->mode))
        return false;
    if (e->kv && key_is_candidate(e->kv))
        digest_sha256(value_of(e->kv), e->sha256);
    else if (e->kv)
        memcpy(e->sha256, signed_entry->sha256, sizeof e->sha256);
    return S_ISDIR(e->mode) || memcmp(e->sha256, signed_entry->sha256, sizeof e->sha256) == 0;
}

enum bind_scope {
    BIND_PART,    /* the plan has some of the signed entries */
    BIND_WHOLE,   /* it has all of them */
    BIND_LISTING, /* it has all of them, and nothing is fetched yet, so an editor's unsigned files can still be left out */
};

struct signed_lookup {
    const struct manifest *files;
    struct slice base;
    struct buf *scratch;
};

static bool is_signed(void *arg, const struct manifest_entry *e)
{
    const struct signed_lookup *l = arg;

    return find_signed(l->files, l->base, e->path, l->scratch) != NULL;
}

static bool bind_entries(struct manifest *plan, struct slice prefix, enum bind_scope scope, const struct manifest *files)
{
    CLEANUP(buf_fini) struct buf base = {0}, scratch = {0};

    if (!slice_has_prefix(prefix, files->prefix))
        return false;
    append_base(files, prefix, &base);
    if (scope == BIND_LISTING)
        manifest_drop_editor_files(plan, is_signed, &(struct signed_lookup){files, buf_slice(&base), &scratch});
    if (scope != BIND_PART && plan->count != 1 + count_below(files, buf_slice(&base)))
        return false;
    for (size_t i = 0; i < plan->count; i++) {
        if (i >= 2 && strcmp(plan->entries[i - 1].path, plan->entries[i].path) >= 0)
            return false;
        if (!bind_entry(&plan->entries[i], find_signed(files, buf_slice(&base), plan->entries[i].path, &scratch)))
            return false;
    }
    return true;
}

/* The plan may come from another listing than the signed manifest did. It must have the same entries. */
static enum status bind_plan(struct manifest *plan, struct slice prefix, enum bind_scope scope, const struct manifest *files,
                             struct error *ret_error)
{
    if (!bind_entries(plan, prefix, scope, files))
        return signed_tree_fail_altered(prefix, "its files are not those of the signed directory; publish all of that with --sign",
                                        ret_error);
    manifest_adopt_signature(plan, files);
    return ST_OK;
}

/* ---- verifying ---- */

static bool has_news(const struct manifest *files, const struct manifest *known)
{
    if (files->count != known->count || !slice_equal(files->signature, known->signature))
        return true;
    for (size_t i = 0; i < files->count; i++)
        if (files->entries[i].mod_rev != known->entries[i].mod_rev || files->entries[i].mod_time_ns != known->entries[i].mod_time_ns)
            return true;
    return false;
}

/* Release 0.5.0 kept no list of signatures, so the one that it verified last becomes the first. `known` is VERIFIED. */
static struct signer_policy load_policy(const struct trust *t, struct mirror *m, const struct manifest *known, struct arena *arena)
{
    struct signer_policy p = {.allowed_signers = t->allowed_signers, .ran = past_signatures_load(m, arena)};
    struct stat s;

    if (!p.ran->n_list && known->signature.len && m->current.signer.len && fstatat(m->state_fd, VERIFIED, &s, AT_SYMLINK_NOFOLLOW) == 0) {
        past_signatures_add(m, known->signature, s.st_mtime, true);
        p.ran = past_signatures_load(m, arena);
    }
    return p;
}

/* Returns whether VERIFIED has been replaced, changed or removed since the last call. */
static bool has_file_changed(struct trust *t, const struct mirror *m)
{
    struct stat s;
    bool is_same;

    if (fstatat(m->state_fd, VERIFIED, &s, AT_SYMLINK_NOFOLLOW) < 0)
        s = (struct stat){0};
    is_same = file_identity_matches(&t->known_file, &s);
    t->known_file = file_identity_of(&s);
    return !is_same;
}

/* It may take the contents of `files`. After a failed write, the next update tries again. */
static void save_verified(struct trust *t, struct mirror *m, struct manifest *files)
{
    if (!has_news(files, &t->known))
        return;
    mirror_cache(m, VERIFIED, files);
    if (has_file_changed(t, m))
        manifest_swap(&t->known, files);
}

enum status trust_verify(struct trust *t, const struct trust_query *q, struct build *b, struct error *ret_error)
{
    struct signed_query query = {.client = b->client,
                                 .prefix = q->prefix,
                                 .listing = q->listing,
                                 .cache = q->cache,
                                 .lease = q->lease,
                                 .known = &t->known,
                                 .doubts_known = !b->is_continuous,
                                 .omits_editor_files = true};
    int64_t start_s = clock_wall_ns() / NS_PER_S;
    CLEANUP(arena_fini) struct arena arena = {0};
    CLEANUP(signed_tree_fini) struct signed_tree tree = {0};
    struct error ignored; /* without the file, sync reads more, and does not render without the store */
    enum status st;

    if (!t->allowed_signers)
        return ST_OK;
    if (has_file_changed(t, b->mirror))
        (void)!mirror_load(b->mirror, VERIFIED, &t->known, &ignored);
    arena_init(&arena);
    query.policy = load_policy(t, b->mirror, &t->known, &arena);
    query.policy.accepts_checks = q->is_check_only && q->lease; /* only a candidate, and not the tree of the store */
    st = signed_tree_read(&tree, &query, ret_error);
    b->is_store_error = tree.is_store_error;
    if (!q->is_check_only)
        t->scope = tree.scope;
    RETURN_IF_ERROR(st);
    RETURN_IF_ERROR(bind_plan(b->plan, q->prefix, BIND_LISTING, &tree.files, ret_error));
    if (q->is_check_only)
        return ST_OK;
    memcpy(t->signature, tree.files.signature.data, tree.files.signature.len);
    t->signature_len = tree.files.signature.len;
    t->verified_s = start_s;
    save_verified(t, b->mirror, &tree.files);
    return ST_OK;
}

void trust_end_update(struct trust *t, struct mirror *m, bool has_run, bool is_proven)
{
    if (has_run && t->signature_len)
        past_signatures_add(m, slice_of(t->signature, t->signature_len), t->verified_s, is_proven);
    t->signature_len = 0;
}

enum status trust_check_return(const struct trust *t, struct mirror *m, const struct manifest *version, bool is_trial,
                               struct error *ret_error)
{
    struct signer_policy policy = {.allowed_signers = t->allowed_signers};
    struct verification v = {.result = SIGNATURE_CORRUPT};
    struct arena arena;
    enum status st;

    if (!t->allowed_signers || !version->count || (is_trial && !version->signature.len))
        return ST_OK;
    arena_init(&arena);
    policy.ran = past_signatures_load(m, &arena);
    st = version->signer.len ? verification_run(&policy, version->signature, &v, ret_error) : ST_OK;
    arena_fini(&arena);
    if (st != ST_OK || v.result == SIGNATURE_TRUSTED)
        return is_trial ? ST_OK : st;
    return error_set(ret_error, ST_PERMISSION_DENIED, "the key that signed the proven version is no longer allowed");
}

enum status trust_note_first(const struct trust *t, struct mirror *m, struct error *ret_error)
{
    const struct timespec now = {.tv_sec = clock_wall_ns() / NS_PER_S};
    CLEANUP(close_cleanup) int fd = -1;

    if (!t->allowed_signers)
        return ST_OK;
    unlinkat(m->state_fd, FIRST, 0); /* it may belong to an earlier user ID of the container */
    fd = openat(m->state_fd, FIRST, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0 || futimens(fd, (const struct timespec[]){now, now}) < 0)
        return mirror_fail(m, "write", FIRST, ret_error);
    return ST_OK;
}

bool trust_may_remove_first(const struct trust *t, struct mirror *m)
{
    struct stat s;

    if (!t->allowed_signers ||
        (fstatat(m->state_fd, FIRST, &s, AT_SYMLINK_NOFOLLOW) == 0 && llabs(clock_wall_ns() / NS_PER_S - s.st_mtime) <= FIRST_REMOVABLE_S))
        return true;
    log_warning("sync.removal_refused",
                "keeping the first version, because its rollback is unsigned and came more than an hour later; publish a signed version");
    return false;
}

enum status trust_verify_source(const struct trust *t, struct mirror *m, struct slice prefix, struct manifest *source,
                                struct error *ret_error)
{
    CLEANUP(manifest_fini) struct manifest files = {0};
    struct signer_policy policy;

    manifest_set_signer(source, slice_of(NULL, 0));
    if (!t->allowed_signers)
        return ST_OK;
    manifest_init(&files);
    RETURN_IF_ERROR(mirror_load(m, VERIFIED, &files, ret_error));
    if (!files.count)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the fetched tree was never verified, so sync needs the store to render it");
    policy = load_policy(t, m, &files, &files.arena);
    RETURN_IF_ERROR(signed_tree_reverify(&files, &policy, ret_error));
    if (bind_plan(source, prefix, m->layout == LAYOUT_FILE ? BIND_PART : BIND_WHOLE, &files, ret_error) != ST_OK)
        return error_set(ret_error, ST_BAD_ARGUMENT, "the fetched tree is not the last verified one, so sync needs the store to render it");
    return ST_OK;
}
