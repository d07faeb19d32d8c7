/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/dispatch/write_cost.h"

#include <sys/param.h>

#include "proto/tree.pb-c.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/kv/kv_compare.h"
#include "raftd/state/lease/leases.h"

#define VALUE_BYTES_PER_KEY 1024u
#define UNREAD_VALUE_KEYS 32u  /* a guess for a value that may be only on disk */
#define INDEX_STEPS_PER_KEY 16 /* a walk of an old revision also passes newer keys, but reads no record for them */

struct estimate {
    struct mvcc *store;
    bool reads_values; /* false while a read might wait for the disk */
    uint64_t keys;
};

static bool ignore_kv(const struct mvcc_kv *kv, void *arg)
{
    (void)kv;
    (void)arg;
    return true;
}

static void count_key(void *arg, struct slice key, struct mvcc_position at)
{
    struct estimate *e = arg;

    (void)key;
    (void)at;
    e->keys++;
}

/* A long range is not walked, so that a flood of waiting heavy writes does not occupy the loop. */
static void count_query(struct estimate *e, struct mvcc_query q)
{
    int64_t left = HEAVY_WRITE_KEYS - (int64_t)e->keys;
    uint64_t before = e->keys;
    struct mvcc_range_result result;

    if (left <= 0)
        return;
    if (!q.span.point && q.limit <= 0 && mvcc_count(e->store, &q.span) >= left) {
        e->keys = HEAVY_WRITE_KEYS;
        return;
    }
    q.no_count = true;
    q.limit = q.limit > 0 && q.limit < left ? q.limit : left;
    q.visit_max = left * INDEX_STEPS_PER_KEY;
    q.visit_bytes_max = (uint64_t)left * VALUE_BYTES_PER_KEY;
    if (!q.span.point) {
        uint64_t steps = (uint64_t)mvcc_foresee(e->store, &q, count_key, e);
        e->keys += steps / INDEX_STEPS_PER_KEY;
    }
    if (q.values && !q.span.point) /* even a warm store may have a whole range only on disk */
        e->keys += (e->keys - before) * UNREAD_VALUE_KEYS;
    else if (q.values && !e->reads_values)
        e->keys += UNREAD_VALUE_KEYS;
    else if (q.values && mvcc_range(e->store, &q, ignore_kv, NULL, &result) == ST_OK)
        e->keys += result.bytes / VALUE_BYTES_PER_KEY;
}

static void count_put(struct estimate *e, const Etcdserverpb__PutRequest *r)
{
    if (r->ignore_value)
        count_query(e, (struct mvcc_query){.span = {.from = bytes_of(&r->key), .point = true}, .values = true});
}

static void count_delete(struct estimate *e, const Etcdserverpb__DeleteRangeRequest *r)
{
    count_query(e, (struct mvcc_query){.span = mvcc_span_of(bytes_of(&r->key), bytes_of(&r->range_end))});
}

/* A limit ends the walk only if every key is returned, in key order. Counting the current keys needs no walk. */
static void count_range(struct estimate *e, const Etcdserverpb__RangeRequest *r)
{
    bool has_filter = r->min_mod_revision || r->max_mod_revision || r->min_create_revision || r->max_create_revision;
    bool is_rearranged = r->sort_target || r->sort_order || r->delimiter.len;
    bool walks_all = r->revision || has_filter || is_rearranged;

    if (walks_all || !r->count_only)
        count_query(e, (struct mvcc_query){.span = mvcc_span_of(bytes_of(&r->key), bytes_of(&r->range_end)),
                                           .rev = MAX(r->revision, 0),
                                           .limit = walks_all ? 0 : r->limit});
}

static void count_txn(struct estimate *e, const Etcdserverpb__TxnRequest *r);

static void count_ops(struct estimate *e, Etcdserverpb__RequestOp *const *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            count_put(e, op->request_put);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            count_delete(e, op->request_delete_range);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            count_range(e, op->request_range);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            count_txn(e, op->request_txn);
    }
}

/* Counts both branches, because the compares may have another result when the write is applied. */
static void count_txn(struct estimate *e, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++)
        count_query(e, kv_compare_query(r->compare[i]));
    count_ops(e, r->success, r->n_success);
    count_ops(e, r->failure, r->n_failure);
}

static void count_deleted_span(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    (void)lease;
    if (use == KEYS_DELETED)
        count_query(arg, (struct mvcc_query){.span = *span});
}

/* Each key gets the new name. */
static void count_move(struct estimate *e, const Raftfs__MoveRequest *r)
{
    command_row_of(COMMAND_MOVE)->spans_fn(&r->base, count_deleted_span, e);
    e->keys += e->keys * (r->from.len + r->to.len) / VALUE_BYTES_PER_KEY;
    if (r->txn)
        count_txn(e, r->txn);
}

/* The steps of a commit are in its chunks, which are too large to examine here. */
static void count_commit(struct estimate *e, const Raftfs__CommitRequest *r)
{
    e->keys = r->discard && r->chunks && !r->head ? r->chunks->count : HEAVY_WRITE_KEYS;
}

static void count_revocation(struct estimate *e, struct api *a, const struct proposal *p)
{
    const Etcdserverpb__LeaseRevokeRequest *r = (const Etcdserverpb__LeaseRevokeRequest *)proposal_decode(p, &a->arena);
    const struct lease *lease = r ? leases_find(node_leases(a->node), r->id) : NULL;

    e->keys = lease ? lease->key_count : 0;
    arena_reset(&a->arena);
}

unsigned write_cost_estimate(struct api *a, const struct proposal *p)
{
    struct estimate e = {.store = node_store(a->node), .reads_values = !prefetcher_is_active(&a->prefetcher)};

    if (p->kind == COMMAND_LEASE_REVOKE)
        count_revocation(&e, a, p);
    else if (!p->request)
        return 0; /* the commands on keys arrive decoded */
    else if (p->kind == COMMAND_PUT)
        count_put(&e, (const Etcdserverpb__PutRequest *)p->request);
    else if (p->kind == COMMAND_DELETE_RANGE)
        count_delete(&e, (const Etcdserverpb__DeleteRangeRequest *)p->request);
    else if (p->kind == COMMAND_TXN)
        count_txn(&e, (const Etcdserverpb__TxnRequest *)p->request);
    else if (p->kind == COMMAND_MOVE)
        count_move(&e, (const Raftfs__MoveRequest *)p->request);
    else if (p->kind == COMMAND_COMMIT)
        count_commit(&e, (const Raftfs__CommitRequest *)p->request);
    return e.keys < HEAVY_WRITE_KEYS ? (unsigned)e.keys : HEAVY_WRITE_KEYS;
}
