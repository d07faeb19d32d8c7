/* SPDX-License-Identifier: Apache-2.0 */
/* No key twice. etcd: api/v3rpc/key.go */
#include "raftd/node/commands/kv_writes.h"

#include <stdlib.h>

#include "common/keyed_hash.h"
#include "common/mem.h"
#include "proto/patches.h"

#define FEW_PUTS 16u /* are compared one by one */

/* The key that it puts, whole or in part; NULL: none. */
static const ProtobufCBinaryData *key_put(const Etcdserverpb__RequestOp *op)
{
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        return &op->request_put->key;
    return patch_request_of(op) ? &patch_request_of(op)->put->key : NULL;
}

/* What one way through the branches writes. */
struct write_set {
    struct slice *puts;
    size_t put_count, put_cap;
    size_t ascending; /* so many of the first puts are in order; while all are, a key behind the last is new */
    uint32_t *slots;  /* of many puts, by their hashes: their positions, from 1 on */
    size_t slot_count, hashed;
    struct hash_secret secret;
    struct mvcc_span *deletes;
    size_t delete_count, delete_cap;
};

static void write_set_fini(struct write_set *w)
{
    free(w->puts);
    free(w->slots);
    free(w->deletes);
}

static uint32_t *slot_of(const struct write_set *w, struct slice key)
{
    size_t i = keyed_hash(&w->secret, key) & (w->slot_count - 1);

    while (w->slots[i] && !slice_equal(w->puts[w->slots[i] - 1], key))
        i = (i + 1) & (w->slot_count - 1);
    return &w->slots[i];
}

static void hash_puts(struct write_set *w)
{
    if (w->slot_count < 2 * w->put_count) {
        for (w->slot_count = 4 * FEW_PUTS; w->slot_count < 4 * w->put_count;)
            w->slot_count *= 2;
        free(w->slots);
        w->slots = mem_zero(w->slot_count * sizeof *w->slots);
        w->secret = (struct hash_secret){{(uintptr_t)w, (uintptr_t)w->slots}}; /* nobody outside knows where they are */
        w->hashed = 0;
    }
    for (; w->hashed < w->put_count; w->hashed++)
        *slot_of(w, w->puts[w->hashed]) = (uint32_t)w->hashed + 1;
}

/* Who loads many keys mostly has them in order. */
static bool is_behind_all(const struct write_set *w, struct slice key)
{
    return w->ascending == w->put_count && (!w->put_count || slice_compare(w->puts[w->put_count - 1], key) < 0);
}

/* *ret_slot: where its position belongs if it comes now; NULL: with few there are no slots. */
static bool find_put(struct write_set *w, struct slice key, uint32_t **ret_slot)
{
    *ret_slot = NULL;
    if (w->put_count > FEW_PUTS) {
        hash_puts(w);
        *ret_slot = slot_of(w, key);
        return **ret_slot;
    }
    for (size_t i = 0; i < w->put_count; i++)
        if (slice_equal(w->puts[i], key))
            return true;
    return false;
}

static bool has_put(struct write_set *w, struct slice key)
{
    uint32_t *slot;

    return find_put(w, key, &slot);
}

static bool has_delete(const struct write_set *w, struct slice key)
{
    for (size_t i = 0; i < w->delete_count; i++)
        if (mvcc_span_contains(&w->deletes[i], key))
            return true;
    return false;
}

static void append_put(struct write_set *w, struct slice key)
{
    w->puts = mem_grow(w->puts, &w->put_cap, w->put_count + 1, sizeof *w->puts);
    w->puts[w->put_count++] = key;
}

static void append_delete(struct write_set *w, struct mvcc_span span)
{
    w->deletes = mem_grow(w->deletes, &w->delete_cap, w->delete_count + 1, sizeof *w->deletes);
    w->deletes[w->delete_count++] = span;
}

/* ---- as etcd has it ---- */

/* other: what stands in the other branch of the same transaction, which will not be done beside this. */
static enum status add_put(struct write_set *w, struct slice key, struct write_set *other)
{
    uint32_t *slot = NULL;
    bool ascends = is_behind_all(w, key), is_there = !ascends && find_put(w, key, &slot);

    if (has_delete(w, key) || (is_there && !(other && has_put(other, key))))
        return ST_DUPLICATE_KEY;
    if (is_there)
        return ST_OK;
    append_put(w, key);
    w->ascending += ascends;
    if (slot)
        *slot = (uint32_t)++w->hashed;
    return ST_OK;
}

static enum status collect(Etcdserverpb__RequestOp *const *ops, size_t count, struct write_set *w);

/* A transaction behind others: its puts against what they do, its deletes against nothing that was before. */
static enum status collect_inner(const Etcdserverpb__TxnRequest *txn, struct write_set *w)
{
    struct write_set success = {0}, failure = {0};
    enum status st = collect(txn->success, txn->n_success, &success);

    if (st == ST_OK)
        st = collect(txn->failure, txn->n_failure, &failure);
    for (size_t i = 0; st == ST_OK && i < success.put_count; i++)
        st = add_put(w, success.puts[i], NULL);
    for (size_t i = 0; st == ST_OK && i < failure.put_count; i++)
        st = add_put(w, failure.puts[i], &success);
    for (size_t i = 0; st == ST_OK && i < success.delete_count; i++)
        append_delete(w, success.deletes[i]);
    for (size_t i = 0; st == ST_OK && i < failure.delete_count; i++)
        append_delete(w, failure.deletes[i]);
    write_set_fini(&success);
    write_set_fini(&failure);
    return st;
}

/* The order is etcd's, whatever theirs is: deletes, transactions, puts. A delete without an end is in nobody's way. */
static enum status collect(Etcdserverpb__RequestOp *const *ops, size_t count, struct write_set *w)
{
    enum status st = ST_OK;

    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__DeleteRangeRequest *r = ops[i]->request_delete_range;
        struct mvcc_span span;
        if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            continue;
        span = mvcc_span_of(bytes_of(&r->key), bytes_of(&r->range_end));
        if (!span.open)
            append_delete(w, span);
    }
    for (size_t i = 0; st == ST_OK && i < count; i++)
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            st = collect_inner(ops[i]->request_txn, w);
    for (size_t i = 0; st == ST_OK && i < count; i++)
        if (key_put(ops[i]))
            st = add_put(w, bytes_of(key_put(ops[i])), NULL);
    return st;
}

enum status kv_check_writes(const Etcdserverpb__TxnRequest *r)
{
    struct write_set success = {0}, failure = {0};
    enum status st = collect(r->success, r->n_success, &success);

    if (st == ST_OK)
        st = collect(r->failure, r->n_failure, &failure);
    write_set_fini(&success);
    write_set_fini(&failure);
    return st;
}

/* ---- as the first release has it: in their order, and stricter ---- */

static enum status add_op(struct write_set *w, const Etcdserverpb__RequestOp *op)
{
    struct mvcc_span span;

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        return add_put(w, bytes_of(&op->request_put->key), NULL);
    /* Deletes may overlap each other; a put inside one may not be, whatever comes first, also where the end is open. */
    span = mvcc_span_of(bytes_of(&op->request_delete_range->key), bytes_of(&op->request_delete_range->range_end));
    for (size_t i = 0; i < w->put_count; i++)
        if (mvcc_span_contains(&span, w->puts[i]))
            return ST_DUPLICATE_KEY;
    append_delete(w, span);
    return ST_OK;
}

static enum status collect_branch(Etcdserverpb__RequestOp *const *ops, size_t count, struct write_set *w);

/* The then and the else of one nested transaction may write the same key: only one of them will. */
static void merge(struct write_set *into, const struct write_set *from, size_t puts_before, size_t deletes_before)
{
    for (size_t i = puts_before; i < from->put_count; i++)
        if (!has_put(into, from->puts[i]))
            append_put(into, from->puts[i]);
    for (size_t i = deletes_before; i < from->delete_count; i++)
        append_delete(into, from->deletes[i]);
}

static enum status collect_txn(const Etcdserverpb__TxnRequest *txn, struct write_set *w)
{
    struct write_set other = {0};
    size_t puts = w->put_count, deletes = w->delete_count;
    enum status st;

    /* Each branch against what was before; then both count as written. */
    other.puts = mem_copy(w->puts ? (void *)w->puts : (void *)&other, puts * sizeof *w->puts);
    other.put_count = other.put_cap = puts;
    other.deletes = mem_copy(w->deletes ? (void *)w->deletes : (void *)&other, deletes * sizeof *w->deletes);
    other.delete_count = other.delete_cap = deletes;
    st = collect_branch(txn->success, txn->n_success, w);
    if (st == ST_OK)
        st = collect_branch(txn->failure, txn->n_failure, &other);
    if (st == ST_OK)
        merge(w, &other, puts, deletes);
    write_set_fini(&other);
    return st;
}

static enum status collect_branch(Etcdserverpb__RequestOp *const *ops, size_t count, struct write_set *w)
{
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < count; i++) {
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            st = collect_txn(ops[i]->request_txn, w);
        else if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            st = add_op(w, ops[i]);
    }
    return st;
}

enum status kv_check_writes_legacy(const Etcdserverpb__TxnRequest *r)
{
    struct write_set success = {0}, failure = {0};
    enum status st = collect_branch(r->success, r->n_success, &success);

    if (st == ST_OK)
        st = collect_branch(r->failure, r->n_failure, &failure);
    write_set_fini(&success);
    write_set_fini(&failure);
    return st;
}
