/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sign/signing.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "ctl/rollout/plan/candidate.h"
#include "ctl/sign/digests.h"
#include "ctl/sign/ssh_keygen.h"
#include "ctl/sign/sshsig.h"
#include "ctl/tree/path.h"
#include "ctl/tree/tree_diff.h"
#include "proto/attributes.h"
#include "proto/fields.h"

/* ---- signing ---- */

static struct entry *find_signature(const struct tree *t)
{
    for (size_t i = 0; i < t->count; i++) {
        struct entry *e = &t->list[i];
        if (e->key.len == t->prefix.len + strlen(SIGNATURE_NAME) && signature_is_key(e->key))
            return e;
    }
    return NULL;
}

/* Gives the predicted keys the digests that the tree has, as in a comparable listing. */
static void use_digests(const struct tree *t, struct key_set *predicted)
{
    for (size_t i = 0; i < t->count; i++) {
        const struct local_digest *d = t->list[i].digest;
        Mvccpb__KeyValue *kv;

        if (!d)
            continue;
        kv = predicted->list[key_set_lower_bound(predicted, t->list[i].key)];
        kv->value = field_of_slice(slice_of(d->sha256, sizeof d->sha256));
        kv->value_size = d->size;
    }
}

/* The manifest comes from the keys that the tree will have, so that it is made by the same code as on a host. */
static enum status write_statement(const struct tree *t, struct buf *out, struct error *ret_error)
{
    CLEANUP(listing_fini) struct listing l = {0};
    CLEANUP(tree_diff_fini) struct tree_diff d = {0};
    CLEANUP(changes_fini) struct changes ch = {0};
    CLEANUP(manifest_fini) struct manifest m = {0};

    key_set_init(&l.keys);
    changes_init(&ch, t->prefix, true);
    manifest_init(&m);
    tree_diff_compute(&d, &l.keys, t, 0, &ch);
    candidate_predict(&l, t->prefix, &ch.steps);
    use_digests(t, &l.keys);
    RETURN_IF_ERROR(manifest_list(&m, &l, t->prefix, ret_error));
    RETURN_IF_ERROR(digests_fill(&m, &(struct digest_source){0}, ret_error));
    signature_write_statement(&m, out);
    return ST_OK;
}

/* Appends why hosts reject the certificate of a signature file at present, if they do. */
static bool is_out_of_date(struct slice file, struct buf *out)
{
    CLEANUP(sshsig_fini) struct sshsig claims = {0};
    struct signature s;

    return signature_parse(file, &s) && sshsig_parse(&claims, s.armor) && sshsig_is_out_of_date(&claims, clock_wall_ns() / NS_PER_S, out);
}

/* Returns the bits that a signature may have if it covers an entry with this mode. A directory must grant both r and x. */
static mode_t allowed_signature_bits(mode_t mode)
{
    return (S_ISDIR(mode) ? mode & mode << 2 : mode) | S_IFMT | S_IRWXU;
}

/* The digest in a signature would let a local user test guesses of a private file, so it is as private as the entries that it covers. */
static mode_t choose_signature_mode(const struct tree *t)
{
    mode_t mode = entry_default_mode(false);

    for (size_t i = 0; i < t->count; i++) {
        const struct entry *e = &t->list[i];
        mode &= allowed_signature_bits(e->mode) & allowed_signature_bits(e->directory_mode ? e->directory_mode : e->mode);
    }
    return mode;
}

enum status signing_sign(struct tree *t, const char *key, bool is_check, struct error *ret_error)
{
    struct entry *old = find_signature(t);
    CLEANUP(buf_fini) struct buf file = {0}, armor = {0}, why = {0};
    struct signature s;

    RETURN_IF_ERROR(write_statement(t, &file, ret_error));
    RETURN_IF_ERROR(ssh_keygen_sign(key, is_check ? NAMESPACE_CHECK : NAMESPACE_TREE, buf_slice(&file), &armor, ret_error));
    buf_append_slice(&file, buf_slice(&armor));
    if (!signature_parse(buf_slice(&file), &s))
        return error_set(ret_error, ST_BAD_ARGUMENT, "the signature is empty or exceeds %u bytes; sign with another key",
                         SIGNATURE_BYTES_MAX);
    if (is_out_of_date(buf_slice(&file), &why))
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--sign: the certificate %s %s, so nothing was published; get a new one, or correct this machine's clock", key,
                         buf_text(&why));
    if (old)
        *old = t->list[--t->count];
    RETURN_IF_ERROR(tree_add(t, "", SIGNATURE_NAME, choose_signature_mode(t), buf_slice(&file), ret_error));
    tree_sort(t);
    return ST_OK;
}

static bool has_same_key(const struct signature *a, const struct signature *b)
{
    CLEANUP(sshsig_fini) struct sshsig first = {0}, second = {0};

    return sshsig_parse(&first, a->armor) && sshsig_parse(&second, b->armor) && slice_equal(first.key, second.key);
}

enum status signing_keep_stored(struct tree *t, struct listing *current, struct client *c, struct error *ret_error)
{
    struct entry *e = find_signature(t);
    const Mvccpb__KeyValue *kv = key_set_find(&current->keys, e->key);
    struct keygen_answer intact = {0};
    struct signature own, stored;

    if (!kv || value_size_of(kv) > SIGNATURE_BYTES_MAX)
        return ST_OK;
    RETURN_IF_ERROR(key_set_fetch_values(&current->keys, c, (struct slice[]){e->key}, 1, ret_error));
    if (!slice_equal(e->value, value_of(kv)) && signature_parse(e->value, &own) && signature_parse(value_of(kv), &stored) &&
        slice_equal(own.statement, stored.statement) && has_same_key(&own, &stored))
        RETURN_IF_ERROR(ssh_keygen_check(&stored, NAMESPACE_TREE, &intact, ret_error));
    if (intact.is_good)
        e->value = arena_copy(&t->arena, value_of(kv));
    return ST_OK;
}

/* ---- warning ---- */

#define CHECKED_SIGNATURES_MAX 100u /* each check reads a directory and all changes */

/* Appends the signature files that exist in the written directories, up to ch->directory. The steps are nearly in key order. */
static enum status read_inner_signatures(const struct changes *ch, struct client *c, struct key_set *found, struct error *ret_error)
{
    CLEANUP(free_cleanup) struct slice *list = NULL;
    struct slice last = {0};
    CLEANUP(buf_fini) struct buf owner = {0}, key = {0};
    struct ancestor_budget budget = {0};
    size_t count = 0, cap = 0;

    for (size_t i = 0; i < ch->steps.count; i++)
        for (size_t k = 0; k < ch->steps.list[i]->n_success; k++) {
            struct slice written = slice_of_field(ch->steps.list[i]->success[k]->key), seen = last, dir;
            size_t seen_len;
            if (attributes_owner_key(written, &owner))
                written = arena_copy(&found->arena, buf_slice(&owner));
            if (!slice_has_prefix(written, ch->directory))
                continue;
            last = written;
            dir = slice_ends_with_slash(written) ? written : parent_prefix(written);
            seen_len = slice_common_prefix_len(seen, dir);
            dir = ancestor_budget_take(&budget, dir, seen_len);
            for (; dir.len >= ch->directory.len && dir.len > seen_len; dir.len--)
                if (slice_ends_with_slash(dir)) {
                    list = mem_grow(list, &cap, count + 1, sizeof *list);
                    list[count++] = arena_copy(&found->arena, signature_key(dir, &key));
                }
        }
    return count ? key_set_read_each(found, c, list, count, ret_error) : ST_OK;
}

static enum status read_outer_signatures(struct slice dir, struct client *c, struct key_set *found, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf key = {0};

    while (dir.len > 1) {
        dir = parent_prefix(dir);
        RETURN_IF_ERROR(key_set_read(found, c, signature_key(dir, &key), slice_of(NULL, 0), ret_error));
    }
    return ST_OK;
}

static bool has_signed_parent(const struct key_set *found, struct slice key)
{
    for (size_t i = 0; i < found->count; i++)
        if (found->list[i]->key.len < key.len && slice_has_prefix(key, parent_prefix(key_of(found->list[i]))))
            return true;
    return false;
}

static void warn_if_out_of_date(struct slice prefix, struct slice file)
{
    CLEANUP(buf_fini) struct buf path = {0}, why = {0};

    key_to_path(prefix, &path);
    if (is_out_of_date(file, &why))
        fprintf(stderr,
                "raftctl: warning: the certificate that signed this version of %s %s, so hosts that verify it accept it only if it is "
                "one of the last two that they ran; for the others, publish it again with --sign\n",
                buf_text(&path), buf_text(&why));
}

struct prediction {
    const struct changes *changes; /* NULL: none */
    int64_t rev;                   /* that they apply to; 0: the current one */
    bool is_nested;                /* the signature of a parent takes the place of a missing one */
    bool is_quiet;
};

/* *ret_verdict is how the directory of the signature file `key` will be, or NULL if it will have a matching signature. */
static enum status predict(const struct prediction *p, struct client *c, struct slice key, const char **ret_verdict,
                           struct error *ret_error)
{
    const Mvccpb__KeyValue *kv;
    struct slice prefix = parent_prefix(key);
    CLEANUP(listing_fini) struct listing l = {0};
    CLEANUP(store_view_fini) struct store_view v = {0};
    CLEANUP(manifest_fini) struct manifest m = {0};
    struct signature s;
    struct error ignored; /* hosts reject such a tree for its own sake */
    bool is_covered = false;

    RETURN_IF_ERROR(listing_read(&l, c, prefix, p->rev, ret_error));
    RETURN_IF_ERROR(listing_read_marker_sizes(&l, c, ret_error));
    store_view_init(&v, c);
    v.rev = l.version.read_rev;
    if (p->changes)
        candidate_predict(&l, prefix, &p->changes->steps);
    kv = key_set_find(&l.keys, key);
    if (kv && !key_is_candidate(kv))
        RETURN_IF_ERROR(store_view_get(&v, key, &kv, ret_error));
    if (!kv) {
        *ret_verdict = p->is_nested ? NULL : "unsigned";
        return ST_OK;
    }
    manifest_init(&m);
    if (signature_parse(value_of(kv), &s) && manifest_list(&m, &l, prefix, &ignored) == ST_OK) {
        RETURN_IF_ERROR(digests_fill(&m, &(struct digest_source){c, v.rev, l.keys.is_raftd, NULL}, ret_error));
        is_covered = signature_covers(&s, &m);
    }
    if (is_covered && !p->is_quiet)
        warn_if_out_of_date(prefix, value_of(kv));
    *ret_verdict = is_covered ? NULL : "altered";
    return ST_OK;
}

/* What the user may not read, or what a compaction has just removed, must not prevent the change. */
static enum status tolerate(enum status st)
{
    return st == ST_PERMISSION_DENIED || st == ST_COMPACTED ? ST_OK : st;
}

/* Prints warnings if ret_first is NULL. */
static enum status check_signatures(const struct changes *ch, bool is_signed, struct client *c, struct buf *ret_first,
                                    struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf path = {0};
    CLEANUP(key_set_fini) struct key_set found = {0};
    size_t checked = 0;

    key_set_init(&found);
    found.is_keys_only = true;
    RETURN_IF_ERROR(tolerate(read_inner_signatures(ch, c, &found, ret_error)));
    RETURN_IF_ERROR(tolerate(read_outer_signatures(ch->directory, c, &found, ret_error)));
    for (size_t i = 0; i < found.count; i++) {
        struct slice key = key_of(found.list[i]);
        bool is_covered = is_signed && slice_has_prefix(key, ch->directory);
        bool is_replaced = is_covered && parent_prefix(key).len == ch->directory.len;
        const char *verdict = NULL;
        struct prediction p = {.changes = ch, .is_quiet = ret_first != NULL};

        if (is_replaced || (i && slice_equal(key, key_of(found.list[i - 1]))))
            continue;
        if (checked++ == CHECKED_SIGNATURES_MAX) {
            fprintf(stderr, "raftctl: warning: this change touches more than %u signed directories; check the others with raftctl verify\n",
                    CHECKED_SIGNATURES_MAX);
            break;
        }
        p.is_nested = is_covered || has_signed_parent(&found, key);
        RETURN_IF_ERROR(tolerate(predict(&p, c, key, &verdict, ret_error)));
        if (!verdict)
            continue;
        if (ret_first) {
            buf_append_slice(ret_first, parent_prefix(key));
            break;
        }
        buf_clear(&path);
        key_to_path(parent_prefix(key), &path);
        fprintf(stderr,
                "raftctl: warning: %s is signed, and this change leaves it without a valid signature, so hosts that verify it will "
                "reject it as %s; publish all of it with --sign, or revert --to a signed revision\n",
                buf_text(&path), verdict);
    }
    return ST_OK;
}

enum status signing_warn(const struct changes *ch, bool is_signed, struct client *c, struct error *ret_error)
{
    return check_signatures(ch, is_signed, c, NULL, ret_error);
}

enum status signing_find_broken(const struct changes *ch, struct client *c, struct buf *ret_prefix, struct error *ret_error)
{
    return check_signatures(ch, false, c, ret_prefix, ret_error);
}

enum status signing_is_altered(struct client *c, struct slice prefix, int64_t rev, bool *ret_is_altered, struct error *ret_error)
{
    const char *verdict = NULL;
    CLEANUP(buf_fini) struct buf key = {0};

    RETURN_IF_ERROR(predict(&(struct prediction){.rev = rev, .is_nested = true, .is_quiet = true}, c, signature_key(prefix, &key), &verdict,
                            ret_error));
    *ret_is_altered = verdict != NULL;
    return ST_OK;
}
