/* SPDX-License-Identifier: Apache-2.0 */
/* The common forms of an op's requests and responses. */
#include "fsd/client/op.h"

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
