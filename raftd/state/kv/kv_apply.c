/* SPDX-License-Identifier: Apache-2.0 */
/* Put, DeleteRange and Txn on the store. etcd: server/etcdserver/txn */
#include <string.h>

#include "common/limits.h"
#include "common/planted.h"
#include "proto/patches.h"
#include "proto/reserved.h"
#include "proto/wire.h"
#include "raftd/state/kv/kv_compare.h"
#include "raftd/state/kv/kv_deferred.h"
#include "raftd/state/kv/kv_range.h"
#include "raftd/state/kv/kv_txn.h"
#include "raftd/state/kv/kv_writes.h"

enum { PUT_HEADER = 1, PUT_PREV = 2 };
enum { DELETE_HEADER = 1, DELETE_COUNT = 2, DELETE_PREVS = 3 };

static struct mvcc_span span_of(const ProtobufCBinaryData *key, const ProtobufCBinaryData *end)
{
    return mvcc_span_of(bytes_of(key), bytes_of(end));
}

static ProtobufCBinaryData binary_of(struct slice s)
{
    return (ProtobufCBinaryData){s.len, (uint8_t *)(uintptr_t)s.data};
}

/* ---- what can be refused is refused before anything changes ---- */

/* h NULL: it is asked only whether all can be read. */
static enum status check_lease(const struct kv_header *h, const Etcdserverpb__PutRequest *r)
{
    if (!r->lease || !h)
        return ST_OK;
    return h->leases ? leases_check_attach(h->leases, r->lease, bytes_of(&r->key)) : ST_LEASE_NOT_FOUND;
}

static enum status check_put(const struct kv_header *h, const Etcdserverpb__PutRequest *r, bool is_patch, uint64_t kept_bytes)
{
    return kv_check_write(h, &(struct kv_write){.span = {.from = bytes_of(&r->key), .point = true},
                                                .value = bytes_of(&r->value),
                                                .kept_bytes = kept_bytes,
                                                .lease = r->lease,
                                                .is_partial = is_patch || r->ignore_value || r->ignore_lease});
}

static enum status judge_old(struct mvcc *store, const Etcdserverpb__PutRequest *r, struct kv_budget *budget, uint64_t *ret_len)
{
    struct mvcc_kv old;
    enum status st = mvcc_get(store, bytes_of(&r->key), 0, r->ignore_value || r->prev_kv, &old); /* a value may be made of several records */

    if (st == ST_NOT_FOUND)
        return r->ignore_value || r->ignore_lease ? ST_KEY_NOT_FOUND : ST_OK;
    if (st != ST_OK)
        return st;
    *ret_len = old.value_len;
    return r->ignore_value ? kv_budget_copy(budget, old.value_len) : kv_budget_scan(budget, 1, r->prev_kv ? old.value_len : 0);
}

/*
 * is_inner: of a transaction. There what stands under the key is read now, for it is part of what will: the put itself would find too late
 * that it cannot be, as others can precede it.
 */
static enum status judge_put(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__PutRequest *r, bool is_inner,
                             struct kv_budget *budget)
{
    bool needs_old = r->ignore_value || r->ignore_lease;
    enum status st = check_lease(h, r);
    uint64_t old_len = 0;

    if (st == ST_OK && (needs_old || is_inner))
        st = needs_old || r->prev_kv ? judge_old(store, r, budget, &old_len) : mvcc_foresee_put(store, bytes_of(&r->key));
    return st == ST_OK ? check_put(h, r, false, r->ignore_value ? old_len : 0) : st;
}

static enum status judge_patch(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__PatchRequest *r, struct kv_budget *budget)
{
    enum status st = r ? check_lease(h, r->put) : ST_EMPTY_KEY; /* who only looks ahead has not checked it */
    uint64_t size = 0;

    if (st == ST_OK)
        st = mvcc_foresee_patch(store, bytes_of(&r->put->key), &size);
    if (st == ST_OK) /* each member decides by itself whether it stores a delta or the whole value */
        st = kv_budget_copy(budget, size);
    if (st == ST_OK && r->put->prev_kv) /* the change itself may need nothing of the value */
        st = judge_old(store, r->put, budget, &size);
    if (st == ST_NOT_FOUND)
        return ST_KEY_NOT_FOUND;
    if (st == ST_OK && size != r->size)
        return ST_STALE;
    return st == ST_OK ? check_put(h, r->put, true, size - r->replaced) : st;
}

static enum status judge_delete(const struct mvcc *store, const struct kv_header *h, const Etcdserverpb__DeleteRangeRequest *r,
                                struct kv_budget *budget)
{
    struct mvcc_span span = span_of(&r->key, &r->range_end);
    enum status st = kv_budget_delete(budget, store, &span);

    return st == ST_OK ? kv_check_write(h, &(struct kv_write){.span = span, .is_delete = true}) : st;
}

static bool is_unreadable(enum status st)
{
    return st == ST_CORRUPT || st == ST_IO;
}

/* Of what only the answer needs. */
static enum status answer_status(enum status st)
{
    return is_unreadable(st) ? ST_ANSWER_UNREADABLE : st;
}

/* ---- single requests ---- */

/* patch: what of the value it changes; NULL: all. tells_old: the previous value goes into out. */
static enum status do_put(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__PutRequest *r,
                          const struct patch *patch, bool tells_old, struct buf *out)
{
    bool needs_old = r->ignore_value || r->ignore_lease || tells_old;
    struct mvcc_kv old = {0};
    enum status st = ST_NOT_FOUND;

    if (needs_old) {
        st = mvcc_get(store, bytes_of(&r->key), 0, r->ignore_value || tells_old, &old);
        if (st != ST_OK && st != ST_NOT_FOUND)
            return st;
        /* Judged before; a delete earlier in the same transaction can have taken it away since. */
        if (st == ST_NOT_FOUND && (r->ignore_value || r->ignore_lease))
            old = (struct mvcc_kv){0};
    }
    if (tells_old && st == ST_OK)
        kv_encode(out, PUT_PREV, &old, false);
    if (patch) {
        st = mvcc_patch(store, bytes_of(&r->key), patch, r->ignore_lease ? old.lease : r->lease);
    } else if (r->ignore_value) {
        /* The old value's slice is valid until the next call into the store: the put is that call, and copies it. */
        struct buf copy = {0};
        buf_append_slice(&copy, old.value);
        st = mvcc_put(store, bytes_of(&r->key), buf_slice(&copy), r->ignore_lease ? old.lease : r->lease);
        buf_fini(&copy);
    } else {
        st = mvcc_put(store, bytes_of(&r->key), bytes_of(&r->value), r->ignore_lease ? old.lease : r->lease);
    }
    if (out && st == ST_OK)
        kv_encode_header(out, PUT_HEADER, h, mvcc_pending_revision(store));
    return st;
}

/* Of the keys of a span, in that field. op: that writes them; NULL: it is a request by itself. */
static enum status tell_previous(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RangeRequest *span, uint32_t field,
                                 const Etcdserverpb__RequestOp *op, struct buf *out)
{
    struct kv_range x;

    kv_range_init(&x, store, h, span);
    x.previous_field = field;
    return kv_deferred_read(h->deferred, &x, op, out);
}

/* Of a transaction, whole or as a patch. Its previous value is read as a range once the answer is long: so it is bounded, and made later. */
static enum status do_inner_put(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RequestOp *op, struct kv_path *path,
                                struct buf *out)
{
    bool is_whole = op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    const Etcdserverpb__PutRequest *r = is_whole ? op->request_put : patch_request_of(op)->put;
    bool tells_old = out && r->prev_kv;
    struct patch patch;

    if (tells_old && kv_deferred_over_budget(h->deferred, h, out)) {
        path->answer = tell_previous(store, h, &(Etcdserverpb__RangeRequest){.key = r->key}, PUT_PREV, op, out);
        tells_old = false;
    }
    if (is_whole)
        return do_put(store, h, r, NULL, tells_old, out);
    patch = patch_of_op(op);
    return do_put(store, h, r, &patch, tells_old, out);
}

/* Only the member that responds reads the values, so too many of them fail the response and not the transaction. */
static enum status do_range(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RequestOp *op, struct kv_path *path,
                            struct buf *out)
{
    struct kv_range x;
    enum status st;

    kv_range_init(&x, store, h, op->request_range);
    st = kv_deferred_read(h->deferred, &x, op, out);
    path->range_bytes += x.visited_bytes;
    return st == ST_OK && path->range_bytes > TXN_SCAN_BYTES_MAX ? ST_ANSWER_TOO_LARGE : st;
}

/* Always done; only its answer can fail. */
static enum status do_delete(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__DeleteRangeRequest *r,
                             const Etcdserverpb__RequestOp *op, struct buf *out)
{
    struct delete_part parts[DELETE_PARTS_MAX];
    size_t count = reserved_delete_parts(bytes_of(&r->key), bytes_of(&r->range_end), h->level, parts);
    enum status st = ST_OK;
    int64_t deleted = 0;

    /* A deferred read of previous values needs the store as it was before the whole delete. */
    for (size_t i = 0; st == ST_OK && out && r->prev_kv && i < count; i++) {
        const Etcdserverpb__RangeRequest keys = {.key = binary_of(parts[i].key), .range_end = binary_of(parts[i].range_end)};
        st = tell_previous(store, h, &keys, DELETE_PREVS, op, out);
    }
    for (size_t i = 0; i < count; i++) {
        struct mvcc_span span = mvcc_span_of(parts[i].key, parts[i].range_end);
        deleted += mvcc_span_is_empty(&span) ? 0 : mvcc_delete(store, &span);
    }
    if (out) {
        kv_encode_header(out, DELETE_HEADER, h, mvcc_pending_revision(store));
        wire_int(out, DELETE_COUNT, PLANTED(delete_counts_one) ? deleted > 0 : deleted);
    }
    return st == ST_OK && out && buf_len(out) > h->answer_bytes_max ? ST_ANSWER_TOO_LARGE : st;
}

enum status kv_apply_put(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__PutRequest *r, struct buf *out)
{
    enum status st = kv_check_put(r);

    if (st == ST_OK)
        st = judge_put(store, h, r, false, &(struct kv_budget){0});
    return st == ST_OK ? do_put(store, h, r, NULL, out && r->prev_kv, out) : st;
}

enum status kv_apply_delete(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__DeleteRangeRequest *r, struct buf *out)
{
    struct kv_budget budget = h->budget;
    enum status st = kv_check_delete(r);

    if (st == ST_OK)
        st = judge_delete(store, h, r, &budget);
    kv_deferred_begin(h->deferred, NULL, false);
    return st == ST_OK ? answer_status(do_delete(store, h, r, NULL, out)) : st;
}

/* ---- the way it takes ---- */

struct charged_compare {
    struct kv_compare_state state;
    struct kv_budget *budget;
    enum status status;
};

static bool charge_and_compare(const struct mvcc_kv *kv, void *arg)
{
    struct charged_compare *c = arg;

    c->status = kv_budget_scan(c->budget, 1, kv->key.len + kv->value.len);
    return c->status == ST_OK && kv_compare_key(kv, &c->state);
}

static enum status evaluate(struct mvcc *store, Etcdserverpb__Compare *const *compares, size_t count, struct kv_budget *budget,
                            bool *ret_holds)
{
    *ret_holds = true;
    for (size_t i = 0; *ret_holds && i < count; i++) {
        struct charged_compare c = {.state.compare = compares[i], .budget = budget};
        struct mvcc_query q = kv_compare_query(compares[i]);
        struct mvcc_range_result result;
        enum status st = mvcc_range(store, &q, charge_and_compare, &c, &result);
        if (st != ST_OK || c.status != ST_OK)
            return st != ST_OK ? st : c.status;
        *ret_holds = kv_compare_holds(&c.state);
    }
    return ST_OK;
}

static enum status judge_op(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RequestOp *op, struct kv_path *path);

#define EXPECTED_PUTS 128u /* of one transaction, at once */

static void expect_puts(const struct mvcc *store, Etcdserverpb__RequestOp *const *ops, size_t count)
{
    struct slice keys[EXPECTED_PUTS];
    size_t puts = 0;

    for (size_t i = 0; i < count && i < EXPECTED_PUTS; i++)
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            keys[puts++] = bytes_of(&ops[i]->request_put->key);
    mvcc_expect(store, keys, puts, false);
}

static enum status judge_txn(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r, struct kv_path *path)
{
    Etcdserverpb__RequestOp **ops;
    bool success;
    size_t count;
    enum status st = evaluate(store, r->compare, r->n_compare, &path->budget, &success);

    if (st == ST_OK)
        st = kv_path_add(path, success);
    if (st != ST_OK)
        return st;
    ops = success ? r->success : r->failure;
    count = success ? r->n_success : r->n_failure;
    for (size_t i = 0; st == ST_OK && i < count; i++) {
        if (i % EXPECTED_PUTS == 0 && count > 1)
            expect_puts(store, ops + i, count - i);
        st = judge_op(store, h, ops[i], path);
    }
    return st;
}

enum status kv_txn_check_rev(const struct mvcc *store, mvcc_rev rev)
{
    if (rev >= 0)
        return mvcc_check_rev(store, rev);
    return rev < mvcc_compact_revision(store) ? ST_COMPACTED : ST_OK;
}

/* The limit on the response bounds a plain range. One that filters, sorts or counts old keys or groups can walk far for a short response. */
static enum status judge_range(const struct mvcc *store, const Etcdserverpb__RangeRequest *r, struct kv_budget *budget)
{
    struct mvcc_span span = span_of(&r->key, &r->range_end);
    bool walks = r->revision > 0 || r->sort_target != ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY || r->min_mod_revision ||
                 r->max_mod_revision || r->min_create_revision || r->max_create_revision || (r->count_only && r->delimiter.len);
    enum status st = kv_txn_check_rev(store, r->revision);

    return st == ST_OK && walks ? kv_budget_scan(budget, (uint64_t)mvcc_count(store, &span), 0) : st;
}

static enum status judge_op(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RequestOp *op, struct kv_path *path)
{
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        return judge_range(store, op->request_range, &path->budget);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        return judge_put(store, h, op->request_put, true, &path->budget);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH:
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES:
        path->has_patch = true;
        return judge_patch(store, h, patch_request_of(op), &path->budget);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return judge_delete(store, h, op->request_delete_range, &path->budget);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        return judge_txn(store, h, op->request_txn, path);
    default:
        return ST_OK;
    }
}

/*
 * inner: the header of the answers inside. etcd: who answers stands in the outer header only; a transaction inside has an
 * empty one, without a revision.
 */
static enum status run_txn(struct mvcc *store, const struct kv_header *inner, const Etcdserverpb__TxnRequest *r, struct kv_path *path,
                           struct buf *out);

static enum status run_op(struct mvcc *store, const struct kv_header *inner, const Etcdserverpb__RequestOp *op, struct kv_path *path,
                          struct buf *out)
{
    /* The field of the answer in a ResponseOp has the number of the request in a RequestOp. */
    size_t opened = out ? wire_open(out, (uint32_t)op->request_case) : 0;
    enum status st = ST_OK, answer;

    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        if (out)
            path->answer = do_range(store, inner, op, path, out);
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH:
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES:
        st = do_inner_put(store, inner, op, path, out);
        break;
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        answer = do_delete(store, inner, op->request_delete_range, op, out);
        if (out)
            path->answer = answer;
        break;
    default:
        st = run_txn(store, inner, op->request_txn, path, out);
        if (out && st == ST_OK)
            wire_message(out, KV_TXN_HEADER, 0);
        break;
    }
    if (out && st == ST_OK)
        kv_deferred_close(inner->deferred, out, opened);
    return st;
}

/* Everything of a TxnResponse but the header. */
static enum status run_txn(struct mvcc *store, const struct kv_header *inner, const Etcdserverpb__TxnRequest *r, struct kv_path *path,
                           struct buf *out)
{
    bool success = kv_path_next(path);
    Etcdserverpb__RequestOp **ops = success ? r->success : r->failure;
    size_t count = success ? r->n_success : r->n_failure;
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < count; i++) {
        size_t opened = out ? wire_open(out, KV_TXN_RESPONSES) : 0;
        if (PLANTED(apply_less_unwatched) && !out && i)
            break;
        st = run_op(store, inner, ops[i], path, out);
        if (path->answer != ST_OK)
            out = NULL;
        if (out && st == ST_OK)
            kv_deferred_close(inner->deferred, out, opened);
    }
    if (out && st == ST_OK)
        wire_bool(out, KV_TXN_SUCCEEDED, success);
    return st;
}

static enum status answer_txn(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r, struct kv_path *path,
                              struct buf *out)
{
    const struct kv_header inner = {.answer_bytes_max = h->answer_bytes_max,
                                    .slice_keys = h->slice_keys,
                                    .level = h->level,
                                    .deferred = h->deferred && h->deferred->txn ? h->deferred : NULL};
    enum status st = run_txn(store, &inner, r, path, out);

    if (st == ST_OK && path->answer == ST_OK && out)
        kv_encode_header(out, KV_TXN_HEADER, h, mvcc_pending_revision(store));
    return st;
}

enum status kv_txn_evaluate(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r, struct kv_path *ret_path)
{
    struct kv_limits limits = {.txn_ops_max = TXN_OPS_CEILING, .request_bytes_max = REQUEST_BYTES_CEILING, .level = h->level};
    enum status st = kv_check_txn(r, &limits);

    *ret_path = (struct kv_path){.budget = h->budget};
    if (st == ST_OK)
        st = judge_txn(store, h, r, ret_path);
    return st == ST_OK && h->level >= LEVEL_0_6 ? kv_check_patches(r, ret_path, NULL, 0) : st;
}

enum status kv_txn_execute(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r, struct kv_path *path,
                      struct buf *out)
{
    enum status st = answer_txn(store, h, r, path, out);

    return st == ST_OK ? answer_status(path->answer) : st;
}

enum status kv_apply_txn(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r, struct buf *out)
{
    struct kv_path path;
    enum status st = kv_txn_evaluate(store, h, r, &path);

    if (st != ST_OK)
        return st;
    kv_deferred_begin(h->deferred, r, kv_path_succeeds(&path)); /* not for a move, which changes keys between the two steps */
    st = kv_txn_execute(store, h, r, &path, out);
    if (h->deferred)
        h->deferred->txn = NULL;
    return st;
}

/* ---- looking ahead ---- */

enum status kv_foresee_put(struct mvcc *store, const Etcdserverpb__PutRequest *r)
{
    enum status st = judge_put(store, NULL, r, true, &(struct kv_budget){0});

    return is_unreadable(st) ? st : ST_OK;
}

enum status kv_foresee_txn(struct mvcc *store, const Etcdserverpb__TxnRequest *r)
{
    struct kv_path path = {.budget = KV_BUDGET_FIXED};
    enum status st = judge_txn(store, NULL, r, &path);

    return is_unreadable(st) || kv_budget_is_exceeded(st) ? st : ST_OK;
}

enum status kv_foresee_delete(struct mvcc *store, const Etcdserverpb__DeleteRangeRequest *r)
{
    struct kv_budget budget = KV_BUDGET_FIXED;

    return judge_delete(store, NULL, r, &budget);
}
