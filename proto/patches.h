/* SPDX-License-Identifier: Apache-2.0 */
/* Extracts patches from requests and events. The results point into the message and are not validated: use patch_fits. */
#ifndef PROTO_PATCHES_H
#define PROTO_PATCHES_H

#include "common/patch.h"
#include "proto/rpc.pb-c.h"

/* Returns the PatchRequest of a patch or pieces operation. Returns NULL for other operations, and if the put is missing. */
static inline const Etcdserverpb__PatchRequest *patch_request_of(const Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__PatchRequest *r = NULL;

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH)
        r = op->request_patch;
    else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES)
        r = op->request_pieces->last;
    return r && r->put ? r : NULL;
}

/* Returns the patch of an operation for which patch_request_of is not NULL. */
static inline struct patch patch_of_op(const Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__PatchRequest *r = patch_request_of(op);
    struct patch p = {.offset = r->offset, .replaced = r->replaced, .bytes = slice_of(r->put->value.data, r->put->value.len)};

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES)
        p.overwrites = slice_of(op->request_pieces->overwrites.data, op->request_pieces->overwrites.len);
    return p;
}

/* Returns the patch of an event whose kv->part is set. */
static inline struct patch patch_of_part(const Mvccpb__KeyValue *kv)
{
    return (struct patch){.offset = kv->part->offset,
                          .replaced = kv->part->replaced,
                          .bytes = slice_of(kv->value.data, kv->value.len),
                          .overwrites = slice_of(kv->part->overwrites.data, kv->part->overwrites.len)};
}

#endif
