/* SPDX-License-Identifier: Apache-2.0 */
/* The common forms of an op's requests and responses. */
#include <errno.h>

#include "fsd/client/dir_guard.h"
#include "common/cleanup.h"
#include "fsd/client/fence.h"
#include "fsd/client/op.h"
#include "proto/wire.h"

#define MOVE_TXN_FIELD 4 /* of a MoveRequest */

void op_call_message(struct op *op, const char *path, const ProtobufCMessage *message, op_then_fn then)
{
    buf_clear(&op->request);
    store_pack(message, &op->request);
    op_call(op, path, true, then);
}

void op_call_range(struct op *op, const struct range_args *range, op_then_fn then)
{
    buf_clear(&op->request);
    request_range(&op->request, range);
    op_call(op, PATH_RANGE, true, then);
}

void *op_decode(struct op *op, enum status st, struct slice response, const ProtobufCMessageDescriptor *type)
{
    return st == ST_OK ? protobuf_c_message_unpack(type, &op->fs->arena.allocator, response.len, response.data) : NULL;
}

Etcdserverpb__RangeResponse *op_range_or_fail(struct op *op, enum status st, struct slice response)
{
    Etcdserverpb__RangeResponse *r = op_range_response(op, &st, response);

    if (!r)
        op_fail_status(op, st);
    return r;
}

Etcdserverpb__TxnResponse *op_linearizable_txn_or_fail(struct op *op, enum status st, struct slice response)
{
    Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);

    if (r)
        op_is_behind(op, VIEW_LINEARIZABLE, r->header);
    else
        op_fail_status(op, st);
    return r;
}

/* ---- conditions that every transaction and move gets ---- */

static void on_guarded_write(struct op *op, enum status st, struct slice response)
{
    op_then_fn then = op->call.guard.then;

    if (st != ST_OK || op->call.resent || !dir_guard_was_outdated(op, response)) {
        then(op, st, response);
        return;
    }
    op->request.end = op->request.start + op->call.guard.request_len;
    op_call(op, op->call.path, false, then);
}

/* A repeatable request changes nothing, or makes a lease, so it needs no fence. */
void op_add_conditions(struct op *op)
{
    bool is_move = strcmp(op->call.path, PATH_MOVE) == 0;
    CLEANUP(buf_fini) struct buf txn = {0};
    const struct fence *f;

    op->call.guard = (struct op_guard){.request_len = buf_len(&op->request), .then = op->call.then};
    op->call.ino_checksum = op->ino ? ino_key_checksum(op->ino) : 0;
    op->call.parent_checksum = op->parent ? ino_key_checksum(op->parent) : 0;
    op->call.fences = 0;
    if (!is_move && strcmp(op->call.path, PATH_TXN) != 0)
        return;
    if (!op->call.reads_past)
        dir_guard_add(op, is_move ? &txn : &op->request);
    op->call.reads_past = false;
    f = op->call.repeatable ? NULL : fence_of_op(op);
    if (f)
        op->call.fences = fence_add(op, f, is_move ? &txn : &op->request);
    wire_bytes(&op->request, MOVE_TXN_FIELD, buf_slice(&txn)); /* protobuf merges repeated occurrences of a message field */
    if (op->call.guard.count && !op->call.repeatable)
        op->call.then = on_guarded_write;
}

void op_fail_denied(struct op *op, bool is_write)
{
    op->reason.is_write = is_write;
    op_log_failure(op, ST_PERMISSION_DENIED, slice_of(NULL, 0));
    op_fail(op, EACCES);
}

void op_try_again(struct op *op, op_go_fn go)
{
    op->deadline_ns = loop_now_ns(op->fs->loop) + op->fs->options.timeout_ns;
    op_pause(op, go);
}

int64_t op_expiry_ns(const struct op *op)
{
    return grpc_channel_expiry_ns(op->fs->channel, (struct grpc_timeout){op->deadline_ns, op->idle_timeout_ns});
}
