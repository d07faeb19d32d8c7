/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/dir_guard.h"

#include "common/cleanup.h"
#include "fsd/client/store.h"

static bool needs_guard(const struct op *op, const struct ino *dir)
{
    return dir && dir->identity.seen.rev && view_is_writable(dir->view) && !fs_is_top(op->fs, dir);
}

/* The value of a stamp can be a long note, so it is read only until the stamp is known. */
static void add_ranges(const struct ino *dir, struct slice stamp, enum txn_branch branch, struct buf *txn)
{
    txn_range(txn, branch, &(struct range_args){.key = ino_key(dir), .serializable = true, .keys_only = true});
    txn_range(txn, branch, &(struct range_args){.key = stamp, .serializable = true, .keys_only = dir->identity.seen.stamp_rev != 0});
}

void dir_guard_add(struct op *op, struct buf *txn)
{
    struct ino *const dirs[] = {op->parent, op->directory == op->parent ? NULL : op->directory};
    struct op_guard *g = &op->call.guard;
    CLEANUP(buf_fini) struct buf stamp = {0};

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
}

/* Reads the results for the guard's nth directory. `end` is the number of results up to the guard's last one. */
static struct dir_keys keys_in(const struct op_guard *g, unsigned n, const Etcdserverpb__TxnResponse *r, size_t end)
{
    size_t at = end - (size_t)DIR_GUARD_RANGES * (g->count - n);
    const Mvccpb__KeyValue *marker = txn_kv(r, at);

    return dir_keys_of(r->header ? r->header->revision : 0, marker ? marker->create_revision : 0, txn_kv(r, at + 1));
}

/* A directory can exist without a marker and a stamp. Only the keys that the request itself has read then show it. */
static bool has_key_below(const Etcdserverpb__TxnResponse *r, struct slice prefix)
{
    for (size_t n = 0; n < r->n_responses; n++) {
        const Mvccpb__KeyValue *kv = txn_kv(r, n);
        if (kv && slice_has_prefix(slice_of(kv->key.data, kv->key.len), prefix))
            return true;
    }
    return false;
}

/* The kernel's one retry must not get the same directories from the cache, although the watch has yet to report the change. */
static void distrust_path(struct fs *fs, const struct ino *dir, int64_t rev)
{
    struct slice root = buf_slice(&fs->root);

    for (struct slice prefix = ino_key(dir); prefix.len > root.len; prefix = ns_parent(prefix, root)) {
        struct ino *i = ino_find(&fs->table, dir->view, INO_DIR, prefix);
        heard_note(&fs->store->heard, prefix, rev);
        if (i)
            i->known = false;
    }
}

enum status dir_guard_check(struct op *op, Etcdserverpb__TxnResponse *r)
{
    const struct op_guard *g = &op->call.guard;
    bool has_written = r->succeeded && !op->call.repeatable;

    if (r->n_responses < (size_t)DIR_GUARD_RANGES * g->count)
        return ST_BAD_MESSAGE;
    for (unsigned n = 0; n < g->count; n++) {
        struct dir_keys now = keys_in(g, n, r, r->n_responses);
        if (!has_written && dir_identity_differs(&g->dirs[n]->identity, &now)) {
            distrust_path(op->fs, g->dirs[n], now.rev);
            return now.stamp_rev || has_key_below(r, ino_key(g->dirs[n])) ? ST_STALE : ST_NOT_FOUND;
        }
        dir_identity_update(&g->dirs[n]->identity, &now);
    }
    r->n_responses -= (size_t)DIR_GUARD_RANGES * g->count;
    return ST_OK;
}

bool dir_guard_was_outdated(struct op *op, struct slice response)
{
    const struct op_guard *g = &op->call.guard;
    const Etcdserverpb__TxnResponse *r = op_decode(op, ST_OK, response, &etcdserverpb__txn_response__descriptor);
    bool is_outdated = false;

    if (!r || r->succeeded || r->n_responses < (size_t)DIR_GUARD_RANGES * g->count + op->call.fences)
        return false;
    for (unsigned n = 0; n < g->count; n++) {
        struct dir_keys now = keys_in(g, n, r, r->n_responses - op->call.fences);
        const struct dir_keys *compared = &g->compared[n];
        if (dir_identity_differs(&g->dirs[n]->identity, &now))
            return false;
        is_outdated |=
            compared->marker_rev && !compared->stamp_rev ? now.marker_rev != compared->marker_rev : now.stamp_rev != compared->stamp_rev;
        dir_identity_update(&g->dirs[n]->identity, &now);
    }
    return is_outdated;
}
