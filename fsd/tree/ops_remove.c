/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removing files and directories: one transaction that holds while the name stands for what it was taken for. Where it does not
 * hold, or too little is known to try, what stands there is read: that says why not, or what to try next.
 */
#include <errno.h>

#include "fsd/access/caller.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/client/conflict.h"
#include "fsd/client/watch.h"
#include "fsd/tree/resolve.h"
#include "fsd/tree/sticky.h"
#include "fsd/tree/tree.h"

#define ATTEMPTS_MAX 100u /* every failed one means that somebody else's change went through */

struct removal { /* op->own */
    enum { A_FILE, A_DIRECTORY, A_FILE_AS_MADE } what;
    int error;    /* of the writes for which a file was made */
    bool is_full; /* the store: it takes what only deletes, so no time of the directory, and no marker in place of its last file */
};

static void op_removes(struct op *op, const struct removal *r)
{
    *(struct removal *)op_own(op, sizeof *r) = *r;
}

static bool takes(const struct op *op, unsigned what)
{
    return ((const struct removal *)op->own)->what == what;
}

static bool is_store_full(const struct op *op)
{
    return ((const struct removal *)op->own)->is_full;
}

static void on_removed(struct op *op, enum status st, struct slice answer);

/* ---- the transaction ---- */

static void take_file(struct op *op)
{
    struct slice key = buf_slice(&op->key), end = buf_slice(&op->end);

    if (end.len && takes(op, A_FILE)) { /* no directory came there */
        ns_prefix_end(end, &op->key2);
        txn_if_create(&op->request, end, buf_slice(&op->key2), 0);
    }
    if (op_is_marker(op)) { /* %empty is its directory's marker: without its value it is no file any more, and the directory stays */
        txn_if_other_value(&op->request, key, slice_of(NULL, 0));
        txn_put(&op->request, TXN_THEN, key, slice_of(NULL, 0), LEASE_KEPT);
        return;
    }
    if (takes(op, A_FILE_AS_MADE))
        txn_if_mod(&op->request, key, op->file->identity.create_rev);
    else
        txn_if_there(&op->request, key);
    txn_delete(&op->request, TXN_THEN, key, slice_of(NULL, 0));
    if (!is_store_full(op))
        parent_marker_add_write(op);
}

/* Empty: its marker, without a value, and no other key; nor a value of its own (that would be %value in it). */
static void take_directory(struct op *op)
{
    struct slice end = buf_slice(&op->end);
    struct buf behind = {0};

    ns_prefix_end(end, &op->key2);
    buf_append_slice(&behind, end);
    buf_append_byte(&behind, 0); /* the first key behind the marker */
    txn_if_value(&op->request, end, slice_of(NULL, 0));
    txn_if_create(&op->request, buf_slice(&behind), buf_slice(&op->key2), 0);
    if (buf_len(&op->key) && !op_is_marker(op))
        txn_if_create(&op->request, buf_slice(&op->key), slice_of(NULL, 0), 0);
    txn_delete(&op->request, TXN_THEN, end, slice_of(NULL, 0));
    if (!is_store_full(op))
        parent_marker_add_write(op);
    buf_fini(&behind);
}

/* What was made in vain is removed by its handle, which knows no directory. */
static void stamp_parent(struct op *op)
{
    struct buf prefix = {0};

    if (op->parent)
        buf_append_slice(&prefix, ino_key(op->parent));
    else
        attr_directory_of(op->fs, buf_slice(&op->key), &prefix);
    attr_stamp(op->fs, &op->request, buf_slice(&prefix));
    buf_fini(&prefix);
}

static void take(struct op *op)
{
    buf_clear(&op->request);
    if (takes(op, A_DIRECTORY)) {
        take_directory(op);
        attr_delete(&op->request, INO_DIR, buf_slice(&op->end));
        attr_delete_stamp(&op->request, buf_slice(&op->end));
    } else {
        take_file(op);
        attr_delete(&op->request, INO_FILE, buf_slice(&op->key));
    }
    if (!is_store_full(op))
        stamp_parent(op);
    buf_append_slice(&op->request, buf_slice(&op->sticky.conditions));
    op_call(op, PATH_TXN, false, on_removed);
}

/* ---- what stands there ---- */

/* 0: what was to be removed. */
static int judge(const struct op *op, const Mvccpb__KeyValue *key, const Mvccpb__KeyValue *marker, const Mvccpb__KeyValue *below)
{
    bool is_file = key && (kv_size(key) || !op_is_marker(op)), is_dir = marker || below;

    if (takes(op, A_FILE_AS_MADE))
        return key && key->mod_revision == op->file->identity.create_rev ? 0 : ESTALE;
    if (takes(op, A_FILE))
        return is_dir ? EISDIR : is_file ? 0 : ENOENT;
    if (!is_dir)
        return is_file ? ENOTDIR : ENOENT;
    return below || is_file || kv_size(marker) ? ENOTEMPTY : 0;
}

/* Who closes a file hears what became of his writes. */
static void finish(struct op *op, int error)
{
    op_done(op, takes(op, A_FILE_AS_MADE) ? ((const struct removal *)op->own)->error : error);
}

static void forget(struct op *op)
{
    struct fs *fs = op->fs;

    if (takes(op, A_DIRECTORY)) {
        op_name_changed(op, buf_slice(&op->end), op->rev);
        state_directory_removed(fs, buf_slice(&op->end));
    } else {
        op_name_changed(op, buf_slice(&op->key), op->rev);
    }
    if (takes(op, A_FILE))
        open_file_remove(fs, op->file, buf_slice(&op->key));
    if (takes(op, A_FILE_AS_MADE)) {
        state_removed(fs, buf_slice(&op->key));
        state_name_changed(fs, buf_slice(&op->key)); /* the kernel did not ask for it */
    }
    finish(op, 0);
}

static struct sticky_name name_of(const struct op *op)
{
    return (struct sticky_name){op->parent, buf_slice(&op->key), buf_slice(&op->end)};
}

static void ask(struct op *op);

static void on_asked(struct op *op, enum status st, struct slice answer)
{
    Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, answer);
    struct sticky_name name = name_of(op);
    int error;

    if (!r) {
        op_fail_status(op, st);
        return;
    }
    if (op_is_behind(op, VIEW_PLAIN, r->header)) {
        ask(op);
        return;
    }
    error = sticky_check(op, &name, 1, r);
    if (!error)
        error = judge(op, buf_len(&op->key) ? txn_kv(r, 0) : NULL, txn_kv(r, 1), txn_kv(r, 2));
    parent_marker_parse_reads(op, r, 3);
    if (!error && op->attempts++ < ATTEMPTS_MAX && !conflict_is_hopeless(op)) {
        take(op);
    } else if (error && !op->linearizable) {
        op->linearizable = true; /* a refusal is what the cluster says, not one node of it */
        ask(op);
    } else if (error == ENOENT && takes(op, A_FILE) && file_is_pending(op->file)) {
        forget(op); /* made here, and it did not get into the store */
    } else {
        finish(op, error ? error : EAGAIN);
    }
}

static void ask(struct op *op)
{
    bool local = !op->linearizable, may_be_file = buf_len(&op->key) > 0; /* else it is the one name that no key can stand for */
    struct range_args key = {.key = buf_slice(may_be_file ? &op->key : &op->end), .serializable = local, .keys_only = !op_is_marker(op)};
    struct range_args marker = {.key = buf_slice(&op->end), .serializable = local};
    struct range_args below = {.serializable = local, .keys_only = true, .limit = 1};
    struct sticky_name name = name_of(op);
    struct buf behind = {0};

    buf_clear(&op->request);
    txn_range(&op->request, TXN_THEN, &key);
    if (marker.key.len) {
        buf_append_slice(&behind, marker.key);
        buf_append_byte(&behind, 0);
        ns_prefix_end(marker.key, &op->key2);
        below.key = buf_slice(&behind);
        below.end = buf_slice(&op->key2);
        txn_range(&op->request, TXN_THEN, &marker);
        txn_range(&op->request, TXN_THEN, &below);
        parent_marker_add_reads(op, local);
    }
    buf_fini(&behind);
    sticky_add_reads(op, &name, 1, local);
    op_call(op, PATH_TXN, true, on_asked);
}

static void release_watch(struct op *op)
{
    watch_release(op->fs);
}

static void retry(struct op *op)
{
    op->linearizable = true;
    if (op->on_end == release_watch)
        op->conflicts = 0; /* a first conflict causes no pause, which would delay all events of the mount */
    if (!conflict_pauses(op, ask))
        ask(op);
}

static void on_removed(struct op *op, enum status st, struct slice answer)
{
    Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, answer);

    if (!r && (st == ST_NO_SPACE || st == ST_INDEX_FULL) && !is_store_full(op)) {
        ((struct removal *)op->own)->is_full = true;
        take(op);
        return;
    }
    if (!r) {
        op_fail_status(op, st);
        return;
    }
    op_is_behind(op, VIEW_LINEARIZABLE, r->header);
    if (r->succeeded) {
        attr_take_stamps(op->fs, r);
        forget(op);
    } else {
        retry(op);
    }
}

static void begin(struct op *op)
{
    if (!caller_is_bound_by_sticky_bit(op, op->parent) && parent_marker_use_cache(op))
        take(op);
    else
        ask(op);
}

/* ---- files ---- */

static void unlink_now(struct op *op)
{
    const struct ino *i = ino_find(&op->fs->table, VIEW_PLAIN, INO_FILE, buf_slice(&op->key));

    /* The delete event can arrive before the response. Open handles would then take it for a removal on another node. */
    if (op->file || (i && (ino_is_open(i) || !TAILQ_EMPTY(&i->retirees)))) {
        watch_hold(op->fs);
        op->on_end = release_watch;
    }
    if (file_is_pending(op->file) && !op->file->asked)
        forget(op); /* it never was in the store */
    else
        begin(op);
}

static void unlink_in_turn(struct op *op)
{
    if (buf_len(&op->key))
        op_take_name(op, unlink_now);
    else
        op_fail(op, ENOENT);
}

void tree_unlink(struct op *op, const char *name)
{
    op_removes(op, &(struct removal){.what = A_FILE});
    op_resolve(op, op->parent, name, unlink_in_turn);
}

/* ---- files that were made in vain: what was to be in them is more than the store takes ---- */

static void unmake(struct op *op)
{
    buf_append_slice(&op->key, file_key(op->file));
    buf_append_slice(&op->end, file_key(op->file));
    buf_append_byte(&op->end, '/');
    op->attempts = 0;
    if (fh_made_in_vain(op->fh) && !op_is_marker(op)) /* an empty %empty is no file */
        begin(op);
    else
        finish(op, 0);
}

void op_unmake_file(struct op *op, int error)
{
    op_removes(op, &(struct removal){.what = A_FILE_AS_MADE, .error = error});
    op_take_file_turn(op, unmake);
}

/* ---- directories ---- */

static void remove_dir(struct op *op)
{
    if (!buf_len(&op->end))
        op_fail(op, ENOTDIR); /* %value */
    else if (file_table_has_pending(&op->fs->table.files, buf_slice(&op->end)))
        op_fail(op, ENOTEMPTY);
    else
        begin(op);
}

static void remove_dir_in_turn(struct op *op)
{
    op_take_name(op, remove_dir);
}

void tree_rmdir(struct op *op, const char *name)
{
    op_removes(op, &(struct removal){.what = A_DIRECTORY});
    op_resolve(op, op->parent, name, remove_dir_in_turn);
}
