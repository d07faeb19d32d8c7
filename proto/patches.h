/* SPDX-License-Identifier: Apache-2.0 */
/* What requests and events say has changed of a value. Nothing is checked: patch_fits does that. The bytes stay those of the message. */
#ifndef PROTO_PATCHES_H
#define PROTO_PATCHES_H

#include "common/patch.h"
#include "proto/rpc.pb-c.h"

/* Of an operation that changes a part of a value, in one piece or several. NULL: it is another one, or lacks its put. */
static inline const Etcdserverpb__PatchRequest *patch_request_of(const Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__PatchRequest *r = NULL;

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH)
        r = op->request_patch;
    else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES)
        r = op->request_pieces->last;
    return r && r->put ? r : NULL;
}

/* Of one that has such a request. */
static inline struct patch patch_of_op(const Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__PatchRequest *r = patch_request_of(op);
    struct patch p = {.offset = r->offset, .replaced = r->replaced, .bytes = slice_of(r->put->value.data, r->put->value.len)};

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES)
        p.overwrites = slice_of(op->request_pieces->overwrites.data, op->request_pieces->overwrites.len);
    return p;
}

/* Of an event's key that has a part. */
static inline struct patch patch_of_part(const Mvccpb__KeyValue *kv)
{
    return (struct patch){.offset = kv->part->offset,
                          .replaced = kv->part->replaced,
                          .bytes = slice_of(kv->value.data, kv->value.len),
                          .overwrites = slice_of(kv->part->overwrites.data, kv->part->overwrites.len)};
}

#endif
