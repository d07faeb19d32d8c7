/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Read-only transactions run in two passes. The first evaluates all compares and validates all revisions; an error there fails the
 * whole request. The second reads the ranges of the chosen branches. etcd: server/etcdserver/txn/txn.go
 */
#include "raftd/state/kv/kv_txn_read.h"

#include "common/cleanup.h"
#include "common/limits.h"
#include "proto/wire.h"
#include "raftd/state/kv/kv_compare.h"
#include "raftd/state/kv/kv_txn.h"

/* The position in one transaction on the stack of nested transactions. */
struct level {
    const Etcdserverpb__TxnRequest *r;
    size_t next; /* index of the next compare, then of the next operation */
    bool is_compared;
    bool succeeds;          /* all compares so far hold */
    size_t response, inner; /* offsets of the current ResponseOp and its payload in the response; 0 if none is open */
};

struct kv_txn_read {
    const Etcdserverpb__TxnRequest *r;
    struct kv_header header; /* of the outermost response; nested responses have an empty header */
    struct kv_compare_state comparing;
    struct kv_path path;
    bool is_evaluated;
    unsigned depth;
    struct level levels[TXN_DEPTH_MAX];
};

void kv_range_init_txn(struct kv_range *x, struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r,
                       struct arena *arena)
{
    struct kv_txn_read *t = arena_alloc(arena, sizeof *t);

    *t = (struct kv_txn_read){.r = r, .header = *h, .depth = 1, .levels[0] = {.r = r, .succeeds = true}};
    /* The first step evaluates an empty compare, which holds. */
    *x = (struct kv_range){.store = store, .header = {.answer_bytes_max = h->answer_bytes_max}, .txn = t, .comparing = &t->comparing};
}

static void enter(struct kv_txn_read *t, const Etcdserverpb__TxnRequest *r, bool succeeds)
{
    INVARIANT(t->depth < TXN_DEPTH_MAX); /* ensured by kv_check_txn */
    t->levels[t->depth++] = (struct level){.r = r, .succeeds = succeeds};
}

static bool is_txn(const Etcdserverpb__RequestOp *op)
{
    return op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
}

/* Returns the next operation of the chosen branch, or NULL. */
static const Etcdserverpb__RequestOp *next_op(struct level *l)
{
    size_t count = l->succeeds ? l->r->n_success : l->r->n_failure;

    if (l->next == count)
        return NULL;
    return (l->succeeds ? l->r->success : l->r->failure)[l->next++];
}

/* ---- first pass: choosing branches ---- */

/* Records the result of the last compare and selects the next one. Returns false if the branch is decided. */
static bool next_compare(struct kv_txn_read *t, struct level *l)
{
    l->succeeds = l->succeeds && kv_compare_holds(&t->comparing);
    t->comparing = (struct kv_compare_state){0};
    if (l->succeeds && l->next < l->r->n_compare) {
        t->comparing.compare = l->r->compare[l->next++];
        return true;
    }
    l->is_compared = true;
    l->next = 0;
    return false;
}

/* Advances to the next compare, or to the end of the first pass. */
static enum status evaluate(struct kv_txn_read *t, struct kv_range *x)
{
    while (t->depth) {
        struct level *l = &t->levels[t->depth - 1];
        const Etcdserverpb__RequestOp *op;
        enum status st;
        if (!l->is_compared) {
            if (next_compare(t, l))
                return ST_OK;
            st = kv_path_add(&t->path, l->succeeds);
            if (st != ST_OK)
                return st;
        }
        op = next_op(l);
        if (!op) {
            t->depth--;
        } else if (is_txn(op)) {
            enter(t, op->request_txn, true);
        } else {
            mvcc_rev rev = op->request_range->revision;
            st = rev > x->header_rev ? ST_FUTURE_REV : kv_txn_check_rev(x->store, rev);
            if (st != ST_OK)
                return st;
            if (rev > 0 && rev < x->oldest_rev)
                x->oldest_rev = rev;
        }
    }
    t->is_evaluated = true;
    enter(t, t->r, kv_path_next(&t->path));
    return ST_OK;
}

/* ---- second pass: the response ---- */

static void open_op(struct level *l, const Etcdserverpb__RequestOp *op, const struct kv_range *x, struct buf *out)
{
    l->response = wire_open(out, KV_TXN_RESPONSES) - x->answer_at;
    l->inner = wire_open(out, (uint32_t)op->request_case) - x->answer_at; /* RequestOp and ResponseOp use the same field numbers */
}

static void close_op(struct level *l, const struct kv_range *x, struct buf *out)
{
    if (!l->response)
        return;
    wire_close(out, x->answer_at + l->inner);
    wire_close(out, x->answer_at + l->response);
    l->response = 0;
}

static void end_txn(const struct kv_txn_read *t, const struct level *l, const struct kv_range *x, struct buf *out)
{
    wire_bool(out, KV_TXN_SUCCEEDED, l->succeeds);
    if (l == t->levels)
        kv_encode_header(out, KV_TXN_HEADER, &t->header, x->header_rev);
    else
        wire_message(out, KV_TXN_HEADER, 0);
}

/* Returns the next range to read, or NULL when the response is complete. With out NULL it only looks ahead. */
static const Etcdserverpb__RangeRequest *next_range(struct kv_txn_read *t, const struct kv_range *x, struct buf *out)
{
    while (t->depth) {
        struct level *l = &t->levels[t->depth - 1];
        const Etcdserverpb__RequestOp *op;
        if (out)
            close_op(l, x, out);
        op = next_op(l);
        if (out && op)
            open_op(l, op, x, out);
        else if (out)
            end_txn(t, l, x, out);
        if (!op)
            t->depth--;
        else if (is_txn(op))
            enter(t, op->request_txn, kv_path_next(&t->path));
        else
            return op->request_range;
    }
    return NULL;
}

/* ---- switching ranges ---- */

/* Builds a range that reads at the transaction's revision, unless the request names another. */
static struct kv_range range_of(const struct kv_range *x, const Etcdserverpb__RangeRequest *r)
{
    struct kv_range range;

    kv_range_init(&range, x->store, &x->header, r);
    if (!range.query.rev)
        range.query.rev = x->header_rev;
    range.query.is_held = x->query.is_held;
    return range;
}

static struct kv_range range_of_compare(const struct kv_range *x, struct kv_compare_state *c)
{
    struct kv_range range = {.store = x->store, .header = x->header, .query = kv_compare_query(c->compare), .comparing = c};

    range.query.rev = x->header_rev;
    range.query.no_count = true;
    return range;
}

static void switch_range(struct kv_range *x, struct kv_range next)
{
    next.txn = x->txn;
    next.answer_at = x->answer_at;
    next.header_rev = x->header_rev;
    next.oldest_rev = x->oldest_rev;
    next.is_kept = x->is_kept;
    next.out = x->out;
    kv_range_fini(x);
    *x = next;
    if (x->is_kept)
        kv_range_keep(x);
}

enum status kv_txn_read_advance(struct kv_range *x)
{
    const Etcdserverpb__RangeRequest *r;

    if (!x->txn->is_evaluated)
        RETURN_IF_ERROR(evaluate(x->txn, x));
    if (!x->txn->is_evaluated) {
        switch_range(x, range_of_compare(x, &x->txn->comparing));
        return ST_OK;
    }
    r = next_range(x->txn, x, x->out);
    if (r)
        switch_range(x, range_of(x, r));
    return ST_OK;
}

/* ---- prefetch ---- */

static struct mvcc_prefetch *prefetch_range(const struct kv_range *range, int64_t *keys_left, struct mvcc_prefetch *f)
{
    if (*keys_left <= 0)
        return f;
    f = kv_range_prefetch(range, *keys_left, f);
    *keys_left -= 1 + (range->is_read ? (int64_t)range->heap_count : mvcc_count(range->store, &range->query.span));
    return f;
}

static struct mvcc_prefetch *prefetch_txn(const struct kv_range *x, const Etcdserverpb__TxnRequest *r, int64_t *success_left,
                                          int64_t *failure_left, struct mvcc_prefetch *f);

static struct mvcc_prefetch *prefetch_ops(const struct kv_range *x, Etcdserverpb__RequestOp *const *ops, size_t count, int64_t *keys_left,
                                          struct mvcc_prefetch *f)
{
    for (size_t i = 0; *keys_left > 0 && i < count; i++) {
        if (is_txn(ops[i])) {
            f = prefetch_txn(x, ops[i]->request_txn, keys_left, keys_left, f);
        } else {
            struct kv_range range = range_of(x, ops[i]->request_range);
            f = prefetch_range(&range, keys_left, f);
        }
    }
    return f;
}

/* Covers both branches, because the choice may depend on data that is not in memory yet. */
static struct mvcc_prefetch *prefetch_txn(const struct kv_range *x, const Etcdserverpb__TxnRequest *r, int64_t *success_left,
                                          int64_t *failure_left, struct mvcc_prefetch *f)
{
    for (size_t i = 0; i < r->n_compare; i++) {
        struct kv_compare_state c = {.compare = r->compare[i]};
        struct kv_range range = range_of_compare(x, &c);
        f = prefetch_range(&range, success_left, f);
    }
    f = prefetch_ops(x, r->success, r->n_success, success_left, f);
    return prefetch_ops(x, r->failure, r->n_failure, failure_left, f);
}

struct mvcc_prefetch *kv_txn_read_prefetch(const struct kv_range *x, int64_t keys_max, struct mvcc_prefetch *f)
{
    int64_t left = keys_max, failure_left = keys_max;
    struct kv_txn_read ahead = *x->txn;
    const Etcdserverpb__RangeRequest *r;
    struct kv_range next = *x;

    if (!x->header_rev)
        return prefetch_txn(x, ahead.r, &left, &failure_left, f);
    next.txn = NULL;
    f = prefetch_range(&next, &left, f);
    while (ahead.is_evaluated && left > 0 && (r = next_range(&ahead, x, NULL))) {
        next = range_of(x, r);
        f = prefetch_range(&next, &left, f);
    }
    return f;
}
