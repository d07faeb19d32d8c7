/* SPDX-License-Identifier: Apache-2.0 */
/* Puts, transactions, moves and commits, and the requests that are stored in values: rollbacks and chunks. */
#include <sys/stat.h>

#include "proto/attributes.h"
#include "proto/lock_keys.h"
#include "proto/pending.h"
#include "proto/reserved.h"
#include "proto/rpc.pb-c.h"
#include "proto/staging.h"
#include "tests/generator/draw.h"

#define NESTING_LEVELS 3
#define BULK_PUTS 20 /* enough for the hash table of a transaction's keys, and for the cache of a lease's permissions */

enum { PUT_KEY = 1, PUT_VALUE, PUT_LEASE, PUT_PREV_KV, PUT_IGNORE_VALUE, PUT_IGNORE_LEASE };
enum { PATCH_PUT = 1, PATCH_OFFSET, PATCH_REPLACED, PATCH_SIZE };
enum { PIECES_LAST = 1, PIECES_OVERWRITES };
enum { DELETE_KEY = 1 };
enum { OP_RANGE = 1, OP_PUT, OP_DELETE, OP_TXN, OP_PATCH = 1000, OP_PIECES = 1002 };
enum { COMPARE_RESULT = 1, COMPARE_TARGET, COMPARE_KEY, COMPARE_VERSION, COMPARE_RANGE_END = 64 };
enum { TARGET_VERSION, TARGET_CREATE, TARGET_MOD, TARGET_VALUE, TARGET_LEASE, TARGETS };
enum { TXN_COMPARE = 1, TXN_SUCCESS, TXN_FAILURE };
enum { MOVE_FROM = 1, MOVE_TO, MOVE_EXCHANGE, MOVE_TXN };
enum { COMMIT_DIRECTORY = 1, COMMIT_CHUNKS, COMMIT_HEAD, COMMIT_LEASE_TTL, COMMIT_PENDING_REV, COMMIT_DISCARD };
enum { CHUNKS_LEASE = 1, CHUNKS_FIRST, CHUNKS_COUNT };
enum { CHUNK_STEPS = 1, STAGED_CHUNKS = 1000 };
enum { STEP_CONDITIONS = 1, STEP_SUCCESS, STEP_FAILURE, STEP_REQUIRED };
enum { CONDITION_KEY = 1, CONDITION_RANGE_END, CONDITION_MIN_REV, CONDITION_MAX_REV, CONDITION_MIN_KEYS };
enum { WRITE_KEY = 1, WRITE_VALUE, WRITE_REMOVE };
enum { ATTRIBUTES_CREATE_REV = 1, ATTRIBUTES_MODE, ATTRIBUTES_MTIME = 5, ATTRIBUTES_EXTENDED = 8 };

static struct slice draw_value(struct generator *g, struct slice key);
static struct slice draw_nested_txn(struct generator *g, unsigned levels);

static struct slice wrap(struct generator *g, uint32_t field, struct slice message)
{
    struct buf b = {0};

    wire_nested(&b, field, message);
    return draw_finish(g, &b);
}

static struct generator focused_on(const struct generator *g, struct slice directory)
{
    struct generator inner = *g;

    inner.focus = directory;
    return inner;
}

/* Returns a zeroed record for a key that does not exist. */
static struct record current(const struct generator *g, struct slice key)
{
    const struct record *r = records_find(g->keys, key);

    return r ? *r : (struct record){0};
}

/* ---- puts ---- */

static int64_t parse_hex(struct slice digits)
{
    uint64_t number = 0;

    for (size_t i = 0; i < digits.len; i++)
        number = number << 4 | ((digits.data[i] > '9' ? digits.data[i] + 9 : digits.data[i]) & 15);
    return (int64_t)number;
}

/* A staging key ends with 16 digits of its lease and 8 of its number. */
static int64_t lease_of_chunk(struct slice key)
{
    return parse_hex(slice_of(key.data + key.len - 24, 16));
}

static int64_t draw_lease_of(struct generator *g, struct slice key)
{
    const struct key_family *f = family_of(key);
    struct slice directory;
    int64_t session;

    if (f && f->lease == LEASE_FORBIDDEN)
        return draw_chance(g, 4) ? draw_lease(g) : 0;
    if (!f || f->lease == LEASE_OPTIONAL)
        return draw_chance(g, g->focus.len ? 5 : 25) ? draw_lease(g) : 0;
    if (draw_chance(g, 6))
        return draw_chance(g, 50) ? draw_lease(g) : 0;
    if (lock_key_parse(key, &session))
        return session;
    return staging_parse(key, &directory) ? lease_of_chunk(key) : draw_lease(g);
}

static struct slice encode_put(struct generator *g, struct slice key, struct slice value, int64_t lease)
{
    struct buf b = {0};

    wire_bytes(&b, PUT_KEY, key);
    wire_bytes(&b, PUT_VALUE, value);
    wire_int(&b, PUT_LEASE, lease);
    return draw_finish(g, &b);
}

/* With `keeps_percent`, the put keeps the old value, and also with that chance the old lease. */
static struct slice draw_put_of(struct generator *g, struct slice key, struct slice value, unsigned keeps_percent)
{
    bool keeps_value = draw_chance(g, keeps_percent), keeps_lease = draw_chance(g, keeps_percent), contradicts = draw_chance(g, 5);
    int64_t lease = keeps_lease && !contradicts ? 0 : draw_lease_of(g, key);
    struct buf b = {0};

    buf_append_slice(&b, encode_put(g, key, keeps_value && !contradicts ? BYTES("") : value, lease));
    wire_bool(&b, PUT_PREV_KV, draw_chance(g, 15));
    wire_bool(&b, PUT_IGNORE_VALUE, keeps_value);
    wire_bool(&b, PUT_IGNORE_LEASE, keeps_lease);
    return draw_finish(g, &b);
}

struct slice draw_put(struct generator *g)
{
    struct slice key = !g->focus.len && draw_chance(g, 15) ? draw_chunk_key(g) : draw_key(g);

    return draw_put_of(g, key, draw_value(g, key), records_find(g->keys, key) ? 15 : 2);
}

/* `size` is the length that the patch expects. */
static struct slice draw_patch_op(struct generator *g, struct slice key, size_t size)
{
    static const uint8_t overwrite[] = {0, 0, 0, 0, 1, 0, 0, 0, 'o'};
    size_t offset = draw_chance(g, 50) ? draw_index(g, size + 2) : size;
    size_t replaced = offset < size && draw_chance(g, 60) ? draw_index(g, size - offset + 2) : 0;
    struct slice bytes = draw_plain_value(g, key), patch;
    struct buf b = {0};

    if (bytes.len > size && draw_chance(g, 80))
        bytes.len -= size;
    if (!draw_chance(g, 1))
        wire_nested(&b, PATCH_PUT, draw_put_of(g, key, bytes, 6));
    wire_uint(&b, PATCH_OFFSET, offset);
    wire_uint(&b, PATCH_REPLACED, replaced);
    wire_uint(&b, PATCH_SIZE, size + draw_chance(g, 4));
    patch = draw_finish(g, &b);
    if (!draw_chance(g, 20))
        return wrap(g, OP_PATCH, patch);
    wire_nested(&b, PIECES_LAST, patch);
    wire_bytes(&b, PIECES_OVERWRITES, slice_of(overwrite, sizeof overwrite - draw_chance(g, 10)));
    return wrap(g, OP_PIECES, draw_finish(g, &b));
}

/* ---- transactions ---- */

static struct slice delete_op(struct generator *g, struct slice key)
{
    return wrap(g, OP_DELETE, wrap(g, DELETE_KEY, key));
}

static struct slice encode_compare(struct generator *g, struct slice key, unsigned target, int64_t number)
{
    struct buf b = {0};

    wire_uint(&b, COMPARE_TARGET, target);
    wire_bytes(&b, COMPARE_KEY, key);
    if (target == TARGET_VALUE) {
        wire_nested(&b, COMPARE_VERSION + target, current(g, key).value);
    } else {
        wire_tag(&b, COMPARE_VERSION + target, WIRE_VARINT);
        wire_raw_varint(&b, (uint64_t)number);
    }
    return draw_finish(g, &b);
}

/* Most compares hold. */
static struct slice draw_compare(struct generator *g)
{
    struct slice key = draw_key(g);
    struct record r = current(g, key);
    const int64_t numbers[TARGETS + 1] = {r.version, r.create_rev, r.mod_rev, 0, r.lease};
    unsigned target = draw_chance(g, 1) ? TARGETS : (unsigned)draw_index(g, TARGETS);
    struct buf b = {0};

    buf_append_slice(&b, encode_compare(g, key, target, draw_chance(g, 15) ? draw_revision(g) : numbers[target]));
    if (draw_chance(g, 25))
        wire_uint(&b, COMPARE_RESULT, draw_chance(g, 4) ? 4 : draw_index(g, 4));
    if (draw_chance(g, 15))
        wire_bytes(&b, COMPARE_RANGE_END, draw_range_end(g, key));
    return draw_finish(g, &b);
}

static struct slice draw_op(struct generator *g, unsigned levels)
{
    static const unsigned kinds[] = {OP_PUT, OP_PUT, OP_PUT, OP_PUT, OP_DELETE, OP_DELETE, OP_PATCH, OP_RANGE, OP_RANGE, OP_TXN};
    unsigned kind = CHOOSE(g->choices, kinds);
    const struct record *r;

    if (kind == OP_RANGE)
        return wrap(g, kind, draw_message(g, &etcdserverpb__range_request__descriptor));
    if (kind == OP_DELETE)
        return wrap(g, kind, draw_message(g, &etcdserverpb__delete_range_request__descriptor));
    if (kind == OP_TXN && levels)
        return draw_chance(g, 3) ? BYTES("") : wrap(g, kind, draw_nested_txn(g, levels - 1));
    r = kind == OP_PATCH ? draw_record(g, g->focus) : NULL;
    return r ? draw_patch_op(g, r->key, r->value.len) : wrap(g, OP_PUT, draw_put(g));
}

static struct slice draw_nested_txn(struct generator *g, unsigned levels)
{
    size_t compares = draw_chance(g, 40) ? 1 + draw_index(g, 2) : 0;
    struct buf b = {0};

    for (size_t i = 0; i < compares; i++)
        wire_nested(&b, TXN_COMPARE, draw_compare(g));
    for (size_t left = draw_chance(g, 5) ? 0 : 1 + draw_index(g, 3); left; left--)
        wire_nested(&b, TXN_SUCCESS, draw_op(g, levels));
    for (size_t left = compares ? draw_index(g, 3) : 0; left; left--)
        wire_nested(&b, TXN_FAILURE, draw_op(g, levels));
    return draw_finish(g, &b);
}

/* Creates a file or directory with its attributes, as a mount does. */
static struct slice draw_creation(struct generator *g)
{
    struct slice name = draw_name(g), key = draw_chance(g, 50) ? directory_of_name(g, name) : name, attributes = attribute_key_of(g, key);
    struct slice value = draw_plain_value(g, key);
    struct buf b = {0};

    wire_nested(&b, TXN_SUCCESS, wrap(g, OP_PUT, encode_put(g, key, value, draw_lease_of(g, key))));
    wire_nested(&b, TXN_SUCCESS, wrap(g, OP_PUT, encode_put(g, attributes, draw_value(g, attributes), 0)));
    if (key.len > name.len && draw_chance(g, 40))
        wire_nested(&b, TXN_SUCCESS, wrap(g, OP_PUT, encode_put(g, bytes_join(g->arena, attributes, BYTES("\1")), BYTES(""), 0)));
    return draw_finish(g, &b);
}

/* Creates a lease name or a lock if it does not exist. */
static struct slice draw_claim(struct generator *g)
{
    struct slice key = draw_key(g), value;
    struct buf b = {0};

    for (unsigned tries = 0; tries < 20 && !(family_of(key) && family_of(key)->is_owned); tries++)
        key = draw_key(g);
    value = draw_value(g, key);
    wire_nested(&b, TXN_COMPARE, encode_compare(g, key, TARGET_CREATE, 0));
    wire_nested(&b, TXN_SUCCESS, wrap(g, OP_PUT, encode_put(g, key, value, draw_lease_of(g, key))));
    return draw_finish(g, &b);
}

/* Changes keys of a directory, and stores the rollback that restores them, as `publish --confirm` does. */
struct slice draw_publication(struct generator *g)
{
    struct slice directory = draw_directory(g);
    struct generator inner = focused_on(g, directory);
    struct buf b = {0}, rollback = {0};

    for (size_t left = 1 + draw_index(g, 2); left; left--) {
        struct slice key = draw_tree_key(&inner);
        struct record old = current(g, key);

        wire_nested(&b, TXN_SUCCESS, draw_chance(g, 25) ? delete_op(g, key) : wrap(g, OP_PUT, encode_put(g, key, draw_value(g, key), 0)));
        if (draw_chance(g, 20))
            wire_nested(&rollback, TXN_COMPARE, encode_compare(g, key, TARGET_MOD, PENDING_REV));
        wire_nested(&rollback, TXN_SUCCESS, old.mod_rev ? wrap(g, OP_PUT, encode_put(g, key, old.value, 0)) : delete_op(g, key));
    }
    if (draw_chance(g, 15))
        wire_nested(&rollback, TXN_SUCCESS, draw_op(&inner, 1));
    wire_nested(&b, TXN_SUCCESS, wrap(g, OP_PUT, encode_put(g, draw_pending_key(g, directory), buf_slice(&rollback), 0)));
    buf_fini(&rollback);
    return draw_finish(g, &b);
}

/* Has about as many puts as a transaction may have. They are files, or the attributes of files. */
static struct slice draw_bulk(struct generator *g)
{
    size_t count = (g->txn_ops_max < BULK_PUTS ? g->txn_ops_max : BULK_PUTS) + 1 - draw_index(g, 3);
    struct slice directory = path_in_root(g, draw_chance(g, 50) ? "d/x/" : "d/");
    int64_t lease = draw_chance(g, 70) ? draw_lease(g) : 0;
    bool has_attributes = draw_chance(g, 50);
    size_t stride = 1 + draw_index(g, BULK_PUTS);
    struct buf b = {0};

    for (size_t i = 0; i < count; i++) {
        struct slice key = bytes_join(g->arena, directory, slice_of(&(uint8_t){(uint8_t)('a' + i * stride % 23)}, 1));

        wire_nested(&b, TXN_SUCCESS, wrap(g, OP_PUT, encode_put(g, has_attributes ? attribute_key_of(g, key) : key, BYTES(""), lease)));
    }
    return draw_finish(g, &b);
}

struct slice draw_txn(struct generator *g)
{
    if (draw_chance(g, 25))
        return draw_creation(g);
    if (draw_chance(g, 25))
        return draw_publication(g);
    if (draw_chance(g, 15))
        return draw_claim(g);
    return draw_chance(g, 5) ? draw_bulk(g) : draw_nested_txn(g, NESTING_LEVELS);
}

/* ---- moves ---- */

/* Returns an operation on the old or the new name of a moved key. It expects the value from before or after the move. */
static struct slice draw_moved_op(struct generator *g, struct slice from, struct slice to)
{
    const struct record *r = draw_record(g, from);
    struct slice old_key = r ? r->key : from, new_key = bytes_join(g->arena, to, slice_behind(old_key, from.len)), key;

    if (draw_chance(g, 15)) {
        old_key = attribute_key_of(g, old_key);
        new_key = attribute_key_of(g, new_key);
    }
    key = draw_chance(g, 25) ? old_key : new_key;
    if (draw_chance(g, 50))
        return draw_patch_op(g, key, current(g, draw_chance(g, 50) ? old_key : new_key).value.len);
    return draw_chance(g, 20) ? delete_op(g, key) : wrap(g, OP_PUT, draw_put_of(g, key, draw_value(g, key), 40));
}

struct slice draw_move(struct generator *g)
{
    struct slice from = draw_chance(g, 25) ? draw_name(g) : draw_used_name(g), to = draw_chance(g, 35) ? draw_used_name(g) : draw_name(g);
    struct buf b = {0}, txn = {0};

    wire_bytes(&b, MOVE_FROM, from);
    wire_bytes(&b, MOVE_TO, to);
    wire_bool(&b, MOVE_EXCHANGE, draw_chance(g, 30));
    if (draw_chance(g, 20))
        buf_append_slice(&txn, draw_nested_txn(g, 1));
    if (draw_chance(g, 30))
        wire_nested(&txn, TXN_SUCCESS, draw_moved_op(g, from, to));
    wire_bytes(&b, MOVE_TXN, draw_finish(g, &txn));
    return draw_finish(g, &b);
}

/* ---- commits ---- */

static struct slice draw_condition(struct generator *g)
{
    bool is_directory = g->focus.len && draw_chance(g, 25);
    struct slice key = is_directory ? g->focus : draw_key(g);
    int64_t rev = draw_chance(g, 25) ? draw_revision(g) : current(g, key).mod_rev;
    struct buf b = {0};

    wire_bytes(&b, CONDITION_KEY, key);
    if (is_directory || draw_chance(g, 15))
        wire_bytes(&b, CONDITION_RANGE_END, is_directory ? prefix_end_of(g, key) : draw_range_end(g, key));
    wire_int(&b, CONDITION_MIN_REV, draw_chance(g, 50) ? rev : 0);
    wire_int(&b, CONDITION_MAX_REV, draw_chance(g, 50) ? INT32_MAX : rev);
    wire_int(&b, CONDITION_MIN_KEYS, draw_chance(g, 15) ? (int64_t)draw_index(g, 4) : 0);
    return draw_finish(g, &b);
}

static struct slice draw_write(struct generator *g)
{
    struct slice key = draw_key(g);
    struct buf b = {0};

    wire_bytes(&b, WRITE_KEY, key);
    if (draw_chance(g, 25))
        wire_bool(&b, WRITE_REMOVE, true);
    else
        wire_bytes(&b, WRITE_VALUE, draw_value(g, key));
    return draw_finish(g, &b);
}

static struct slice draw_step(struct generator *g)
{
    bool has_condition = draw_chance(g, 40);
    struct buf b = {0};

    if (has_condition)
        wire_nested(&b, STEP_CONDITIONS, draw_condition(g));
    for (size_t left = 1 + draw_chance(g, 30); left; left--)
        wire_nested(&b, STEP_SUCCESS, draw_write(g));
    if (has_condition && draw_chance(g, 40))
        wire_nested(&b, STEP_FAILURE, draw_write(g));
    wire_bool(&b, STEP_REQUIRED, draw_chance(g, 25));
    return draw_finish(g, &b);
}

/* Names staged chunks, which mostly exist if `chunk` is not NULL. */
static struct slice draw_chunks(struct generator *g, const struct record *chunk)
{
    struct buf b = {0};

    wire_int(&b, CHUNKS_LEASE, chunk ? lease_of_chunk(chunk->key) : draw_lease(g));
    wire_uint(&b, CHUNKS_FIRST, draw_chance(g, 2) ? UINT32_MAX : chunk && bytes_end_with(chunk->key, BYTES("1")));
    wire_uint(&b, CHUNKS_COUNT, draw_chance(g, 15) ? 2 * draw_index(g, 2) : 1);
    return draw_finish(g, &b);
}

static const struct record *draw_chunk(struct generator *g, struct slice below, struct slice *ret_directory)
{
    const struct record *r = draw_record(g, bytes_join(g->arena, BYTES(STAGING_BEGIN), below));

    return r && staging_parse(r->key, ret_directory) ? r : NULL;
}

struct slice draw_commit(struct generator *g)
{
    static const int64_t ttls[] = {1, 2, CONFINED_TTL_MAX_S, 60, -1, INT64_MAX};
    struct slice directory = draw_chance(g, 10) ? draw_name(g) : draw_directory(g);
    const struct record *chunk = draw_chance(g, 5) ? NULL : draw_chunk(g, BYTES(""), &directory);
    struct buf b = {0};

    wire_bytes(&b, COMMIT_DIRECTORY, directory);
    if (!draw_chance(g, 2))
        wire_nested(&b, COMMIT_CHUNKS, draw_chunks(g, chunk));
    if (draw_chance(g, 40))
        wire_nested(&b, COMMIT_HEAD, draw_step(g));
    if (draw_chance(g, 30))
        wire_int(&b, COMMIT_LEASE_TTL, ttls[draw_index(g, g->is_confined ? 3 : COUNT_OF(ttls))]);
    if (draw_chance(g, 30))
        wire_int(&b, COMMIT_PENDING_REV, draw_revision(g));
    wire_bool(&b, COMMIT_DISCARD, draw_chance(g, 12));
    return draw_finish(g, &b);
}

/* ---- the values of reserved keys ---- */

static struct slice draw_attributes(struct generator *g, struct slice owner)
{
    static const unsigned modes[] = {S_IFREG | 0600, S_IFDIR | 0700, S_IFDIR | 0755, S_IFLNK | 0777};
    struct buf b = {0};

    wire_int(&b, ATTRIBUTES_CREATE_REV, draw_chance(g, 10) ? draw_revision(g) : current(g, owner).create_rev);
    wire_uint(&b, ATTRIBUTES_MODE, CHOOSE(g->choices, modes));
    if (draw_chance(g, 30))
        wire_bytes(&b, ATTRIBUTES_MTIME, BYTES("\30\1")); /* the commit time, which a move replaces with a longer number */
    if (draw_chance(g, 20))
        wire_nested(&b, ATTRIBUTES_EXTENDED, wrap(g, 1, draw_plain_value(g, bytes_join(g->arena, owner, BYTES("twenty further bytes")))));
    return draw_finish(g, &b);
}

static struct slice draw_rollback(struct generator *g, struct slice directory)
{
    struct generator inner = focused_on(g, directory);
    const struct record *chunk = draw_chunk(g, bytes_join(g->arena, directory, BYTES("\0")), &directory);

    if (draw_chance(g, chunk ? 70 : 10))
        return wrap(g, STAGED_CHUNKS, draw_chunks(g, chunk));
    return draw_chance(g, 30) ? BYTES("") : draw_nested_txn(&inner, 1);
}

static struct slice draw_steps(struct generator *g, struct slice directory)
{
    struct generator inner = focused_on(g, directory);
    struct buf b = {0};

    for (size_t left = 1 + draw_chance(g, 30); left; left--)
        wire_nested(&b, CHUNK_STEPS, draw_step(&inner));
    return draw_finish(g, &b);
}

/* A stored request has a focus, and its own values are not requests again. That bounds the recursion. */
static struct slice draw_value(struct generator *g, struct slice key)
{
    struct slice directory, component;
    int64_t number;

    if (draw_chance(g, 8))
        return draw_plain_value(g, key);
    if (attributes_owner(key, &directory, &component))
        return draw_attributes(g, bytes_join(g->arena, directory, component));
    if (attributes_stamp_owner(key, &directory, &component))
        return BYTES("");
    if (lock_key_parse(key, &number))
        return draw_chance(g, 30) ? BYTES("x0-9") : BYTES("s0-9");
    if (!g->focus.len && pending_parse(key, &directory, &number))
        return draw_rollback(g, directory);
    return !g->focus.len && staging_parse(key, &directory) ? draw_steps(g, directory) : draw_plain_value(g, key);
}
