/* SPDX-License-Identifier: Apache-2.0 */
/* Validates KV requests and lists the keys that they access. A rejected request never reaches the log. etcd: api/v3rpc/key.go */
#include "common/codec.h"
#include "common/limits.h"
#include "proto/attributes.h"
#include "proto/nesting.h"
#include "proto/patches.h"
#include "proto/view.h"
#include "proto/wire.h"
#include "raftd/state/kv/kv_writes.h"

Etcdserverpb__TxnRequest *kv_unpack_txn(struct arena *arena, struct slice bytes)
{
    return (Etcdserverpb__TxnRequest *)proto_view(&etcdserverpb__txn_request__descriptor, arena_copy(arena, bytes), NESTING_MAX, arena);
}

bool kv_first_key(struct slice request, struct slice *ret_key)
{
    struct reader r = reader_of(request);
    bool is_first = read_u8(&r) == (1 << 3 | WIRE_BYTES);
    struct slice key = is_first ? read_slice(&r, (size_t)read_varint(&r)) : slice_of(NULL, 0);

    if (!key.len || r.bad)
        return false;
    *ret_key = key;
    return true;
}

struct slice kv_hide_patches(struct arena *arena, const ProtobufCMessageDescriptor *type, struct slice bytes)
{
    struct slice copy = arena_copy(arena, bytes);

    proto_hide(type, (uint8_t *)(uintptr_t)copy.data, copy.len, &etcdserverpb__request_op__descriptor,
               ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH);
    return copy;
}

enum status kv_check_range(const Etcdserverpb__RangeRequest *r)
{
    if (!r->key.len)
        return ST_EMPTY_KEY;
    if ((unsigned)r->sort_order > ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND ||
        (unsigned)r->sort_target > ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE)
        return ST_BAD_SORT_OPTION;
    if (r->delimiter.len > 1)
        return ST_BAD_ARGUMENT;
    return ST_OK;
}

enum status kv_check_put(const Etcdserverpb__PutRequest *r)
{
    if (!r->key.len)
        return ST_EMPTY_KEY;
    if (r->ignore_value && r->value.len)
        return ST_VALUE_PROVIDED;
    if (r->ignore_lease && r->lease)
        return ST_LEASE_PROVIDED;
    return ST_OK;
}

enum status kv_check_delete(const Etcdserverpb__DeleteRangeRequest *r)
{
    return r->key.len ? ST_OK : ST_EMPTY_KEY;
}

/* ---- transactions: fields and budgets ---- */

struct budget {
    const struct kv_limits *limits;
    size_t parts_left; /* in the whole request; etcd's limits alone allow hundreds of thousands, all checked against each other */
    size_t bytes_left; /* total size of the values that patches produce */
};

static enum status check_patch(const Etcdserverpb__RequestOp *op, struct budget *budget)
{
    const Etcdserverpb__PatchRequest *r = patch_request_of(op);
    enum status st = r ? kv_check_put(r->put) : ST_EMPTY_KEY;
    struct patch patch;
    uint64_t kept_bytes, new_bytes;

    if (budget->limits->level < LEVEL_0_2)
        return ST_KEY_NOT_FOUND; /* none yet (check_op) */
    if (st != ST_OK)
        return st;
    patch = patch_of_op(op);
    if (r->put->ignore_value || !patch_fits(&patch, r->size))
        return ST_BAD_ARGUMENT;
    kept_bytes = r->size - r->replaced;
    new_bytes = r->put->key.len + r->put->value.len; /* includes the key: the record must fit into a peer frame, like that of a put */
    if (kept_bytes > budget->bytes_left || new_bytes > budget->bytes_left - kept_bytes)
        return ST_REQUEST_TOO_LARGE;
    budget->bytes_left -= kept_bytes + new_bytes;
    return ST_OK;
}

static enum status check_op(const Etcdserverpb__RequestOp *op, unsigned ops_left, unsigned depth_left, struct budget *budget);

static enum status check_shape(const Etcdserverpb__TxnRequest *r, unsigned ops_left, unsigned depth_left, struct budget *budget)
{
    size_t parts = r->n_compare + r->n_success + r->n_failure;
    size_t widest = r->n_compare > r->n_success ? r->n_compare : r->n_success;
    enum status st = ST_OK;

    if (r->n_failure > widest)
        widest = r->n_failure;
    if (widest > ops_left || !depth_left || parts > budget->parts_left)
        return ST_TOO_MANY_OPS;
    budget->parts_left -= parts;
    for (size_t i = 0; i < r->n_compare; i++) {
        if (!r->compare[i]->key.len)
            return ST_EMPTY_KEY;
        if ((unsigned)r->compare[i]->target > ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE ||
            (unsigned)r->compare[i]->result > ETCDSERVERPB__COMPARE__COMPARE_RESULT__NOT_EQUAL)
            return ST_BAD_ARGUMENT;
    }
    /* As in etcd, nested transactions get the remaining budget. */
    for (size_t i = 0; st == ST_OK && i < r->n_success; i++)
        st = check_op(r->success[i], ops_left - (unsigned)widest, depth_left, budget);
    for (size_t i = 0; st == ST_OK && i < r->n_failure; i++)
        st = check_op(r->failure[i], ops_left - (unsigned)widest, depth_left, budget);
    return st;
}

static enum status check_op(const Etcdserverpb__RequestOp *op, unsigned ops_left, unsigned depth_left, struct budget *budget)
{
    switch (op->request_case) {
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE:
        return kv_check_range(op->request_range);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
        return kv_check_put(op->request_put);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH:
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES:
        return check_patch(op, budget);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
        return kv_check_delete(op->request_delete_range);
    case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
        return check_shape(op->request_txn, ops_left, depth_left - 1, budget);
    default:
        return ST_KEY_NOT_FOUND; /* etcd's error for an unknown operation */
    }
}

/* ---- transactions ---- */

/* Beyond its limits the first release does nothing, where it applies. */
static enum status check_as_of_old(const Etcdserverpb__TxnRequest *r, const struct kv_limits *limits)
{
    struct budget budget = {.limits = limits, .parts_left = OLD_TXN_PARTS_MAX};
    unsigned ops_max = limits->txn_ops_max < OLD_TXN_OPS_MAX ? limits->txn_ops_max : OLD_TXN_OPS_MAX;
    enum status st = check_shape(r, ops_max, OLD_TXN_DEPTH_MAX, &budget);

    return st == ST_OK ? kv_check_writes_legacy(r) : st;
}

enum status kv_check_txn(const Etcdserverpb__TxnRequest *r, const struct kv_limits *limits)
{
    struct budget budget = {.limits = limits,
                            .parts_left = limits->txn_ops_max > TXN_PARTS_MAX / 3 ? 3 * (size_t)limits->txn_ops_max : TXN_PARTS_MAX,
                            .bytes_left = kv_request_bytes_max(limits)};
    enum status st;

    if (limits->level < LEVEL_0_2)
        return check_as_of_old(r, limits);
    st = check_shape(r, limits->txn_ops_max, TXN_DEPTH_MAX, &budget);
    return st == ST_OK ? kv_check_writes(r) : st;
}

static bool branch_is_read_only(Etcdserverpb__RequestOp *const *ops, size_t count, bool *ret_serializable)
{
    bool is_read_only = true;

    for (size_t i = 0; is_read_only && i < count; i++) {
        bool is_range = ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
        bool is_txn = ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
        is_read_only = is_range || (is_txn && kv_txn_is_read_only(ops[i]->request_txn, ret_serializable));
        /* etcd has a log entry for a transaction inside, so that it is linearizable whatever it says. */
        *ret_serializable = *ret_serializable && is_range && ops[i]->request_range->serializable;
    }
    return is_read_only;
}

bool kv_txn_is_read_only(const Etcdserverpb__TxnRequest *r, bool *ret_serializable)
{
    *ret_serializable = true;
    return branch_is_read_only(r->success, r->n_success, ret_serializable) &&
           branch_is_read_only(r->failure, r->n_failure, ret_serializable);
}

static unsigned branch_operations(Etcdserverpb__RequestOp *const *ops, size_t count)
{
    unsigned sum = (unsigned)count;

    for (size_t i = 0; i < count; i++)
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            sum += kv_txn_operations(ops[i]->request_txn);
    return sum;
}

unsigned kv_txn_operations(const Etcdserverpb__TxnRequest *r)
{
    unsigned success = branch_operations(r->success, r->n_success), failure = branch_operations(r->failure, r->n_failure);

    return success > failure ? success : failure;
}

/* ---- accessed keys ---- */

static void report_span(enum key_use use, const ProtobufCBinaryData *key, const ProtobufCBinaryData *end, kv_span_fn fn, void *arg)
{
    struct mvcc_span span = mvcc_span_of(bytes_of(key), end ? bytes_of(end) : slice_of(NULL, 0));

    fn(arg, use, &span, 0);
}

static void report_put(enum key_use use, const Etcdserverpb__PutRequest *r, kv_span_fn fn, void *arg)
{
    if (r->prev_kv)
        report_span(KEYS_READ, &r->key, NULL, fn, arg);
    report_span(use == KEYS_NAMED && r->value.len ? KEYS_NAMED_WITH_OWNER : use, &r->key, NULL, fn, arg);
    if (r->lease)
        fn(arg, KEYS_OF_LEASE, NULL, r->lease);
}

/* A patch counts as a read too, because its success reveals the length of the value. */
static void report_patch(const Etcdserverpb__PatchRequest *r, kv_span_fn fn, void *arg)
{
    report_span(KEYS_READ, &r->put->key, NULL, fn, arg);
    report_put(KEYS_PUT, r->put, fn, arg);
}

void kv_put_spans(const Etcdserverpb__PutRequest *r, kv_span_fn fn, void *arg)
{
    report_put(KEYS_PUT, r, fn, arg);
}

void kv_delete_spans(const Etcdserverpb__DeleteRangeRequest *r, kv_span_fn fn, void *arg)
{
    if (r->prev_kv)
        report_span(KEYS_READ, &r->key, &r->range_end, fn, arg);
    report_span(KEYS_DELETED, &r->key, &r->range_end, fn, arg);
}

static bool tests_key_absent(const Etcdserverpb__Compare *c, struct slice key)
{
    bool expects_zero = c->target_union_case != ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION || !c->create_revision;

    return c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE && c->result == ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL &&
           expects_zero && !c->range_end.len && slice_equal(bytes_of(&c->key), key);
}

/*
 * Detects a put that claims a lease name only if the name is free. The put must be in the success branch. It needs a small value and a
 * lease, so that the name space cannot be used to store other data.
 */
static bool claims_free_name(const Etcdserverpb__TxnRequest *r, const Etcdserverpb__PutRequest *put)
{
    struct slice key = bytes_of(&put->key);
    bool is_free = false;

    if (!lease_name_is_key(key) || key.len > LEASE_NAME_BEGIN_BYTES + NAME_BYTES_MAX || put->value.len > LEASE_OWNER_BYTES_MAX ||
        !put->lease)
        return false;
    for (size_t i = 0; !is_free && i < r->n_compare; i++)
        is_free = tests_key_absent(r->compare[i], key);
    return is_free;
}

/* on_success is the enclosing transaction for its success branch, and NULL for its failure branch. */
static void branch_spans(Etcdserverpb__RequestOp *const *ops, size_t count, const Etcdserverpb__TxnRequest *on_success, kv_span_fn fn,
                         void *arg)
{
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            report_span(KEYS_READ, &op->request_range->key, &op->request_range->range_end, fn, arg);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
            report_put(on_success && claims_free_name(on_success, op->request_put) ? KEYS_NAMED : KEYS_PUT, op->request_put, fn, arg);
        else if (patch_request_of(op))
            report_patch(patch_request_of(op), fn, arg);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            kv_delete_spans(op->request_delete_range, fn, arg);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            kv_txn_spans(op->request_txn, fn, arg);
    }
}

void kv_txn_spans(const Etcdserverpb__TxnRequest *r, kv_span_fn fn, void *arg)
{
    for (size_t i = 0; i < r->n_compare; i++)
        report_span(KEYS_READ, &r->compare[i]->key, &r->compare[i]->range_end, fn, arg);
    branch_spans(r->success, r->n_success, r, fn, arg);
    branch_spans(r->failure, r->n_failure, NULL, fn, arg);
}
