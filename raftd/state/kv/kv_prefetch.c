/* SPDX-License-Identifier: Apache-2.0 */
/* Mirrors the reads of kv_apply.c without performing them. */
#include "raftd/state/kv/kv_prefetch.h"

#include "proto/patches.h"
#include "raftd/state/kv/kv_compare.h"
#include "raftd/state/kv/kv_range.h"

void kv_prefetch_query(struct kv_prefetch *f, struct mvcc_query q)
{
    if (q.span.point ? f->only_spans : f->keys_seen >= KV_PREFETCH_KEYS_MAX)
        return;
    q.visit_max = KV_PREFETCH_KEYS_MAX - f->keys_seen;
    q.visit_bytes_max = UINT64_MAX;
    f->fetch = mvcc_prefetch_add_counting(f->fetch, f->store, &q, &f->keys_seen);
}

/* A put reads the previous record, because it holds the create revision. */
static void prefetch_previous(struct kv_prefetch *f, const Etcdserverpb__PutRequest *r, bool change_needs_value)
{
    struct mvcc_query q = {.span = {.from = bytes_of(&r->key), .point = true}, .values = f->for_response && r->prev_kv};

    q.values = q.values || (f->for_change && change_needs_value);
    if (f->for_change || q.values)
        kv_prefetch_query(f, q);
}

void kv_prefetch_put(struct kv_prefetch *f, const Etcdserverpb__PutRequest *r)
{
    prefetch_previous(f, r, r->ignore_value);
}

/* A delete reads values only for prev_kv. */
void kv_prefetch_delete(struct kv_prefetch *f, const Etcdserverpb__DeleteRangeRequest *r)
{
    if (f->for_response && r->prev_kv)
        kv_prefetch_query(f, (struct mvcc_query){.span = mvcc_span_of(bytes_of(&r->key), bytes_of(&r->range_end)), .values = true});
}

static void prefetch_range(struct kv_prefetch *f, const Etcdserverpb__RangeRequest *r)
{
    struct kv_range x;

    kv_range_init(&x, f->store, &(struct kv_header){0}, r);
    kv_prefetch_query(f, kv_range_query(&x));
    kv_range_fini(&x);
}

static void prefetch_op(struct kv_prefetch *f, const Etcdserverpb__RequestOp *op)
{
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        if (f->for_response)
            prefetch_range(f, op->request_range);
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT: /* in a transaction, every member checks that prev_kv is readable */
        prefetch_previous(f, op->request_put, op->request_put->ignore_value || op->request_put->prev_kv);
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH:
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES:
        if (patch_request_of(op))
            prefetch_previous(f, patch_request_of(op)->put, true);
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        kv_prefetch_delete(f, op->request_delete_range);
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        kv_prefetch_txn(f, op->request_txn);
        break;
    default:
        break;
    }
}

void kv_prefetch_txn(struct kv_prefetch *f, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; f->for_change && i < r->n_compare; i++)
        kv_prefetch_query(f, kv_compare_query(r->compare[i]));
    for (size_t i = 0; i < r->n_success; i++)
        prefetch_op(f, r->success[i]);
    for (size_t i = 0; r->n_compare && i < r->n_failure; i++)
        prefetch_op(f, r->failure[i]);
}
