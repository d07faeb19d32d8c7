/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/emptying.h"

#include "fsd/client/history.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/tree/tree.h"

/* An empty file has nothing to lose, and scripts open their lock files with O_TRUNC before they wait for the store. */
static bool discards_content(const struct op *op)
{
    const struct opening *o = op->own;
    const struct ino *i = op->ino;

    if (!(o->fi.flags & O_TRUNC) || i->removed)
        return false;
    return i->size || (i->heir && i->heir->size);
}

static bool expects_failure(const struct fs *fs)
{
    if (!grpc_channel_is_connected(fs->channel) || !history_is_verified(fs))
        return true;
    return fs->store->may_refuse_writes || offline_cache_is_serving(fs);
}

/*
 * Without a condition the put never runs, so the request can be repeated. It still needs a quorum and free space. The range keeps the
 * offline cache from answering.
 */
static void send_test(struct op *op, struct slice key, op_then_fn then)
{
    buf_clear(&op->request);
    txn_range(&op->request, TXN_THEN, &(struct range_args){.key = key, .keys_only = true});
    txn_put(&op->request, TXN_ELSE, key, slice_of(NULL, 0), 0);
    op_call(op, PATH_TXN, true, then);
}

static bool passes_test(struct op *op, enum status st, struct slice response)
{
    if (!op_linearizable_txn_or_fail(op, st, response))
        return false;
    op->fs->store->may_refuse_writes = false;
    return true;
}

static void on_tested_for_open(struct op *op, enum status st, struct slice response)
{
    struct opening *o = op->own;

    if (!passes_test(op, st, response))
        return;
    o->has_tested_store = true;
    op->wait.go(op);
}

bool emptying_delays_open(struct op *op, op_go_fn go)
{
    const struct opening *o = op->own;

    if (!discards_content(op) || o->has_tested_store || !expects_failure(op->fs))
        return false;
    op->wait.go = go;
    send_test(op, ino_key(op->ino), on_tested_for_open);
    return true;
}

/* Only a handle's first write: the later ones of a running program stay buffered through an outage. */
bool emptying_doubts_buffering(const struct fs *fs, const struct fh *fh, off_t offset)
{
    if (fs->options.commit != COMMIT_AUTO || fh->file->is_staged || !file_has_name(fh->file))
        return false;
    return !offset && !fh->wrote && expects_failure(fs);
}

/* The close must not commit the truncation without the data. */
static void on_write_refused(struct op *op, int error)
{
    op->fh->failed = error;
}

static void on_tested_for_write(struct op *op, enum status st, struct slice response)
{
    if (passes_test(op, st, response))
        op->wait.go(op);
}

void emptying_test_for_write(struct op *op, op_go_fn go)
{
    op->on_fail = on_write_refused;
    op->wait.go = go;
    send_test(op, file_key(op->file), on_tested_for_write);
}
