/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/dir_guard.h"

#include "common/cleanup.h"
#include "fsd/client/permitted.h"
#include "fsd/client/store.h"

/*
 * A directory's marker is the key that has its name and a slash. Its stamp is the key that records when a name was last added or removed.
 * Either may be missing. A write compares the create revision of the stamp, or that of the marker until the directory has a stamp.
 */
static bool is_identified_by_marker(const struct dir_keys *keys)
{
    return keys->marker_rev && !keys->stamp_rev;
}

static bool has_compared_key_changed(const struct dir_keys *compared, const struct dir_keys *now)
{
    if (is_identified_by_marker(compared))
        return now->marker_rev != compared->marker_rev;
    return now->stamp_rev != compared->stamp_rev;
}

static bool is_read(const struct op *op)
{
    return op->call.repeatable;
}

static bool needs_guard(const struct op *op, const struct ino *dir)
{
    if (!dir || !dir->identity.seen.rev) /* no keys are known to compare with */
        return false;
    if (!permitted_key(op->fs, ino_key(dir))) /* the user has lost that permission, and one denied key would fail the request */
        return false;
    return view_is_writable(dir->view) && !fs_is_top(op->fs, dir);
}

/* The value of a stamp can be a long note, so it is read only until the stamp is known. */
static void add_ranges(const struct ino *dir, struct slice stamp, enum txn_branch branch, struct buf *txn)
{
    txn_range(txn, branch, &(struct range_args){.key = ino_key(dir), .serializable = true, .keys_only = true});
    txn_range(txn, branch, &(struct range_args){.key = stamp, .serializable = true, .keys_only = dir->identity.seen.stamp_rev != 0});
}

/* A write reads the keys in both branches, so that a failed compare shows what has become of the directory. */
static void guard_directory(struct op *op, struct ino *dir, struct buf *txn)
{
    struct op_guard *g = &op->call.guard;
    CLEANUP(buf_fini) struct buf stamp = {0};
    const struct dir_keys *seen;

    if (!needs_guard(op, dir))
        return;
    seen = &dir->identity.seen;
    g->compared[g->count] = *seen;
    g->dirs[g->count++] = dir;
    attributes_stamp_key(ino_key(dir), &stamp);
    add_ranges(dir, buf_slice(&stamp), TXN_THEN, txn);
    if (is_read(op))
        return;
    add_ranges(dir, buf_slice(&stamp), TXN_ELSE, txn);
    if (is_identified_by_marker(seen))
        txn_if_create(txn, ino_key(dir), slice_of(NULL, 0), seen->marker_rev);
    else
        txn_if_create(txn, buf_slice(&stamp), slice_of(NULL, 0), seen->stamp_rev);
}

void dir_guard_add(struct op *op, struct buf *txn)
{
    guard_directory(op, op->parent, txn);
    if (op->directory != op->parent)
        guard_directory(op, op->directory, txn);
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
    bool has_written = r->succeeded && !is_read(op); /* then the compares have held */

    if (r->n_responses < (size_t)DIR_GUARD_RANGES * g->count)
        return ST_BAD_MESSAGE;
    for (unsigned n = 0; n < g->count; n++) {
        struct dir_keys now = keys_in(g, n, r, r->n_responses);
        if (!has_written && dir_identity_differs(&g->dirs[n]->identity, &now)) {
            bool is_replaced = now.stamp_rev || has_key_below(r, ino_key(g->dirs[n]));
            op->rev = now.rev;
            distrust_path(op->fs, g->dirs[n], now.rev);
            return is_replaced ? ST_STALE : ST_NOT_FOUND;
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

    if (!r || r->succeeded)
        return false;
    /* The results of the caller's fences (fence.h) follow those of the guard. */
    if (r->n_responses < (size_t)DIR_GUARD_RANGES * g->count + op->call.fences)
        return false;
    for (unsigned n = 0; n < g->count; n++) {
        struct dir_keys now = keys_in(g, n, r, r->n_responses - op->call.fences);
        if (dir_identity_differs(&g->dirs[n]->identity, &now))
            return false;
        is_outdated |= has_compared_key_changed(&g->compared[n], &now);
        dir_identity_update(&g->dirs[n]->identity, &now);
    }
    return is_outdated;
}
