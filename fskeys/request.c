/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes requests directly as protobuf bytes. The field numbers are those of proto/rpc.proto. */
#include "fskeys/request.h"

#include "proto/patches.h"
#include "proto/wire.h"

void request_range(struct buf *out, const struct range_args *a)
{
    wire_bytes(out, 1, a->key);
    wire_bytes(out, 2, a->end);
    wire_int(out, 3, a->limit);
    wire_int(out, 4, a->rev);
    if (a->newest_first || a->last_changed_first) {
        wire_uint(out, 5, ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND);
        wire_uint(out, 6, a->newest_first ? ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE : ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD);
    }
    wire_bool(out, 7, a->serializable);
    wire_bool(out, 8, a->keys_only);
    wire_bool(out, 9, a->count_only);
    wire_int(out, 10, a->min_mod_rev);
    wire_int(out, 13, a->max_create_rev);
    wire_bool(out, 1000, true);
    wire_bool(out, 1003, a->authors);
    if (a->children) {
        wire_bytes(out, 1001, slice_of_text("/"));
        wire_uint(out, 1002, a->group_offset);
    }
}

/* Compare: results EQUAL 0, LESS 2, NOT_EQUAL 3; targets VERSION 0, CREATE 1, MOD 2, VALUE 3. */
enum { COMPARE = 1, COMPARE_EQUAL = 0, COMPARE_LESS = 2, COMPARE_NOT_EQUAL = 3, COMPARE_CREATE = 1, COMPARE_MOD = 2, COMPARE_VALUE = 3 };

void txn_if_create(struct buf *out, struct slice key, struct slice end, int64_t rev)
{
    size_t opened = wire_open(out, COMPARE);

    wire_uint(out, 2, COMPARE_CREATE);
    wire_bytes(out, 3, key);
    wire_int(out, 5, rev);
    wire_bytes(out, 64, end);
    wire_close(out, opened);
}

void txn_if_there(struct buf *out, struct slice key)
{
    size_t opened = wire_open(out, COMPARE);

    wire_uint(out, 1, COMPARE_NOT_EQUAL);
    wire_uint(out, 2, COMPARE_CREATE);
    wire_bytes(out, 3, key);
    wire_int(out, 5, 0);
    wire_close(out, opened);
}

void txn_if_mod(struct buf *out, struct slice key, int64_t rev)
{
    txn_if_all_mod(out, key, slice_of(NULL, 0), rev);
}

void txn_if_all_mod(struct buf *out, struct slice key, struct slice end, int64_t rev)
{
    size_t opened = wire_open(out, COMPARE);

    wire_uint(out, 2, COMPARE_MOD);
    wire_bytes(out, 3, key);
    wire_int(out, 6, rev);
    wire_bytes(out, 64, end);
    wire_close(out, opened);
}

void txn_if_all_older(struct buf *out, struct slice key, struct slice end, int64_t rev)
{
    size_t opened = wire_open(out, COMPARE);

    wire_uint(out, 1, COMPARE_LESS);
    wire_uint(out, 2, COMPARE_MOD);
    wire_bytes(out, 3, key);
    wire_int(out, 6, rev);
    wire_bytes(out, 64, end);
    wire_close(out, opened);
}

void txn_if_lease(struct buf *out, struct slice key, int64_t lease)
{
    size_t opened = wire_open(out, COMPARE);

    wire_uint(out, 2, ETCDSERVERPB__COMPARE__COMPARE_TARGET__LEASE);
    wire_bytes(out, 3, key);
    wire_int(out, 8, lease);
    wire_close(out, opened);
}

static void if_value(struct buf *out, unsigned result, struct slice key, struct slice end, struct slice value)
{
    size_t opened = wire_open(out, COMPARE);

    wire_uint(out, 1, result);
    wire_uint(out, 2, COMPARE_VALUE);
    wire_bytes(out, 3, key);
    wire_message(out, 7, value.len); /* present even when empty */
    buf_append_slice(out, value);
    wire_bytes(out, 64, end);
    wire_close(out, opened);
}

void txn_if_value(struct buf *out, struct slice key, struct slice value)
{
    if_value(out, COMPARE_EQUAL, key, slice_of(NULL, 0), value);
}

void txn_if_other_value(struct buf *out, struct slice key, struct slice value)
{
    if_value(out, COMPARE_NOT_EQUAL, key, slice_of(NULL, 0), value);
}

void txn_if_all_values_above(struct buf *out, struct slice key, struct slice end, struct slice value)
{
    if_value(out, ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER, key, end, value);
}

/* RequestOp: range 1, put 2, delete 3, txn 4, patch 1000, pieces 1002. */
static void append_put(struct buf *out, uint32_t field, struct slice key, struct slice value, int64_t lease)
{
    size_t put = wire_open(out, field);

    wire_bytes(out, 1, key);
    wire_bytes(out, 2, value);
    if (lease == LEASE_KEPT)
        wire_bool(out, 6, true);
    else
        wire_int(out, 3, lease);
    wire_close(out, put);
}

void txn_put(struct buf *out, enum txn_branch b, struct slice key, struct slice value, int64_t lease)
{
    size_t op = wire_open(out, b);

    append_put(out, 2, key, value, lease);
    wire_close(out, op);
}

static void append_patch(struct buf *out, uint32_t field, struct slice key, const struct patch *patch, uint64_t size, int64_t lease)
{
    size_t opened = wire_open(out, field);

    append_put(out, 1, key, patch->bytes, lease);
    wire_uint(out, 2, patch->offset);
    wire_uint(out, 3, patch->replaced);
    wire_uint(out, 4, size);
    wire_close(out, opened);
}

void txn_patch(struct buf *out, struct slice key, const struct patch *patch, uint64_t size, int64_t lease)
{
    size_t op = wire_open(out, TXN_THEN);

    if (patch->overwrites.len) {
        size_t pieces = wire_open(out, 1002);
        append_patch(out, 1, key, patch, size, lease);
        wire_bytes(out, 2, patch->overwrites);
        wire_close(out, pieces);
    } else {
        append_patch(out, 1000, key, patch, size, lease);
    }
    wire_close(out, op);
}

void txn_attach(struct buf *out, struct slice key, int64_t lease)
{
    size_t op = wire_open(out, TXN_THEN), put = wire_open(out, 2);

    wire_bytes(out, 1, key);
    wire_int(out, 3, lease);
    wire_bool(out, 5, true);
    wire_close(out, put);
    wire_close(out, op);
}

void txn_delete(struct buf *out, enum txn_branch b, struct slice key, struct slice end)
{
    size_t op = wire_open(out, b), del = wire_open(out, 3);

    wire_bytes(out, 1, key);
    wire_bytes(out, 2, end);
    wire_close(out, del);
    wire_close(out, op);
}

void txn_nest(struct buf *out, enum txn_branch b, struct slice txn)
{
    size_t op = wire_open(out, b);

    wire_bytes(out, 4, txn);
    wire_close(out, op);
}

void txn_range(struct buf *out, enum txn_branch b, const struct range_args *a)
{
    size_t op = wire_open(out, b), range = wire_open(out, 1);

    request_range(out, a);
    wire_close(out, range);
    wire_close(out, op);
}

void request_move_tree(struct buf *request, struct slice from, struct slice to, bool exchange)
{
    struct buf txn = *request;

    *request = (struct buf){0};
    wire_bytes(request, 1, from);
    wire_bytes(request, 2, to);
    wire_bool(request, 3, exchange);
    wire_bytes(request, 4, buf_slice(&txn));
    buf_fini(&txn);
}

const Etcdserverpb__RangeResponse *txn_answer(const Etcdserverpb__TxnResponse *r, size_t n)
{
    const Etcdserverpb__ResponseOp *o = n < r->n_responses ? r->responses[n] : NULL;

    return o && o->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE ? o->response_range : NULL;
}

const Mvccpb__KeyValue *txn_kv(const Etcdserverpb__TxnResponse *r, size_t n)
{
    const Etcdserverpb__RangeResponse *range = txn_answer(r, n);

    return range && range->n_kvs ? range->kvs[0] : NULL;
}

void request_watch(struct buf *out, struct slice key, struct slice end, int64_t rev, unsigned flags)
{
    bool of_tree = flags & WATCH_OF_TREE;
    size_t opened = wire_open(out, 1);

    wire_bytes(out, 1, key);
    wire_bytes(out, 2, end);
    wire_int(out, 3, rev);
    wire_bool(out, 8, true); /* fragment, so that a revision may have any size */
    wire_bool(out, 1000, true);
    wire_bool(out, 1003, flags & WATCH_AUTHORS);
    wire_bool(out, 1004, of_tree);
    wire_bool(out, 1005, of_tree);
    wire_bool(out, 1006, of_tree);
    wire_bool(out, 1007, flags & WATCH_KEYS_ONLY);
    wire_bool(out, 1008, of_tree);
    wire_bool(out, 1009, !(flags & WATCH_LARGE_VALUES));
    wire_close(out, opened);
}

void request_watch_progress(struct buf *out)
{
    wire_message(out, 3, 0);
}

static struct slice slice_of_bytes(ProtobufCBinaryData b)
{
    return slice_of(b.data, b.len);
}

/* Returns whether the operation writes or deletes the key. *ret_removes is true for a delete. */
static bool changes_key(const Etcdserverpb__RequestOp *o, struct slice key, bool *ret_removes)
{
    struct slice from, end;

    *ret_removes = o->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    if (o->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        return slice_equal(slice_of_bytes(o->request_put->key), key);
    if (patch_request_of(o))
        return slice_equal(slice_of_bytes(patch_request_of(o)->put->key), key);
    if (!*ret_removes)
        return false;
    from = slice_of_bytes(o->request_delete_range->key);
    end = slice_of_bytes(o->request_delete_range->range_end);
    return end.len ? slice_compare(from, key) <= 0 && slice_compare(key, end) < 0 : slice_equal(from, key);
}

bool txn_happens_once(const Etcdserverpb__TxnRequest *txn)
{
    for (size_t i = 0; i < txn->n_compare; i++) {
        const Etcdserverpb__Compare *c = txn->compare[i];
        bool mod = c->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION && c->mod_revision > 0;
        bool create = c->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION && c->create_revision > 0;
        if (c->result != ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL || c->range_end.len || (!mod && !create))
            continue;
        for (size_t n = 0; n < txn->n_success; n++) {
            bool removes;
            if (changes_key(txn->success[n], slice_of_bytes(c->key), &removes) && (mod || removes))
                return true;
        }
    }
    return false;
}
