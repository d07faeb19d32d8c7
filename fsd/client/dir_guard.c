/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/dir_guard.h"

#include "fsd/client/watch.h"

#define RESULTS 2u    /* for each directory: its first keys, and its stamp */
#define FIRST_KEYS 4u /* of a directory with a weak identity, in search of one that is older than its first stamp */

static bool needs_guard(const struct op *op, const struct ino *dir)
{
    return dir && dir->identity.seen.rev && view_is_writable(dir->view) && !fs_is_top(op->fs, dir);
}

/* etcd counts all keys of a range, so a directory with a strong identity gets only its marker read. */
static void add_ranges(const struct ino *dir, struct slice stamp, enum txn_branch branch, struct buf *txn)
{
    struct range_args a = {.key = ino_key(dir), .serializable = true, .keys_only = true};
    struct buf end = {0};

    if (dir_identity_is_weak(&dir->identity)) {
        ns_prefix_end(a.key, &end);
        a.end = buf_slice(&end);
        a.limit = FIRST_KEYS;
    }
    txn_range(txn, branch, &a);
    txn_range(txn, branch, &(struct range_args){.key = stamp, .serializable = true, .keys_only = true});
    buf_fini(&end);
}

void dir_guard_add(struct op *op, struct buf *txn)
{
    struct ino *const dirs[] = {op->parent, op->directory == op->parent ? NULL : op->directory};
    struct op_guard *g = &op->call.guard;
    struct buf stamp = {0};

    for (size_t n = 0; n < sizeof dirs / sizeof(struct ino *); n++) {
        const struct dir_keys *seen;
        if (!needs_guard(op, dirs[n]))
            continue;
        seen = &dirs[n]->identity.seen;
        g->compared[g->count] = *seen;
        g->dirs[g->count++] = dirs[n];
        attributes_stamp_key(ino_key(dirs[n]), &stamp);
        add_ranges(dirs[n], buf_slice(&stamp), TXN_THEN, txn);
        if (op->call.repeatable)
            continue;
        add_ranges(dirs[n], buf_slice(&stamp), TXN_ELSE, txn);
        if (seen->marker_rev && !seen->stamp_rev)
            txn_if_create(txn, ino_key(dirs[n]), slice_of(NULL, 0), seen->marker_rev);
        else
            txn_if_create(txn, buf_slice(&stamp), slice_of(NULL, 0), seen->stamp_rev);
    }
    buf_fini(&stamp);
}

/* Reads the results for the guard's nth directory. `end` is the number of results up to the guard's last one. */
static struct dir_keys keys_in(const struct op_guard *g, unsigned n, const Etcdserverpb__TxnResponse *r, size_t end)
{
    size_t at = end - (size_t)RESULTS * (g->count - n);
    const Etcdserverpb__RangeResponse *first = txn_answer(r, at);
    const Mvccpb__KeyValue *stamp = txn_kv(r, at + 1);
    struct dir_keys keys = {.rev = r->header ? r->header->revision : 0, .stamp_rev = stamp ? stamp->create_revision : 0};

    for (size_t k = 0; first && k < first->n_kvs; k++) {
        const Mvccpb__KeyValue *kv = first->kvs[k];
        if (kv->key.len == ino_key(g->dirs[n]).len)
            keys.marker_rev = kv->create_revision;
        if (!keys.oldest_rev || kv->create_revision < keys.oldest_rev)
            keys.oldest_rev = kv->create_revision;
    }
    return keys;
}

static void update(struct fs *fs, struct ino *dir, const struct dir_keys *now)
{
    dir_identity_update(&dir->identity, now, fs_watch_is_up(fs) && now->rev >= fs_watch_rev(fs));
}

enum status dir_guard_check(struct op *op, Etcdserverpb__TxnResponse *r)
{
    const struct op_guard *g = &op->call.guard;
    bool has_written = r->succeeded && !op->call.repeatable;

    if (r->n_responses < (size_t)RESULTS * g->count)
        return ST_BAD_MESSAGE;
    for (unsigned n = 0; n < g->count; n++) {
        struct dir_keys now = keys_in(g, n, r, r->n_responses);
        if (!has_written && dir_identity_differs(&g->dirs[n]->identity, &now, fs_watch_rev(op->fs)))
            return now.marker_rev || now.stamp_rev ? ST_STALE : ST_NOT_FOUND;
        update(op->fs, g->dirs[n], &now);
    }
    r->n_responses -= (size_t)RESULTS * g->count;
    return ST_OK;
}

bool dir_guard_was_outdated(struct op *op, struct slice response)
{
    const struct op_guard *g = &op->call.guard;
    const Etcdserverpb__TxnResponse *r = op_decode(op, ST_OK, response, &etcdserverpb__txn_response__descriptor);
    bool is_outdated = false;

    if (!r || r->succeeded || r->n_responses < (size_t)RESULTS * g->count + op->call.fences)
        return false;
    for (unsigned n = 0; n < g->count; n++) {
        struct dir_keys now = keys_in(g, n, r, r->n_responses - op->call.fences);
        const struct dir_keys *compared = &g->compared[n];
        if (dir_identity_differs(&g->dirs[n]->identity, &now, fs_watch_rev(op->fs)))
            return false;
        is_outdated |=
            compared->marker_rev && !compared->stamp_rev ? now.marker_rev != compared->marker_rev : now.stamp_rev != compared->stamp_rev;
        update(op->fs, g->dirs[n], &now);
    }
    return is_outdated;
}
