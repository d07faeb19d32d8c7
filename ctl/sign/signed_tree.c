/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sign/signed_tree.h"

#include "common/cleanup.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/rollout/plan/plan_store.h"
#include "ctl/sign/digests.h"
#include "ctl/tree/path.h"

#define REJECTED ST_BAD_ARGUMENT

/* ---- messages ---- */

static enum status reject(struct slice prefix, const char *verdict, const char *why, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0};

    key_to_path(prefix, &path);
    error_set(ret_error, REJECTED, "%.200s is %s: %s", buf_text(&path), verdict, why);
    return REJECTED;
}

enum status signed_tree_fail_altered(struct slice prefix, const char *why, struct error *ret_error)
{
    return reject(prefix, "altered", why, ret_error);
}

static enum status fail_mismatch(const struct manifest *files, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf why = {0};

    buf_printf(&why, "its files are not those that %.*s signed; publish with --sign, or take back an edit with raftctl undo ",
               (int)files->signer.len, (const char *)files->signer.data);
    key_to_shell_path(prefix_without_slash(files->prefix), &why);
    buf_append_text(&why, " --edits");
    return signed_tree_fail_altered(files->prefix, buf_text(&why), ret_error);
}

/* ---- the signature ---- */

/* Sets files->signer. It does not look at the entries, so a forged signature costs no digests. */
static enum status verify_statement(struct manifest *files, const struct signer_policy *policy, struct signature *ret_signature,
                                    struct error *ret_error)
{
    struct verification v;
    CLEANUP(buf_fini) struct buf why = {0};
    struct signature s = {0};

    RETURN_IF_ERROR(verification_run(policy, files->signature, &v, ret_error));
    if (v.result == SIGNATURE_CORRUPT || !signature_parse(files->signature, &s))
        return signed_tree_fail_altered(files->prefix, SIGNATURE_NAME " is not a valid signature; publish again with --sign", ret_error);
    if (v.result == SIGNATURE_UNTRUSTED)
        return reject(files->prefix, "untrusted", v.refusal.text, ret_error);
    if (!signature_is_for(&s, files->prefix)) {
        buf_printf(&why, "its signature is for %.*s; publish again with --sign", (int)s.path.len, (const char *)s.path.data);
        return signed_tree_fail_altered(files->prefix, buf_text(&why), ret_error);
    }
    manifest_set_signer(files, slice_of_text(v.signer));
    *ret_signature = s;
    return ST_OK;
}

enum status signed_tree_reverify(struct manifest *files, const struct signer_policy *policy, struct error *ret_error)
{
    struct signature s;

    RETURN_IF_ERROR(verify_statement(files, policy, &s, ret_error));
    return signature_covers(&s, files) ? ST_OK : fail_mismatch(files, ret_error);
}

/* ---- finding the signed directory ---- */

static enum status read_key(const struct signed_query *q, struct slice key, struct key_set *k, struct error *ret_error)
{
    k->rev = q->listing->version.read_rev;
    k->count = 0;
    return key_set_read(k, q->client, key, NO_END, ret_error);
}

static enum status read_outer(struct signed_tree *t, const struct signed_query *q, struct slice prefix, struct error *ret_error)
{
    listing_fini(&t->outer);
    return listing_cache_read(q->cache, &t->outer, q->client, prefix, q->listing->version.read_rev, ret_error);
}

/*
 * The candidate of a subdirectory has only its own files. That of the published directory has all, and is the highest on the same lease.
 * If it is above the prefix, t->outer gets its listing, and *ret_len the length of its prefix.
 */
static enum status read_whole_candidate(struct signed_tree *t, const struct signed_query *q, size_t *ret_len, struct error *ret_error)
{
    struct slice top = NO_END;
    struct plan found = {0};
    CLEANUP(buf_fini) struct buf key = {0};
    CLEANUP(key_set_fini) struct key_set k = {0};
    int64_t id = 0;

    key_set_init(&k);
    for (struct slice dir = q->prefix; dir.len > 1;) {
        enum status st;

        dir = parent_prefix(dir);
        plan_key(dir, PART_PLAN, &key);
        st = read_key(q, buf_slice(&key), &k, ret_error);
        if (st == ST_PERMISSION_DENIED)
            break;
        RETURN_IF_ERROR(st);
        if (k.count && k.list[0]->lease == q->lease) {
            top = dir;
            id = k.list[0]->mod_revision;
        }
    }
    *ret_len = top.len;
    if (!id)
        return ST_OK;
    RETURN_IF_ERROR(read_outer(t, q, top, ret_error));
    return plan_read_candidate(q->client, top, id, &t->outer, &found, ret_error);
}

/* Sets t->scope, and lists a signed parent in t->outer. After a failure, the scope covers the parents that were searched. */
static enum status find_signed_parent(struct signed_tree *t, const struct signed_query *q, struct error *ret_error)
{
    size_t listed_len = 0;
    CLEANUP(buf_fini) struct buf key = {0};
    CLEANUP(key_set_fini) struct key_set k = {0};

    if (q->lease)
        RETURN_IF_ERROR(read_whole_candidate(t, q, &listed_len, ret_error));
    key_set_init(&k);
    k.is_keys_only = true;
    for (struct slice dir = q->prefix; !t->scope.is_signed && dir.len > 1;) {
        bool is_signed;
        dir = parent_prefix(dir);
        if (listed_len && dir.len >= listed_len) {
            is_signed = key_set_find(&t->outer.keys, signature_key(dir, &key)) != NULL;
            if (is_signed)
                listing_narrow(&t->outer, dir);
        } else {
            RETURN_IF_ERROR(read_key(q, signature_key(dir, &key), &k, ret_error));
            is_signed = k.count > 0;
            if (is_signed)
                RETURN_IF_ERROR(read_outer(t, q, dir, ret_error));
        }
        t->scope = (struct signed_scope){dir.len, is_signed};
    }
    return ST_OK;
}

static enum status fail_unsigned(const struct signed_tree *t, const struct signed_query *q, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf why = {0};

    buf_append_text(&why, "publish it with --sign");
    if (t->scope.top_len > 1 && parent_prefix(slice_of(q->prefix.data, t->scope.top_len)).len > 1)
        buf_append_text(&why, " or, if a directory above it is signed, let this user read that directory");
    return reject(q->prefix, "unsigned", buf_text(&why), ret_error);
}

/* A file that is too large is left empty, and so is not valid. */
static enum status read_signature(struct signed_tree *t, const struct signed_query *q, const struct listing *l, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};
    const Mvccpb__KeyValue *kv = key_set_find(&l->keys, signature_key(t->files.prefix, &key));
    CLEANUP(key_set_fini) struct key_set k = {0};

    key_set_init(&k);
    if (kv && !key_is_candidate(kv) && kv->value_size <= SIGNATURE_BYTES_MAX) {
        RETURN_IF_ERROR(read_key(q, buf_slice(&key), &k, ret_error));
        kv = k.count ? k.list[0] : NULL;
    }
    if (kv && kv->value.len <= SIGNATURE_BYTES_MAX)
        t->files.signature = arena_copy(&t->files.arena, value_of(kv));
    return ST_OK;
}

/* ---- the whole ---- */

static enum status from_store(struct signed_tree *t, enum status st)
{
    t->is_store_error = st != ST_OK;
    return st;
}

static bool is_known(void *source, const struct manifest_entry *e)
{
    return manifest_find(((struct digest_source *)source)->known, e->path) != NULL;
}

static enum status verify_files(struct signed_tree *t, const struct signed_query *q, const struct signature *s, struct error *ret_error)
{
    struct digest_source source = {q->client, q->listing->version.read_rev, q->listing->keys.is_raftd && !q->reads_values, q->known};

    for (;;) {
        RETURN_IF_ERROR(from_store(t, digests_fill(&t->files, &source, ret_error)));
        if (signature_covers(s, &t->files))
            return ST_OK;
        if (!q->doubts_known || !source.known || !source.known->count)
            break;
        source.known = NULL;
    }
    source.known = q->known;
    if (q->omits_editor_files && manifest_drop_editor_files(&t->files, is_known, &source) && signature_covers(s, &t->files))
        return ST_OK;
    return fail_mismatch(&t->files, ret_error);
}

enum status signed_tree_read(struct signed_tree *t, const struct signed_query *q, struct error *ret_error)
{
    const struct listing *l = q->listing;
    CLEANUP(buf_fini) struct buf key = {0};
    struct signature s;

    *t = (struct signed_tree){.scope = {q->prefix.len, key_set_find(&l->keys, signature_key(q->prefix, &key)) != NULL}};
    manifest_init(&t->files);
    key_set_init(&t->outer.keys);
    if (!t->scope.is_signed) {
        enum status st = find_signed_parent(t, q, ret_error);

        if (st != ST_OK && st != ST_PERMISSION_DENIED) /* a parent that the user may not read ends the search */
            return from_store(t, st);
        l = &t->outer;
    }
    if (!t->scope.is_signed)
        return fail_unsigned(t, q, ret_error);
    RETURN_IF_ERROR(manifest_list(&t->files, l, slice_of(q->prefix.data, t->scope.top_len), ret_error));
    RETURN_IF_ERROR(from_store(t, read_signature(t, q, l, ret_error)));
    RETURN_IF_ERROR(verify_statement(&t->files, &q->policy, &s, ret_error));
    return verify_files(t, q, &s, ret_error);
}

void signed_tree_fini(struct signed_tree *t)
{
    manifest_fini(&t->files);
    listing_fini(&t->outer);
}
