/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A moved tree gets new create revisions, which its handles and inodes adopt. One whose file or directory another client had replaced
 * would so become that client's. The mount therefore first reads their old keys as they were just before the move.
 *
 * That takes no request unless a file in the tree is open, or the watch does not keep one of its directories current.
 */
#include "common/codec.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/client/watch.h"
#include "fsd/tree/rename.h"
#include "fsd/tree/tree.h"

#define BATCH_KEYS 40u /* a directory takes three of a transaction's operations */

/* An element of rename->unchecked. */
struct suspect {
    enum ino_kind kind;
    struct slice key;
};

static void add_suspect(struct op *op, enum ino_kind kind, struct slice key)
{
    struct buf *list = &rename_of(op)->unchecked;

    put_bytes(put_le32(put_u8(buf_reserve(list, 5 + key.len), (uint8_t)kind), (uint32_t)key.len), key.data, key.len);
    buf_commit(list, 5 + key.len);
}

static struct suspect read_suspect(struct reader *r)
{
    struct suspect s = {.kind = (enum ino_kind)read_u8(r)};

    s.key = read_slice(r, read_le32(r));
    return s;
}

static bool is_below(struct slice key, const struct buf *prefix)
{
    return buf_len(prefix) && slice_has_prefix(key, buf_slice(prefix));
}

static bool has_moved(const struct op *op, struct slice key)
{
    return is_below(key, &op->end) || (rename_exchanges(op) && is_below(key, &rename_of(op)->to_end));
}

/* Returns whether the watch has reported every replaced directory. It tells them by their stamps, which only a move request carries. */
static bool is_watch_complete(const struct op *op)
{
    return rename_of(op)->has_moved_stamps && fs_watch_is_up(op->fs) && fs_watch_rev(op->fs) >= op->rev - 1;
}

/* The kernel has just looked up the two directories that the rename names. */
static bool is_suspect_directory(const struct op *op, const struct ino *dir)
{
    bool is_named = slice_equal(ino_key(dir), buf_slice(&op->end)) || slice_equal(ino_key(dir), buf_slice(&rename_of(op)->to_end));

    if (is_named || dir->view != op->parent->view)
        return false;
    if (!dir->identity.seen.rev) /* no keys are known to compare with */
        return false;
    return !dir->known || !is_watch_complete(op);
}

static bool is_suspect_inode(const struct op *op, const struct ino *i)
{
    if (!has_moved(op, ino_key(i)))
        return false;
    if (i->kind == INO_FILE)
        return !TAILQ_EMPTY(&i->readers);
    return is_suspect_directory(op, i);
}

static void find_suspects(struct op *op, const struct renamed_inodes *r)
{
    struct file *f, *after;

    HASH_ITER (by_key, op->fs->table.files.named, f, after)
        if (!TAILQ_EMPTY(&f->handles) && has_moved(op, file_key(f)))
            add_suspect(op, INO_FILE, file_key(f));
    for (size_t n = 0; n < r->count; n++)
        if (is_suspect_inode(op, r->list[n]))
            add_suspect(op, r->list[n]->kind, ino_key(r->list[n]));
}

static void check_directory(struct op *op, struct slice prefix, const Mvccpb__KeyValue *first, const Mvccpb__KeyValue *stamp)
{
    struct ino *dir = ino_find(&op->fs->table, op->parent->view, INO_DIR, prefix);

    if (dir && attr_is_other_directory(op->fs, dir, first, stamp, op->rev - 1))
        state_directory_replaced(op->fs, dir);
}

static void check_next(struct op *op);

/* Without a response, as after a compaction, all remaining files count as removed: their handles then fail with ESTALE. */
static void on_read(struct op *op, enum status st, struct slice response)
{
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);
    struct buf *list = &rename_of(op)->unchecked;
    struct reader suspects = reader_of(buf_slice(list));

    for (size_t count = 0, at = 0; reader_left(&suspects) && (!r || count < BATCH_KEYS); count++) {
        struct suspect s = read_suspect(&suspects);
        if (s.kind == INO_FILE)
            rename_identify(op->fs, s.key, r ? txn_kv(r, at) : NULL, r ? txn_kv(r, at + 1) : NULL, op->rev - 1);
        else if (r)
            check_directory(op, s.key, txn_kv(r, at), txn_kv(r, at + 2));
        at += s.kind == INO_FILE ? 2 : 3;
    }
    buf_consume(list, buf_len(list) - reader_left(&suspects));
    check_next(op);
}

static void finish(struct op *op, struct renamed_inodes *r)
{
    rename_moved(op, r);
    renamed_inodes_fini(r);
    op_drop_turns(op); /* calls in the directory need not wait for the offline cache */
    rename_succeed(op);
}

static void check_next(struct op *op)
{
    struct reader suspects = reader_of(buf_slice(&rename_of(op)->unchecked));

    if (!reader_left(&suspects)) {
        struct renamed_inodes inodes;

        renamed_inodes_init(&inodes, op);
        finish(op, &inodes);
        return;
    }
    buf_clear(&op->request);
    for (size_t count = 0; reader_left(&suspects) && count < BATCH_KEYS; count++) {
        struct suspect s = read_suspect(&suspects);
        struct range_args a = {.key = s.key, .rev = op->rev - 1, .keys_only = true, .limit = 1};
        if (s.kind == INO_DIR) {
            ns_prefix_end(s.key, &op->key2);
            a.end = buf_slice(&op->key2);
        }
        txn_range(&op->request, TXN_THEN, &a);
        attr_request(&op->request, s.kind, s.key, a.rev, false);
    }
    op->call.reads_past = true;
    op_call(op, PATH_TXN, true, on_read);
}

void rename_finish_tree(struct op *op)
{
    struct renamed_inodes inodes;

    renamed_inodes_init(&inodes, op);
    find_suspects(op, &inodes);
    if (!buf_len(&rename_of(op)->unchecked)) {
        finish(op, &inodes);
        return;
    }
    renamed_inodes_fini(&inodes);
    check_next(op);
}
