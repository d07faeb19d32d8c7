/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/plan.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/mem.h"
#include "proto/pending.h"
#include "proto/staging.h"
#include "proto/wire.h"
#include "tests/sim/history.h"
#include "tests/sim/world.h"

#define DIRECTORY slice_of_text(PLAN_DIRECTORY)
#define DIRECTORY_END slice_of_text("/d0")
#define LEASE_BASE 1000000000 /* above the IDs of the lease holders (leases.c) */
#define VALUE_BYTES_MAX 160
#define KEY_MEMORY_BYTES_MAX 256 /* what a short key may cost in the budget of a commit; its value costs nothing */
#define HEAD_KEYS 2              /* a client's key and the pending key */
#define CHUNK_SUFFIX_DIGITS 24   /* proto/staging.h: the lease and the number */
#define CHUNK_NUMBER_DIGITS 8

/* Field numbers of proto/tree.proto and proto/rpc.proto. */
enum { COMMIT_DIRECTORY = 1, COMMIT_CHUNKS, COMMIT_HEAD, COMMIT_LEASE_TTL, COMMIT_DISCARD = 6 };
enum { CHUNKS_LEASE = 1, CHUNKS_FIRST, CHUNKS_COUNT };
enum { CHUNK_STEPS = 1, ROLLBACK_CHUNKS = 1000 };
enum { STEP_CONDITIONS = 1, STEP_SUCCESS, STEP_FAILURE, STEP_REQUIRED };
enum { CONDITION_KEY = 1, CONDITION_END, CONDITION_MIN_REV, CONDITION_MAX_REV };
enum { WRITE_KEY = 1, WRITE_VALUE, WRITE_REMOVE };
enum { PUT_KEY = 1, PUT_VALUE, PUT_LEASE };

/* ---- drawing ---- */

const struct plan *plan_of(const struct history *h, uint64_t id)
{
    SIM_ASSERT(id && id <= h->plan_count, "commits: plan %llu does not exist", (unsigned long long)id);
    return &h->plans[id - 1];
}

static struct plan *add_plan(struct history *h, struct world *w)
{
    h->plans = mem_grow(h->plans, &h->plan_cap, h->plan_count + 1, sizeof *h->plans);
    h->plans[h->plan_count] = (struct plan){.id = h->plan_count + 1,
                                            .lease = LEASE_BASE + (int64_t)h->plan_count + 1,
                                            .count = (unsigned)world_between(w, 1, PLAN_CHUNKS_MAX),
                                            .value_bytes = (size_t)world_between(w, 8, VALUE_BYTES_MAX)};
    return &h->plans[h->plan_count++];
}

/* Like raftctl's rollback, it touches only the files that have not changed since the publication. */
static void add_rollback(struct history *h, struct world *w, struct plan change)
{
    struct plan *p = add_plan(h, w);

    p->lease = change.lease;
    p->first = change.count;
    for (unsigned i = 0; i < PLAN_FILES; i++)
        p->files[i] = (struct file_step){.success = change.files[i].success == FILE_KEEP ? FILE_KEEP : FILE_PUT,
                                         .has_condition = true,
                                         .expected = change.files[i].success == FILE_PUT ? PENDING_REV : 0};
}

uint64_t plan_draw(struct history *h, struct world *w, mvcc_rev rev, const mvcc_rev file_revs[PLAN_FILES])
{
    static const enum file_action actions[] = {FILE_KEEP, FILE_REMOVE, FILE_PUT, FILE_PUT, FILE_PUT};
    struct plan *p = add_plan(h, w);
    uint64_t id = p->id;
    bool is_strict = world_chance(w, 300);

    for (unsigned i = 0; i < PLAN_FILES; i++) {
        struct file_step *s = &p->files[i];
        s->success = actions[rng_below(&w->rng, sizeof actions / sizeof *actions)];
        s->has_condition = world_chance(w, 500);
        s->is_required = s->has_condition && is_strict;
        s->failure = s->has_condition && !is_strict ? actions[rng_below(&w->rng, 3)] : FILE_KEEP;
        s->expected = file_revs[i] + world_chance(w, 50);
    }
    if (world_chance(w, 300))
        p->directory_rev = world_between(w, rev > 20 ? rev - 20 : 1, rev);
    if (world_chance(w, 60))
        p->flaw = world_chance(w, 500) ? FLAW_DUPLICATE_KEY : FLAW_LEAVES_DIRECTORY;
    if (p->flaw == FLAW_DUPLICATE_KEY)
        p->files[0] = (struct file_step){.success = FILE_PUT};
    p->has_rollback = world_chance(w, 300);
    if (p->has_rollback)
        add_rollback(h, w, *p);
    return id;
}

bool plan_fits(const struct plan *p, uint64_t memory_bytes)
{
    uint64_t keys = HEAD_KEYS + p->count;

    for (unsigned i = 0; i < PLAN_FILES; i++)
        keys += p->files[i].success != FILE_KEEP || p->files[i].failure != FILE_KEEP;
    return !memory_bytes || keys * KEY_MEMORY_BYTES_MAX <= memory_bytes;
}

/* ---- encoding ---- */

static struct slice file_key(unsigned file, char ret_key[8])
{
    return slice_of(ret_key, (size_t)snprintf(ret_key, 8, PLAN_DIRECTORY "%c", 'a' + (char)file));
}

static struct slice file_value(const struct plan *p, unsigned file, uint8_t ret_value[VALUE_BYTES_MAX])
{
    memset(ret_value, 'a' + (int)file, p->value_bytes);
    put_le64(ret_value, p->id);
    return slice_of(ret_value, p->value_bytes);
}

static void add_condition(struct buf *step, struct slice key, struct slice end, mvcc_rev min_rev, mvcc_rev max_rev)
{
    size_t opened = wire_open(step, STEP_CONDITIONS);

    wire_bytes(step, CONDITION_KEY, key);
    wire_bytes(step, CONDITION_END, end);
    wire_int(step, CONDITION_MIN_REV, min_rev);
    wire_int(step, CONDITION_MAX_REV, max_rev);
    wire_close(step, opened);
}

static void add_write(struct buf *step, unsigned branch, enum file_action action, struct slice key, struct slice value)
{
    size_t opened;

    if (action == FILE_KEEP)
        return;
    opened = wire_open(step, branch);
    wire_bytes(step, WRITE_KEY, key);
    if (action == FILE_PUT)
        wire_bytes(step, WRITE_VALUE, value);
    wire_bool(step, WRITE_REMOVE, action == FILE_REMOVE);
    wire_close(step, opened);
}

static void add_file_step(struct buf *chunk, const struct plan *p, unsigned file)
{
    const struct file_step *s = &p->files[file];
    char key_bytes[8];
    uint8_t value_bytes[VALUE_BYTES_MAX];
    struct slice key = file_key(file, key_bytes), value = file_value(p, file, value_bytes);
    size_t opened = wire_open(chunk, CHUNK_STEPS);

    if (s->has_condition)
        add_condition(chunk, key, slice_of(NULL, 0), s->expected, s->expected);
    add_write(chunk, STEP_SUCCESS, s->success, key, value);
    add_write(chunk, STEP_FAILURE, s->failure, key, value);
    wire_bool(chunk, STEP_REQUIRED, s->is_required);
    wire_close(chunk, opened);
}

/* It comes last, so that a rejection has staged writes to undo. */
static void add_last_step(struct buf *chunk, const struct plan *p)
{
    size_t opened = wire_open(chunk, CHUNK_STEPS);
    char key[8];

    if (p->directory_rev)
        add_condition(chunk, DIRECTORY, DIRECTORY_END, 0, p->directory_rev);
    if (p->flaw != FLAW_NONE)
        add_write(chunk, STEP_SUCCESS, FILE_REMOVE, p->flaw == FLAW_DUPLICATE_KEY ? file_key(0, key) : DIRECTORY_END, slice_of(NULL, 0));
    wire_bool(chunk, STEP_REQUIRED, true);
    wire_close(chunk, opened);
}

struct buf plan_put_chunk(const struct plan *p, unsigned number)
{
    struct buf key = {0}, chunk = {0}, put = {0};

    for (unsigned i = 0; i < PLAN_FILES; i++)
        if (p->first + i * p->count / PLAN_FILES == number)
            add_file_step(&chunk, p, i);
    if (number + 1 == p->first + p->count)
        add_last_step(&chunk, p);
    staging_key(DIRECTORY, p->lease, number, &key);
    wire_bytes(&put, PUT_KEY, buf_slice(&key));
    wire_bytes(&put, PUT_VALUE, buf_slice(&chunk));
    wire_int(&put, PUT_LEASE, p->lease);
    buf_fini(&key);
    buf_fini(&chunk);
    return put;
}

static void add_chunks(struct buf *b, unsigned field, const struct plan *p)
{
    size_t opened = wire_open(b, field);

    wire_int(b, CHUNKS_LEASE, p->lease);
    wire_uint(b, CHUNKS_FIRST, p->first);
    wire_uint(b, CHUNKS_COUNT, p->count);
    wire_close(b, opened);
}

/* The head first puts a client's key, which identifies the operation in the history. */
static void add_head(struct buf *b, const struct history *h, const struct op *op)
{
    size_t opened = wire_open(b, COMMIT_HEAD);
    struct buf pending = {0}, rollback = {0};
    uint8_t value[SIM_VALUE_BYTES_MAX];
    char key[8];

    pending_key(DIRECTORY, PENDING_SECONDS, &pending);
    add_write(b, STEP_SUCCESS, FILE_PUT, slice_of(key, sim_key(op->key, key)), sim_value(h, op->id, value));
    if (op->purpose == COMMIT_CONFIRMS) {
        add_condition(b, buf_slice(&pending), slice_of(NULL, 0), op->expected, op->expected);
        add_write(b, STEP_SUCCESS, FILE_REMOVE, buf_slice(&pending), slice_of(NULL, 0));
        wire_bool(b, STEP_REQUIRED, true);
    } else if (op->purpose == COMMIT_PUBLISHES && plan_of(h, op->plan)->has_rollback) {
        add_chunks(&rollback, ROLLBACK_CHUNKS, plan_of(h, op->plan + 1));
        add_write(b, STEP_SUCCESS, FILE_PUT, buf_slice(&pending), buf_slice(&rollback));
    }
    wire_close(b, opened);
    buf_fini(&pending);
    buf_fini(&rollback);
}

struct buf plan_commit(const struct history *h, const struct op *op)
{
    const struct plan *p = plan_of(h, op->plan);
    struct buf b = {0};

    wire_bytes(&b, COMMIT_DIRECTORY, DIRECTORY);
    add_chunks(&b, COMMIT_CHUNKS, p);
    add_head(&b, h, op);
    wire_int(&b, COMMIT_LEASE_TTL, p->has_rollback ? ROLLBACK_TTL_S : 0);
    wire_bool(&b, COMMIT_DISCARD, op->purpose != COMMIT_PUBLISHES);
    return b;
}

/* ---- parsing ---- */

static unsigned chunk_note(int64_t lease, unsigned number)
{
    return NOTE_CHUNKS + (unsigned)(lease - LEASE_BASE) * NOTE_CHUNKS_PER_LEASE + number;
}

unsigned plan_chunk_note(const struct plan *p, unsigned number)
{
    return chunk_note(p->lease, number);
}

const struct plan *plan_of_chunk(const struct history *h, unsigned note)
{
    return plan_of(h, (note - NOTE_CHUNKS) / NOTE_CHUNKS_PER_LEASE);
}

static unsigned parse_chunk_key(struct slice key)
{
    char digits[CHUNK_SUFFIX_DIGITS + 1] = {0}, *number = digits + CHUNK_SUFFIX_DIGITS - CHUNK_NUMBER_DIGITS;
    unsigned chunk;

    memcpy(digits, key.data + key.len - CHUNK_SUFFIX_DIGITS, CHUNK_SUFFIX_DIGITS);
    chunk = (unsigned)strtoul(number, NULL, 16);
    *number = '\0';
    return chunk_note(strtoll(digits, NULL, 16), chunk);
}

static uint64_t parse_file(const struct history *h, unsigned file, struct slice value)
{
    const struct plan *p = plan_of(h, value.len >= 8 ? get_le64(value.data) : 0);
    uint8_t expected[VALUE_BYTES_MAX];

    SIM_CHECK(slice_equal(value, file_value(p, file, expected)), "commits: file %u has a value that no plan contains", file);
    return p->id;
}

/* Returns the ID of the rollback's plan. */
static uint64_t parse_pending(struct slice value)
{
    struct arena arena;
    const Raftfs__Chunks *chunks;
    uint64_t id;

    arena_init(&arena);
    chunks = staging_parse_rollback(value, &arena);
    SIM_ASSERT(chunks, "commits: the pending key does not name chunks");
    id = (uint64_t)(chunks->lease - LEASE_BASE) + 1;
    arena_fini(&arena);
    return id;
}

bool plan_parse(const struct history *h, const struct mvcc_kv *kv, bool is_delete, struct note *note)
{
    struct slice rest = kv->key;
    int64_t seconds;

    if (slice_strip_prefix(&rest, DIRECTORY)) {
        SIM_ASSERT(rest.len == 1 && rest.data[0] >= 'a' && rest.data[0] < 'a' + PLAN_FILES, "commits: a file that no plan contains");
        note->key = NOTE_FILES + rest.data[0] - 'a';
        note->id = is_delete ? 0 : parse_file(h, note->key - NOTE_FILES, kv->value);
    } else if (staging_parse(kv->key, &rest)) {
        note->key = parse_chunk_key(kv->key);
        note->id = !is_delete;
    } else if (pending_parse(kv->key, &rest, &seconds)) {
        note->key = NOTE_PENDING;
        note->id = is_delete ? 0 : parse_pending(kv->value);
    } else {
        return false;
    }
    return true;
}
