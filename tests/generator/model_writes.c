/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for each written key, and etcd's puts, deletes and transactions. */
#include "common/codec.h"
#include "tests/generator/model_rules.h"

#define LEASE_NAME_VALUE_BYTES 320u
#define PENDING_KEY_COPIES 5u
#define ATTRIBUTES_GROWTH_BYTES 40u /* at most, when a move replaces two commit times with numbers */

/* ---- each key ---- */

void store_key(struct trial *t, struct slice key, const struct record *r)
{
    const struct record *old = records_find(t->after->keys, key);
    struct record stored;

    if (r || old)
        t->after->revision = t->before->revision + 1;
    if (!r && old && old->create_rev > t->before->revision)
        t->after->transient_rev = t->after->revision;
    if (!r) {
        t->after->keys = records_without(t->after->keys, key, t->arena);
        return;
    }
    stored = *r;
    stored.user = t->command->user;
    stored.mod_rev = t->after->revision;
    stored.create_rev = old ? old->create_rev : stored.mod_rev;
    stored.version = old ? old->version + 1 : 1;
    t->after->keys = records_with(t->after->keys, &stored, t->arena);
}

static void check_size(struct trial *t, const struct record *r)
{
    size_t bytes = r->key.len + r->value.len, max = t->model->record_bytes_max;

    if (bytes > max && r->match == MATCH_BYTES)
        must_reject(t, "a record is too large");
    if (bytes + ATTRIBUTES_GROWTH_BYTES > max && r->match != MATCH_BYTES) {
        may_reject(t, ST_RECORD_TOO_LARGE);
        may_reject(t, ST_MOVE_TOO_LARGE);
    }
}

static void check_reserved(struct trial *t, const struct record *r, bool is_whole)
{
    struct parsed_key k = parse_key(r->key, t->arena);
    bool needs_lease = k.kind == KEY_LEASE_NAME || k.kind == KEY_LOCK || k.kind == KEY_CHUNK;
    bool forbids_lease = k.kind == KEY_PENDING || k.kind == KEY_CERTIFICATE;

    if (!k.is_valid)
        must_reject(t, "a key is malformed");
    else if (!is_whole && !is_tree_key(&k))
        must_reject(t, "a reserved key is not written whole");
    else if (r->lease ? forbids_lease : needs_lease)
        must_reject(t, "a reserved key breaks the rule for its lease");
    else if (k.kind == KEY_LEASE_NAME && r->value.len > LEASE_NAME_VALUE_BYTES)
        must_reject(t, "the value of a lease name is too large");
    else if (k.kind == KEY_PENDING && PENDING_KEY_COPIES * r->key.len + r->value.len > t->model->record_bytes_max)
        must_reject(t, "the command that runs a rollback would be too large");
    else if (k.kind == KEY_PENDING)
        check_stored_rollback(t, k.subject, r->value);
}

void write_key(struct trial *t, struct record r, bool is_whole)
{
    check_size(t, &r);
    check_reserved(t, &r, is_whole);
    require_right(t, right_to_change(t, r.key, &r), "the user may not write a key");
    if (t->command->rollback_rev)
        check_rollback_change(t, r.key, &r, is_whole);
    store_key(t, r.key, &r);
}

/* Deleting a key that does not exist changes nothing, so it may pass without the right. */
void delete_key(struct trial *t, struct slice key, bool is_whole)
{
    const char *forbidden = t->verdict->forbidden;

    require_right(t, right_to_change(t, key, NULL), "the user may not delete a key");
    if (t->command->rollback_rev)
        check_rollback_change(t, key, NULL, is_whole);
    if (!records_find(t->after->keys, key) && t->verdict->forbidden != forbidden) {
        t->verdict->forbidden = forbidden;
        may_reject(t, ST_NOT_A_RESTORE);
        may_reject(t, ST_RESERVED_KEY);
    }
    store_key(t, key, NULL);
}

/* ---- puts and deletes ---- */

static struct interval keys_of(const struct trial *t, ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    return interval_of(slice_of_field(key), slice_of_field(range_end), t->arena);
}

static void check_keys(struct trial *t, enum right right, ProtobufCBinaryData key, ProtobufCBinaryData range_end)
{
    if (!key.len)
        must_reject(t, "a key is empty");
    expect_right(t, right_to_interval(t, right, keys_of(t, key, range_end)));
}

static void check_put(struct trial *t, const Etcdserverpb__PutRequest *r)
{
    check_keys(t, WRITES, r->key, (ProtobufCBinaryData){0});
    if (r->prev_kv)
        check_keys(t, READS, r->key, (ProtobufCBinaryData){0});
    expect_right(t, right_to_lease(t, r->lease));
    if ((r->ignore_value && r->value.len) || (r->ignore_lease && r->lease))
        must_reject(t, "a put both gives and ignores a value or lease");
}

/* Returns the record that a partial write builds on. An earlier delete of the same transaction leaves an empty one. */
static struct record base_of(struct trial *t, struct slice key)
{
    const struct record *now = records_find(t->after->keys, key), *old = records_find(t->before->keys, key);

    if (!now && !old)
        must_reject(t, "a partial write has no key to build on");
    if (old && old->key.len + old->value.len > t->model->record_bytes_max) /* from an older cluster version */
        may_reject(t, ST_RECORD_TOO_LARGE);
    if (!now || !old)
        may_reject(t, ST_KEY_NOT_FOUND);
    return now ? *now : (struct record){0};
}

/* `patched` is the value after a patch, or NULL. */
static void run_put(struct trial *t, const Etcdserverpb__PutRequest *put, const struct record *patched)
{
    struct record r = {.key = slice_of_field(put->key), .value = slice_of_field(put->value), .lease = put->lease};
    struct record base = put->ignore_value || put->ignore_lease ? base_of(t, r.key) : r;

    if (patched || put->ignore_value) {
        r.value = (patched ? patched : &base)->value;
        r.match = (patched ? patched : &base)->match;
    }
    if (put->ignore_lease)
        r.lease = base.lease;
    if (put->lease && !find_lease(t->before, put->lease))
        must_reject(t, "the lease does not exist");
    if (put->prev_kv)
        require_right(t, right_to_read(t, r.key), "the user may not read the previous value");
    require_right(t, right_to_lease(t, put->lease), "the user may not attach a key to the lease");
    write_key(t, r, !patched && !put->ignore_value && !put->ignore_lease);
}

void evaluate_put(struct trial *t, const Etcdserverpb__PutRequest *r)
{
    check_put(t, r);
    run_put(t, r, NULL);
}

static void check_delete(struct trial *t, const Etcdserverpb__DeleteRangeRequest *r)
{
    check_keys(t, WRITES, r->key, r->range_end);
    if (r->prev_kv)
        check_keys(t, READS, r->key, r->range_end);
}

/* A range skips the certificate records. If it lies within them, it skips only the denied keys. */
static void run_delete(struct trial *t, const Etcdserverpb__DeleteRangeRequest *r)
{
    struct interval keys = keys_of(t, r->key, r->range_end);
    bool is_within = slice_has_prefix(keys.from, BYTES("\0cert:")) && !keys.is_endless && slice_compare(keys.to, BYTES("\0cert;")) <= 0;
    struct slice skipped = is_within ? BYTES("\0cert:denied/") : BYTES("\0cert:");
    struct records all = t->after->keys;

    if (keys.is_single) {
        delete_key(t, keys.from, true);
        return;
    }
    if (t->command->rollback_rev && t->before->has_auth)
        may_reject(t, ST_NOT_A_RESTORE);
    FOR_EACH_RECORD (old, all)
        if (interval_has(keys, old->key) && !slice_has_prefix(old->key, skipped))
            delete_key(t, old->key, false);
}

void evaluate_delete(struct trial *t, const Etcdserverpb__DeleteRangeRequest *r)
{
    check_delete(t, r);
    run_delete(t, r);
}

/* ---- patches ---- */

static const Etcdserverpb__PatchRequest *patch_in(const Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__PatchRequest *r = NULL;

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH)
        r = op->request_patch;
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES)
        r = op->request_pieces->last;
    return r && r->put ? r : NULL;
}

const Etcdserverpb__PutRequest *partial_put_in(const Etcdserverpb__RequestOp *op)
{
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT)
        return op->request_put->ignore_value || op->request_put->ignore_lease ? op->request_put : NULL;
    return patch_in(op) ? patch_in(op)->put : NULL;
}

/* Copies the pieces before the last one into `value`, unless that is NULL. Returns false if they are malformed. */
static bool overwrite(const Etcdserverpb__RequestOp *op, uint8_t *value)
{
    bool has_pieces = op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES;
    struct slice rest = has_pieces ? slice_of_field(op->request_pieces->overwrites) : BYTES("");
    uint64_t end = 0;

    while (rest.len >= 8) {
        uint64_t offset = get_le32(rest.data), len = get_le32(rest.data + 4);

        if (offset < end || offset + len > patch_in(op)->offset || len > rest.len - 8)
            return false;
        if (value)
            memcpy(value + offset, rest.data + 8, len);
        end = offset + len;
        rest = slice_behind(rest, 8 + len);
    }
    return !rest.len;
}

static void check_patch(struct trial *t, const Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__PatchRequest *r = patch_in(op);

    check_put(t, r->put);
    check_keys(t, READS, r->put->key, (ProtobufCBinaryData){0});
    if (r->put->ignore_value || r->offset > r->size || r->replaced > r->size - r->offset || !overwrite(op, NULL))
        must_reject(t, "a patch is malformed");
    t->verdict->patched_bytes += (r->size < UINT32_MAX ? r->size : UINT32_MAX) + r->put->key.len + r->put->value.len;
}

static void run_patch(struct trial *t, const Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__PatchRequest *r = patch_in(op);
    struct record base = base_of(t, slice_of_field(r->put->key));
    const struct record *old = records_find(t->before->keys, slice_of_field(r->put->key));
    size_t size = base.key.len || !old ? base.value.len : old->value.len;
    uint8_t *value;

    if (base.match != MATCH_BYTES || (old && old->value.len != r->size))
        may_reject(t, ST_STALE);
    if ((base.match == MATCH_BYTES || r->size > t->model->record_bytes_max) && size != r->size)
        must_reject(t, "a patch expects a value of another size");
    if (t->verdict->forbidden)
        return;
    value = memset(arena_alloc(t->arena, r->size + base.value.len + 1), 0, r->size);
    if (base.value.len)
        memcpy(value, base.value.data, base.value.len);
    overwrite(op, value);
    base.value = bytes_join(t->arena, slice_of(value, r->offset), slice_of_field(r->put->value));
    base.value = bytes_join(t->arena, base.value, slice_behind(slice_of(value, r->size), r->offset + r->replaced));
    base.match = base.match == MATCH_BYTES ? MATCH_BYTES : MATCH_NOTHING;
    run_put(t, r->put, &base);
}

/* ---- compares: all of them, also the nested ones, see the keys from before the command ---- */

static int compare_numbers(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

static bool holds_for(const Etcdserverpb__Compare *c, const struct record *r)
{
    /* A target without its own operand is compared with zero. */
    bool has_operand = (unsigned)c->target_union_case == ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION + (unsigned)c->target;
    const int64_t numbers[] = {r->version, r->create_rev, r->mod_rev, 0, r->lease};
    int order = c->target == ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE
                    ? slice_compare(r->value, has_operand ? slice_of_field(c->value) : BYTES(""))
                    : compare_numbers(numbers[c->target], has_operand ? c->version : 0);
    const bool results[] = {order == 0, order > 0, order < 0, order != 0};

    return results[c->result];
}

static bool compare_holds(const struct trial *t, const Etcdserverpb__Compare *c)
{
    struct interval keys = keys_of(t, c->key, c->range_end);
    bool has_key = false;

    FOR_EACH_RECORD (r, t->before->keys) {
        if (interval_has(keys, r->key) && !holds_for(c, r))
            return false;
        has_key |= interval_has(keys, r->key);
    }
    return has_key || (c->target != ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE && holds_for(c, &(struct record){0}));
}

static bool compares_hold(const struct trial *t, const Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_compare; i++)
        if (!compare_holds(t, r->compare[i]))
            return false;
    return true;
}

/* ---- transactions ---- */

/* The writes of all branches. */
struct write_list {
    struct listed_write {
        struct interval keys;
        bool is_put;
        struct listed_write *next;
    } * first;
};

/* etcd rejects many transactions that name a key twice, but not all of them. run_op forbids the second put that really runs. */
static void list_write(struct trial *t, struct write_list *list, struct interval keys, bool is_put)
{
    struct listed_write *w = arena_alloc(t->arena, sizeof *w);

    for (const struct listed_write *other = list->first; other; other = other->next)
        if ((is_put && interval_has(other->keys, keys.from)) || (other->is_put && interval_has(keys, other->keys.from)))
            may_reject(t, ST_DUPLICATE_KEY);
    *w = (struct listed_write){keys, is_put, list->first};
    list->first = w;
}

static void check_branches(struct trial *t, const Etcdserverpb__TxnRequest *r, struct write_list *list);

static void check_op(struct trial *t, const Etcdserverpb__RequestOp *op, struct write_list *list)
{
    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
        const Etcdserverpb__RangeRequest *r = op->request_range;

        check_keys(t, READS, r->key, r->range_end);
        if ((unsigned)r->sort_order > 2 || (unsigned)r->sort_target > 4 || r->delimiter.len > 1)
            must_reject(t, "a range has an invalid option");
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
        check_put(t, op->request_put);
        list_write(t, list, keys_of(t, op->request_put->key, (ProtobufCBinaryData){0}), true);
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
        check_delete(t, op->request_delete_range);
        list_write(t, list, keys_of(t, op->request_delete_range->key, op->request_delete_range->range_end), false);
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
        check_branches(t, op->request_txn, list);
    } else if (patch_in(op)) {
        check_patch(t, op);
        list_write(t, list, keys_of(t, patch_in(op)->put->key, (ProtobufCBinaryData){0}), true);
    } else {
        must_reject(t, "an operation is empty");
    }
}

static void check_branches(struct trial *t, const Etcdserverpb__TxnRequest *r, struct write_list *list)
{
    t->verdict->parts += r->n_compare + r->n_success + r->n_failure;
    for (size_t i = 0; i < r->n_compare; i++) {
        check_keys(t, READS, r->compare[i]->key, r->compare[i]->range_end);
        if ((unsigned)r->compare[i]->target > 4 || (unsigned)r->compare[i]->result > 3)
            must_reject(t, "a compare is invalid");
    }
    for (size_t i = 0; i < r->n_success + r->n_failure; i++)
        check_op(t, i < r->n_success ? r->success[i] : r->failure[i - r->n_success], list);
}

bool check_txn(struct trial *t, const Etcdserverpb__TxnRequest *r)
{
    check_branches(t, r, &(struct write_list){0});
    return !t->verdict->forbidden && compares_hold(t, r);
}

static void run_range(struct trial *t, const Etcdserverpb__RangeRequest *r)
{
    struct interval keys = keys_of(t, r->key, r->range_end);

    if (r->revision > t->before->revision || (r->revision > 0 && r->revision < t->before->compacted))
        must_reject(t, "a range reads a future or compacted revision");
    if (r->revision < 0)
        may_reject(t, ST_COMPACTED);
    FOR_EACH_RECORD (old, t->before->keys)
        if (interval_has(keys, old->key))
            require_right(t, right_to_read(t, old->key), "the user may not read a key");
}

static void run_branch(struct trial *t, const Etcdserverpb__TxnRequest *r, struct records *written);

static void run_op(struct trial *t, const Etcdserverpb__RequestOp *op, struct records *written)
{
    const Etcdserverpb__PutRequest *put = patch_in(op) ? patch_in(op)->put : op->request_put;

    if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
        run_range(t, op->request_range);
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
        run_delete(t, op->request_delete_range);
    } else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN) {
        run_branch(t, op->request_txn, written);
    } else if (records_find(*written, slice_of_field(put->key))) {
        must_reject(t, "a transaction puts a key twice");
    } else {
        *written = records_with(*written, &(struct record){.key = slice_of_field(put->key)}, t->arena);
        if (patch_in(op))
            run_patch(t, op);
        else
            run_put(t, put, NULL);
    }
}

static void run_branch(struct trial *t, const Etcdserverpb__TxnRequest *r, struct records *written)
{
    bool holds = compares_hold(t, r);

    for (size_t i = 0; i < (holds ? r->n_success : r->n_failure) && !t->verdict->forbidden; i++)
        run_op(t, holds ? r->success[i] : r->failure[i], written);
}

void run_txn(struct trial *t, const Etcdserverpb__TxnRequest *r)
{
    if (!t->verdict->forbidden)
        run_branch(t, r, &(struct records){0});
}
