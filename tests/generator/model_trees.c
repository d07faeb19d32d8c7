/* SPDX-License-Identifier: Apache-2.0 */
/* Moves and staged commits as proto/tree.proto describes them, and the stored form of rollbacks. */
#include <sys/stat.h>

#include "proto/attributes.pb-c.h"
#include "tests/generator/model_rules.h"

#define CHUNKS_PER_LEASE (1u << 20)
#define LEASE_TTL_MAX_S (2 * 365 * 24 * 3600)

/* ---- attributes ---- */

/* A corrupt message counts as one that gives access only to the owner. */
static Raftfs__Attributes decode_attributes(struct slice value, struct arena *arena)
{
    Raftfs__Attributes *decoded = raftfs__attributes__unpack(&arena->allocator, value.len, value.data), corrupt = RAFTFS__ATTRIBUTES__INIT;

    corrupt.mode = 0700;
    return decoded ? *decoded : corrupt;
}

static struct slice without_times(struct slice value, struct arena *arena)
{
    Raftfs__Attributes a = decode_attributes(value, arena);
    uint8_t *bytes;

    a.create_rev = a.mtime_rev = 0;
    a.mtime = a.atime = NULL;
    bytes = arena_alloc(arena, raftfs__attributes__get_packed_size(&a) + 1);
    return slice_of(bytes, raftfs__attributes__pack(&a, bytes));
}

bool model_value_matches(const struct record *expected, struct slice value, struct arena *arena)
{
    if (expected->match == MATCH_ATTRIBUTES)
        return slice_equal(without_times(expected->value, arena), without_times(value, arena));
    return expected->match == MATCH_NOTHING || slice_equal(expected->value, value);
}

bool has_link_mode(struct slice attributes, struct arena *arena)
{
    return S_ISLNK(decode_attributes(attributes, arena).mode);
}

/* Attributes name the create revision of their file. A symbolic link whose key was written later is a plain file again. */
bool has_live_attributes(struct records keys, struct slice key, struct arena *arena)
{
    struct slice subject = parse_key(key, arena).subject;
    const struct record *r = records_find(keys, key), *file = records_find(keys, subject), *content = file;
    Raftfs__Attributes a;

    if (!r || !file)
        return false;
    a = decode_attributes(r->value, arena);
    if (bytes_end_with(subject, BYTES("/")))
        content = records_find(keys, bytes_join(arena, key, BYTES("\1")));
    return (a.create_rev ? a.create_rev : r->mod_rev) == file->create_rev && !(S_ISLNK(a.mode) && content && content->mod_rev > r->mod_rev);
}

/* ---- moves ---- */

static bool is_at_or_below(struct slice path, struct slice name)
{
    return slice_strip_prefix(&path, name) && (!path.len || path.data[0] == '/');
}

/*
 * A malformed attribute key from an older cluster version has no owner, and belongs to the tree by its prefix. The prefix itself and its
 * stamp never do: they are the keys of another directory if the name starts with a NUL.
 */
static bool is_in_tree(const struct trial *t, struct slice key, struct slice name)
{
    struct parsed_key k = parse_key(key, t->arena);

    if (k.kind == KEY_ATTRIBUTES && !k.has_shape)
        return slice_strip_prefix(&key, BYTES("\0attr:")) && slice_strip_prefix(&key, name) && slice_strip_prefix(&key, BYTES("/")) &&
               key.len && !slice_equal(key, BYTES("\1"));
    return is_tree_key(&k) && is_at_or_below(k.subject, name);
}

static struct slice moved_key(const struct trial *t, struct slice key, struct slice from, struct slice to)
{
    struct parsed_key k = parse_key(key, t->arena);

    if (k.kind == KEY_ORDINARY)
        return bytes_join(t->arena, to, slice_behind(key, from.len));
    if (k.parent_len > from.len)
        return bytes_join(t->arena, bytes_join(t->arena, BYTES("\0attr:"), to), slice_behind(key, BYTES("\0attr:").len + from.len));
    key = attribute_key(bytes_join(t->arena, to, slice_behind(k.subject, from.len)), t->arena);
    return k.is_stamp ? bytes_join(t->arena, key, BYTES("\1")) : key;
}

static void put_tree(struct trial *t, struct slice from, struct slice to)
{
    FOR_EACH_RECORD (old, t->before->keys) {
        struct parsed_key k = parse_key(old->key, t->arena);
        struct record r = *old;

        if (!is_in_tree(t, old->key, from))
            continue;
        if (!k.has_shape) {
            must_reject(t, "a move would write a malformed attribute key");
            return;
        }
        r.match = k.kind == KEY_ATTRIBUTES && !k.is_stamp ? MATCH_ATTRIBUTES : MATCH_BYTES;
        if (r.match == MATCH_ATTRIBUTES && !has_live_attributes(t->before->keys, old->key, t->arena))
            continue;
        r.key = moved_key(t, old->key, from, to);
        require_right(t, right_to_read(t, old->key), "the user may not read a moved key");
        require_right(t, right_to_lease(t, r.lease), "the user may not attach a moved key to its lease");
        write_key(t, r, false);
    }
}

static void check_name(struct trial *t, struct slice name, struct slice other)
{
    struct slice directory = bytes_join(t->arena, name, BYTES("/"));
    const uint8_t *nul = name.len ? memchr(name.data, 0, name.len) : NULL;
    struct interval keys = interval_of_directory(directory, t->arena);

    if (!name.len || !name.data[0] || bytes_end_with(name, BYTES("/")) || is_at_or_below(name, other) ||
        parse_key(directory, t->arena).kind != KEY_ORDINARY) {
        must_reject(t, "a name of a move is invalid or reserved, or lies inside the other");
        return;
    }
    keys.from = name;
    /* A permission check cannot tell where the NUL of an attribute range is, so it may need all keys that start like the name. */
    if (nul)
        keys = (struct interval){.from = slice_of(name.data, (size_t)(nul - name.data)), .to = BYTES("\xff\xff")};
    if (nul && nul[-1] != UINT8_MAX)
        keys.to = bytes_join(t->arena, slice_of(keys.from.data, keys.from.len - 1), slice_of(&(uint8_t){nul[-1] + 1}, 1));
    expect_right(t, right_to_interval(t, READS, keys));
    expect_right(t, right_to_interval(t, WRITES, keys));
}

/* A patch, ignore_value or ignore_lease on a key of either tree may be rejected. */
static void check_partial_writes(struct trial *t, const Etcdserverpb__TxnRequest *r, struct slice name)
{
    for (size_t i = 0; i < r->n_success + r->n_failure; i++) {
        const Etcdserverpb__RequestOp *op = i < r->n_success ? r->success[i] : r->failure[i - r->n_success];
        const Etcdserverpb__PutRequest *put = partial_put_in(op);

        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            check_partial_writes(t, op->request_txn, name);
        if (put && is_in_tree(t, slice_of_field(put->key), name))
            may_reject(t, ST_DUPLICATE_KEY);
    }
}

void evaluate_move(struct trial *t, const Raftfs__MoveRequest *r)
{
    static const Etcdserverpb__TxnRequest none = ETCDSERVERPB__TXN_REQUEST__INIT;
    const Etcdserverpb__TxnRequest *txn = r->txn ? r->txn : &none;
    struct slice from = slice_of_field(r->from), to = slice_of_field(r->to);

    check_name(t, from, to);
    check_name(t, to, from);
    check_partial_writes(t, txn, from);
    check_partial_writes(t, txn, to);
    if (check_txn(t, txn)) {
        FOR_EACH_RECORD (old, t->before->keys)
            if (is_in_tree(t, old->key, from) || is_in_tree(t, old->key, to))
                delete_key(t, old->key, false);
        put_tree(t, from, to);
        if (r->exchange)
            put_tree(t, to, from);
    }
    run_txn(t, txn);
}

/* ---- stored requests stay in their directory ---- */

/* The documents do not say which ranges of attribute keys count as inside, so any may be rejected. */
static enum grant is_inside(const struct trial *t, struct interval keys, struct slice directory)
{
    struct parsed_key k = parse_key(keys.from, t->arena);

    if (keys.is_single)
        return is_tree_key(&k) && slice_has_prefix(k.subject, directory) ? RIGHT_GRANTED : RIGHT_DENIED;
    if (keys.is_endless || (k.kind != KEY_ATTRIBUTES && !slice_has_prefix(keys.from, directory)))
        return RIGHT_DENIED;
    if (k.kind != KEY_ORDINARY || interval_is_empty(keys))
        return RIGHT_UNCLEAR;
    return slice_compare(keys.to, interval_of_directory(directory, t->arena).to) <= 0 ? RIGHT_GRANTED : RIGHT_DENIED;
}

static void confine(struct trial *t, ProtobufCBinaryData key, ProtobufCBinaryData range_end, struct slice directory, enum status st)
{
    enum grant grant = is_inside(t, interval_of(slice_of_field(key), slice_of_field(range_end), t->arena), directory);

    if (grant == RIGHT_DENIED)
        must_reject(t, "a stored request names a key outside its directory");
    if (grant == RIGHT_UNCLEAR)
        may_reject(t, st);
}

static void confine_txn(struct trial *t, const Etcdserverpb__TxnRequest *r, struct slice directory)
{
    for (size_t i = 0; i < r->n_compare; i++)
        confine(t, r->compare[i]->key, r->compare[i]->range_end, directory, ST_RESERVED_KEY);
    for (size_t i = 0; i < r->n_success + r->n_failure; i++) {
        const Etcdserverpb__RequestOp *op = i < r->n_success ? r->success[i] : r->failure[i - r->n_success];
        const Etcdserverpb__PutRequest *put =
            op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT ? op->request_put : partial_put_in(op);

        if (put && put->lease)
            must_reject(t, "a stored rollback names a lease");
        if (put)
            confine(t, put->key, (ProtobufCBinaryData){0}, directory, ST_RESERVED_KEY);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE)
            confine(t, op->request_range->key, op->request_range->range_end, directory, ST_RESERVED_KEY);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
            confine(t, op->request_delete_range->key, op->request_delete_range->range_end, directory, ST_RESERVED_KEY);
        else if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            confine_txn(t, op->request_txn, directory);
    }
}

void check_stored_rollback(struct trial *t, struct slice directory, struct slice value)
{
    const Raftfs__StagedRollback *staged = trial_decode(t, &raftfs__staged_rollback__descriptor, value);
    const Etcdserverpb__TxnRequest *txn = trial_decode(t, &etcdserverpb__txn_request__descriptor, value);

    if (staged && staged->chunks)
        return;
    if (txn)
        confine_txn(t, txn, directory);
    else
        must_reject(t, "a stored rollback is malformed");
}

/* ---- commits ---- */

struct commit {
    struct trial *trial;
    const Raftfs__CommitRequest *request;
    struct records written;
    bool is_in_chunk;
};

static int64_t resolve(const struct commit *c, int64_t rev)
{
    return rev == -1 ? c->request->pending_rev : rev;
}

static bool condition_holds(const struct commit *c, const Raftfs__Condition *condition)
{
    struct trial *t = c->trial;
    struct interval keys = interval_of(slice_of_field(condition->key), slice_of_field(condition->range_end), t->arena);
    int64_t min = resolve(c, condition->min_rev), max = resolve(c, condition->max_rev), count = 0;
    bool holds = true;

    if (!keys.from.len)
        must_reject(t, "a key is empty");
    if (c->is_in_chunk)
        confine(t, condition->key, condition->range_end, slice_of_field(c->request->directory), ST_BAD_ARGUMENT);
    FOR_EACH_RECORD (r, t->before->keys)
        if (interval_has(keys, r->key)) {
            require_right(t, right_to_read(t, r->key), "the user may not read the key of a condition");
            holds = holds && r->mod_rev >= min && r->mod_rev <= max;
            count++;
        }
    return (count ? holds : min <= 0 && max >= 0) && count >= condition->min_keys;
}

static void note_written(struct commit *c, struct slice key)
{
    if (records_find(c->written, key))
        must_reject(c->trial, "a commit writes a key twice");
    c->written = records_with(c->written, &(struct record){.key = key}, c->trial->arena);
}

static void run_step(struct commit *c, const Raftfs__Step *s)
{
    struct trial *t = c->trial;
    bool holds = true;

    for (size_t i = 0; holds && i < s->n_conditions; i++)
        holds = condition_holds(c, s->conditions[i]);
    if (!holds && s->required)
        must_reject(t, "a required condition fails");
    for (size_t i = 0; i < (holds ? s->n_success : s->n_failure); i++) {
        const Raftfs__Write *w = holds ? s->success[i] : s->failure[i];

        if (!w->key.len)
            must_reject(t, "a key is empty");
        if (c->is_in_chunk)
            confine(t, w->key, (ProtobufCBinaryData){0}, slice_of_field(c->request->directory), ST_BAD_ARGUMENT);
        note_written(c, slice_of_field(w->key));
        if (w->remove)
            delete_key(t, slice_of_field(w->key), true);
        else
            write_key(t, (struct record){.key = slice_of_field(w->key), .value = slice_of_field(w->value)}, true);
    }
}

static void run_chunk(struct commit *c, uint64_t number)
{
    struct trial *t = c->trial;
    const Raftfs__CommitRequest *r = c->request;
    const struct record *stored =
        records_find(t->before->keys, chunk_key(slice_of_field(r->directory), r->chunks->lease, number, t->arena));
    const Raftfs__Chunk *chunk = stored ? trial_decode(t, &raftfs__chunk__descriptor, stored->value) : NULL;

    if (!stored || stored->lease != r->chunks->lease || (!chunk && !r->discard)) {
        must_reject(t, "a chunk is missing or malformed");
        return;
    }
    note_written(c, stored->key);
    delete_key(t, stored->key, true);
    for (size_t i = 0; !r->discard && i < chunk->n_steps; i++)
        run_step(c, chunk->steps[i]);
}

static void check_head(struct trial *t, const Raftfs__Step *s)
{
    for (size_t i = 0; i < s->n_conditions; i++)
        expect_right(
            t, right_to_interval(
                   t, READS, interval_of(slice_of_field(s->conditions[i]->key), slice_of_field(s->conditions[i]->range_end), t->arena)));
    for (size_t i = 0; i < s->n_success + s->n_failure; i++)
        expect_right(t, right_to_change(t, slice_of_field((i < s->n_success ? s->success[i] : s->failure[i - s->n_success])->key), NULL));
}

void evaluate_commit(struct trial *t, const Raftfs__CommitRequest *r)
{
    struct commit c = {.trial = t, .request = r};
    struct slice directory = slice_of_field(r->directory);

    if (!bytes_end_with(directory, BYTES("/")) || !directory.data[0] || !r->chunks || !r->chunks->lease || !r->chunks->count ||
        (uint64_t)r->chunks->first + r->chunks->count > CHUNKS_PER_LEASE || r->lease_ttl < 0 || r->lease_ttl > LEASE_TTL_MAX_S) {
        must_reject(t, "a commit is invalid");
        return;
    }
    expect_right(t, right_to_interval(t, READS, interval_of_directory(directory, t->arena)));
    expect_right(t, right_to_interval(t, WRITES, interval_of_directory(directory, t->arena)));
    require_right(t, right_to_lease(t, r->chunks->lease), "the user may not change the lease of the chunks");
    if (r->head) {
        check_head(t, r->head);
        run_step(&c, r->head);
    }
    c.is_in_chunk = true;
    for (uint64_t i = 0; i < r->chunks->count && !t->verdict->forbidden; i++)
        run_chunk(&c, r->chunks->first + i);
    release_lease(t, r->chunks->lease, r->lease_ttl);
}
