/* SPDX-License-Identifier: Apache-2.0 */
/* Duplicate key detection. etcd: api/v3rpc/key.go */
#include "raftd/state/kv/kv_writes.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/keyed_hash.h"
#include "common/mem.h"
#include "proto/patches.h"

#define FEW_PUTS 16u /* up to this many puts are searched linearly */

/* Returns the key of a put or patch, or NULL for other operations. */
static const ProtobufCBinaryData *put_key(const Etcdserverpb__RequestOp *op)
{
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        return &op->request_put->key;
    return patch_request_of(op) ? &patch_request_of(op)->put->key : NULL;
}

/* The writes of one branch. */
struct write_set {
    struct slice *puts;
    size_t put_count, put_cap;
    size_t ascending; /* length of the sorted prefix of puts; while all are sorted, a greater key needs no lookup */
    uint32_t *slots;  /* hash table of indexes into puts, plus 1; used above FEW_PUTS */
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
        w->secret = (struct hash_secret){{(uintptr_t)w, (uintptr_t)w->slots}}; /* clients cannot guess addresses */
        w->hashed = 0;
    }
    for (; w->hashed < w->put_count; w->hashed++)
        *slot_of(w, w->puts[w->hashed]) = (uint32_t)w->hashed + 1;
}

/* Bulk loads usually send their keys in ascending order. */
static bool extends_sorted_run(const struct write_set *w, struct slice key)
{
    return w->ascending == w->put_count && (!w->put_count || slice_compare(w->puts[w->put_count - 1], key) < 0);
}

/* Looks up a key. *ret_slot is its hash slot, or NULL while there is no hash table. */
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

/* ---- etcd's rules ---- */

/* other holds the writes of the opposite branch of the same transaction, which cannot conflict with this one. It may be NULL. */
static enum status add_put(struct write_set *w, struct slice key, struct write_set *other)
{
    uint32_t *slot = NULL;
    bool ascends = extends_sorted_run(w, key), exists = !ascends && find_put(w, key, &slot);

    if (has_delete(w, key))
        return ST_DUPLICATE_KEY;
    if (exists && !(other && has_put(other, key)))
        return ST_DUPLICATE_KEY;
    if (exists)
        return ST_OK;
    append_put(w, key);
    w->ascending += ascends;
    if (slot)
        *slot = (uint32_t)++w->hashed;
    return ST_OK;
}

static enum status collect(Etcdserverpb__RequestOp *const *ops, size_t count, struct write_set *w);

/* Adds a nested transaction. Its puts are checked against earlier writes; its deletes are not. */
static enum status collect_nested(const Etcdserverpb__TxnRequest *txn, struct write_set *w)
{
    CLEANUP(write_set_fini) struct write_set success = {0}, failure = {0};

    RETURN_IF_ERROR(collect(txn->success, txn->n_success, &success));
    RETURN_IF_ERROR(collect(txn->failure, txn->n_failure, &failure));
    for (size_t i = 0; i < success.put_count; i++)
        RETURN_IF_ERROR(add_put(w, success.puts[i], NULL));
    for (size_t i = 0; i < failure.put_count; i++)
        RETURN_IF_ERROR(add_put(w, failure.puts[i], &success));
    for (size_t i = 0; i < success.delete_count; i++)
        append_delete(w, success.deletes[i]);
    for (size_t i = 0; i < failure.delete_count; i++)
        append_delete(w, failure.deletes[i]);
    return ST_OK;
}

/* Uses etcd's order regardless of the request's: deletes, nested transactions, puts. An open-ended delete conflicts with nothing. */
static enum status collect(Etcdserverpb__RequestOp *const *ops, size_t count, struct write_set *w)
{
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__DeleteRangeRequest *r = ops[i]->request_delete_range;
        struct mvcc_span span;
        if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            continue;
        span = mvcc_span_of(bytes_of(&r->key), bytes_of(&r->range_end));
        if (!span.open)
            append_delete(w, span);
    }
    for (size_t i = 0; i < count; i++)
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            RETURN_IF_ERROR(collect_nested(ops[i]->request_txn, w));
    for (size_t i = 0; i < count; i++)
        if (put_key(ops[i]))
            RETURN_IF_ERROR(add_put(w, bytes_of(put_key(ops[i])), NULL));
    return ST_OK;
}

enum status kv_check_writes(const Etcdserverpb__TxnRequest *r)
{
    CLEANUP(write_set_fini) struct write_set success = {0}, failure = {0};

    RETURN_IF_ERROR(collect(r->success, r->n_success, &success));
    return collect(r->failure, r->n_failure, &failure);
}

/* ---- patches ---- */

static enum status follow_path(const Etcdserverpb__TxnRequest *r, struct kv_path *path, struct write_set *w)
{
    bool succeeds = kv_path_next(path);
    Etcdserverpb__RequestOp *const *ops = succeeds ? r->success : r->failure;

    for (size_t i = 0; i < (succeeds ? r->n_success : r->n_failure); i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            RETURN_IF_ERROR(follow_path(op->request_txn, path, w));
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            append_delete(w, mvcc_span_of(bytes_of(&op->request_delete_range->key), bytes_of(&op->request_delete_range->range_end)));
        else if (patch_request_of(op) && has_delete(w, bytes_of(put_key(op))))
            return ST_DUPLICATE_KEY;
    }
    return ST_OK;
}

enum status kv_check_patches(const Etcdserverpb__TxnRequest *r, const struct kv_path *path, const struct mvcc_span *replaced, size_t count)
{
    struct write_set w = {0};
    struct kv_path copy;
    enum status st;

    if (!path->has_patch)
        return ST_OK;
    copy = *path;
    for (size_t i = 0; i < count; i++)
        append_delete(&w, replaced[i]);
    st = follow_path(r, &copy, &w);
    write_set_fini(&w);
    return st;
}

/* ---- the stricter rules of release 0.1.0, in request order ---- */

static enum status legacy_add_op(struct write_set *w, const Etcdserverpb__RequestOp *op)
{
    struct mvcc_span span;

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        return add_put(w, bytes_of(&op->request_put->key), NULL);
    /* Deletes may overlap each other. A put must not fall into a delete, in either order, even an open-ended one. */
    span = mvcc_span_of(bytes_of(&op->request_delete_range->key), bytes_of(&op->request_delete_range->range_end));
    for (size_t i = 0; i < w->put_count; i++)
        if (mvcc_span_contains(&span, w->puts[i]))
            return ST_DUPLICATE_KEY;
    append_delete(w, span);
    return ST_OK;
}

static enum status legacy_collect_branch(Etcdserverpb__RequestOp *const *ops, size_t count, struct write_set *w);

/* Merges the two branches of a nested transaction. They may write the same key, because only one of them runs. */
static void legacy_merge(struct write_set *into, const struct write_set *from, size_t puts_before, size_t deletes_before)
{
    for (size_t i = puts_before; i < from->put_count; i++)
        if (!has_put(into, from->puts[i]))
            append_put(into, from->puts[i]);
    for (size_t i = deletes_before; i < from->delete_count; i++)
        append_delete(into, from->deletes[i]);
}

static enum status legacy_collect_txn(const Etcdserverpb__TxnRequest *txn, struct write_set *w)
{
    CLEANUP(write_set_fini) struct write_set other = {0};
    size_t puts = w->put_count, deletes = w->delete_count;

    /* Check each branch against the earlier writes, then count both as written. */
    other.puts = mem_copy(w->puts ? (void *)w->puts : (void *)&other, puts * sizeof *w->puts);
    other.put_count = other.put_cap = puts;
    other.deletes = mem_copy(w->deletes ? (void *)w->deletes : (void *)&other, deletes * sizeof *w->deletes);
    other.delete_count = other.delete_cap = deletes;
    RETURN_IF_ERROR(legacy_collect_branch(txn->success, txn->n_success, w));
    RETURN_IF_ERROR(legacy_collect_branch(txn->failure, txn->n_failure, &other));
    legacy_merge(w, &other, puts, deletes);
    return ST_OK;
}

static enum status legacy_collect_branch(Etcdserverpb__RequestOp *const *ops, size_t count, struct write_set *w)
{
    for (size_t i = 0; i < count; i++) {
        if (ops[i]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            RETURN_IF_ERROR(legacy_collect_txn(ops[i]->request_txn, w));
        else if (ops[i]->request_case != ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            RETURN_IF_ERROR(legacy_add_op(w, ops[i]));
    }
    return ST_OK;
}

enum status kv_check_writes_legacy(const Etcdserverpb__TxnRequest *r)
{
    CLEANUP(write_set_fini) struct write_set success = {0}, failure = {0};

    RETURN_IF_ERROR(legacy_collect_branch(r->success, r->n_success, &success));
    return legacy_collect_branch(r->failure, r->n_failure, &failure);
}
