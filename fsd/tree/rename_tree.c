/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renames or exchanges a directory with raftd's move request, which takes one revision for any size. Other stores fall back to a
 * transaction (rename_txn.c).
 */
#include <errno.h>

#include "common/cleanup.h"
#include "common/planted.h"
#include "fsd/cache/attr_state.h"
#include "fsd/tree/commit_txn.h"
#include "fsd/tree/rename.h"
#include "fsd/tree/resolve.h"

/* ---- open files in the directory ---- */

static bool is_below(const struct op *op, struct slice key)
{
    const struct rename *m = rename_of(op);

    if (slice_has_prefix(key, buf_slice(&op->end)))
        return true;
    return rename_exchanges(op) && buf_len(&m->to_end) && slice_has_prefix(key, buf_slice(&m->to_end));
}

static void commit_new_files(const struct op *op)
{
    struct fs *fs = op->fs;
    struct file *f, *next;

    HASH_ITER (by_key, fs->table.files.named, f, next) {
        if (is_below(op, file_key(f)) && file_needs_commit(f) && !op_with_turn(fs, file_key(f))) {
            struct op *make = op_new(fs, NULL, "rename");
            make->wait.passes_drain = true;
            op_set_file(make, f);
            publish(make, op_fail);
        }
    }
}

/* Returns whether any change is running in the directory. The move would lose such a write. */
static bool has_work_below(const struct op *op)
{
    struct name_lock *l, *next;

    HASH_ITER (hh, op->fs->ops->names.by_key, l, next)
        if (l->owner != op && is_below(op, name_lock_key(l)))
            return true;
    return false;
}

/* The calls that wait for the rename keep a whole default timeout for themselves, because it may use up its own. */
static void drain(struct fs *fs, struct slice name)
{
    struct name_lock *l = name_lock_find(&fs->ops->names, name);
    struct op *waiter;

    name_lock_drain(&fs->ops->names, l);
    TAILQ_FOREACH (waiter, &l->waiters, wait.turn)
        if (waiter->idle_timeout_ns)
            waiter->deadline_ns = loop_now_ns(fs->loop) + waiter->idle_timeout_ns;
}

/* Makes new work in the directory wait, and reads both names again when the running work has ended. */
static void await_work_below(struct op *op)
{
    if (!has_work_below(op)) {
        rename_read(op);
        return;
    }
    drain(op->fs, buf_slice(&op->key));
    if (rename_exchanges(op))
        drain(op->fs, buf_slice(&rename_of(op)->to));
    if (!op_pause(op, await_work_below))
        op_fail(op, EBUSY); /* after EXDEV, mv(1) would copy and then remove files that are being written */
}

/* Blocks writes in the directory until its files have their new keys. */
static void lock_files_below(struct op *op)
{
    struct name_locks *names = &op->fs->ops->names;

    if (PLANTED(exchange_overtakes_call))
        return;
    name_lock_widen(names, name_lock_find(names, buf_slice(&op->key)), op->rev);
    if (rename_exchanges(op))
        name_lock_widen(names, name_lock_find(names, buf_slice(&rename_of(op)->to)), op->rev);
}

/* ---- the move request ---- */

void rename_on_tree_moved(struct op *op, enum status st, struct slice response)
{
    Etcdserverpb__TxnResponse *r = rename_answer(op, st, response);

    if (!r)
        return;
    rename_of(op)->has_moved_stamps = strcmp(op->call.path, PATH_MOVE) == 0;
    attr_take_stamps(op->fs, r);
    rename_finish_tree(op);
}

static void on_moved(struct op *op, enum status st, struct slice response)
{
    if (st == ST_UNKNOWN_METHOD)
        rename_in_transaction(op);
    else
        rename_on_tree_moved(op, st, response);
}

/* Requires kv to be unchanged. This proves that there is something to move, and makes a delayed duplicate of the request fail. */
static void if_unchanged(struct op *op, const Mvccpb__KeyValue *kv)
{
    txn_if_mod(&op->request, slice_of(kv->key.data, kv->key.len), kv->mod_revision);
}

/* Requires the target to be absent or an empty directory. */
static void if_vacant(struct op *op, const Mvccpb__KeyValue *marker)
{
    struct rename *m = rename_of(op);
    CLEANUP(buf_fini) struct buf first = {0}, end = {0};

    ns_prefix_end(buf_slice(&m->to_end), &end);
    buf_append_slice(&first, buf_slice(&m->to_end));
    if (marker) {
        if_unchanged(op, marker);
        buf_append_byte(&first, 0);
    }
    txn_if_create(&op->request, buf_slice(&first), buf_slice(&end), 0);
    txn_if_create(&op->request, buf_slice(&m->to), slice_of(NULL, 0), 0);
}

static bool is_within(struct slice name, struct slice prefix)
{
    return prefix.len && slice_has_prefix(name, prefix);
}

/* A moved directory needs a stamp that says "made", by which other mounts tell it from an earlier one of its new name (dir_identity.h). */
static void keep_stamp(struct op *op, struct slice prefix, struct slice new_prefix, const Mvccpb__KeyValue *first)
{
    const struct ino *dir = ino_find(&op->fs->table, op->parent->view, INO_DIR, prefix);

    if (slice_has_prefix(slice_of(first->key.data, first->key.len), prefix) && !(dir && dir->identity.seen.is_made))
        attr_put_stamp(&op->request, new_prefix, true);
}

void rename_tree(struct op *op, const Mvccpb__KeyValue *from, const Mvccpb__KeyValue *to)
{
    struct rename *m = rename_of(op);
    struct slice key = buf_slice(&op->key), target = buf_slice(&m->to);

    if (is_within(target, buf_slice(&op->end)) || is_within(key, buf_slice(&m->to_end))) {
        op_fail(op, EINVAL); /* another mount has moved one into the other */
        return;
    }
    if (slice_ends_with_slash(key) || slice_ends_with_slash(target)) {
        op_fail(op, EXDEV); /* the key is the marker of its parent directory */
        return;
    }
    commit_new_files(op);
    if (has_work_below(op)) {
        await_work_below(op);
        return;
    }
    lock_files_below(op);
    op->call.pause_ns = 0;
    buf_clear(&op->request);
    if_unchanged(op, from);
    if (rename_exchanges(op))
        if_unchanged(op, to);
    else
        if_vacant(op, to);
    if (rename_leaves(op))
        parent_marker_add_write(op);
    rename_add_parents(op);
    keep_stamp(op, buf_slice(&op->end), buf_slice(&m->to_end), from);
    if (rename_exchanges(op))
        keep_stamp(op, buf_slice(&m->to_end), buf_slice(&op->end), to);
    request_move_tree(&op->request, key, target, rename_exchanges(op));
    rename_send(op, PATH_MOVE, on_moved);
}
