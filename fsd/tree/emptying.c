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

static void on_tested(struct op *op, enum status st, struct slice response)
{
    struct opening *o = op->own;

    if (!op_linearizable_txn_or_fail(op, st, response))
        return;
    op->fs->store->may_refuse_writes = false;
    o->has_tested_store = true;
    op->wait.go(op);
}

bool emptying_delays_open(struct op *op, op_go_fn go)
{
    const struct opening *o = op->own;

    if (!discards_content(op) || o->has_tested_store || !expects_failure(op->fs))
        return false;
    /*
     * Without a condition the put never runs, so the request can be repeated. It still needs a quorum and free space. The range keeps the
     * offline cache from answering.
     */
    buf_clear(&op->request);
    txn_range(&op->request, TXN_THEN, &(struct range_args){.key = ino_key(op->ino), .keys_only = true});
    txn_put(&op->request, TXN_ELSE, ino_key(op->ino), slice_of(NULL, 0), 0);
    op->wait.go = go;
    op_call(op, PATH_TXN, true, on_tested);
    return true;
}

/* Only a handle's first write: the later ones of a running program stay buffered through an outage. */
bool emptying_forbids_buffering(const struct fs *fs, const struct fh *fh, off_t offset)
{
    if (fs->options.commit != COMMIT_AUTO || fh->file->is_staged)
        return false;
    return !offset && !fh->wrote && expects_failure(fs);
}
