/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of a run. */
#include "tests/sim/history.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/mem.h"

/* What stands at each revision. */
struct moment {
    uint64_t id[SIM_KEYS]; /* 0: not there */
    mvcc_rev rev[SIM_KEYS];
};

struct timeline {
    struct moment *at; /* by revision */
    mvcc_rev last;
    const struct history *history;
    uint64_t *writers;         /* by revision: the ID of the operation that its value or a response names, or 0 */
    mvcc_rev *applied_at;      /* by operation; 0: never */
    mvcc_rev *tried_for;       /* by operation: the last revision for which find_delete has tried it */
    int64_t when_ns[SIM_KEYS]; /* of its last change */
};

void history_fini(struct history *h)
{
    free(h->ops);
    free(h->plans);
    notes_fini(&h->notes);
}

size_t history_begin(struct history *h, enum op_kind kind)
{
    h->ops = mem_grow(h->ops, &h->cap, h->count + 1, sizeof *h->ops);
    h->ops[h->count] = (struct op){.kind = kind, .id = h->count + 1, .floor = h->heard};
    return h->count++;
}

static bool is_delete(const struct op *op)
{
    return op->kind == OP_DELETE || op->kind == OP_DELETE_RANGE;
}

/* Returns whether the response reports a change. */
static bool has_changed(const struct op *op)
{
    return is_delete(op) ? op->deleted > 0 : op->kind < OP_READ && op->succeeded;
}

void history_end(struct history *h, size_t number, enum op_state state)
{
    struct op *op = &h->ops[number];

    SIM_ASSERT(op->state == OP_OPEN, "operation %zu ended twice", number);
    op->state = state;
    SIM_COUNT(ACKNOWLEDGED, state == OP_DONE);
    SIM_COUNT(UNKNOWN, state == OP_UNKNOWN);
    if (state != OP_DONE)
        return;
    /* Time: a change is newer than all that was heard of when it began, a read at least as new. */
    if (op->kind <= OP_READ)
        SIM_CHECK(op->rev >= op->floor + has_changed(op),
                  "linearizability: operation %zu (kind %d) has revision %lld, but %lld was known when it began", number, op->kind,
                  (long long)op->rev, (long long)op->floor);
    if (op->rev > h->heard)
        h->heard = op->rev;
}

void history_reopen_after(struct history *h, mvcc_rev rev)
{
    for (struct op *op = h->ops; op < h->ops + h->count; op++)
        if (op->kind < OP_READ && (op->state == OP_REFUSED || (op->state == OP_DONE && op->rev > rev)))
            op->state = OP_UNKNOWN;
}

void history_drop_after(struct history *h, mvcc_rev rev)
{
    for (size_t i = 0; i < h->count; i++) {
        struct op *op = &h->ops[i];
        if (op->state == OP_DONE && op->rev > rev)
            op->state = OP_LOST;
        if (op->floor > rev)
            op->floor = rev;
    }
    if (h->heard > rev)
        h->heard = rev;
    if (h->rejected_rollback > rev)
        h->rejected_rollback = 0;
    notes_drop_after(&h->notes, rev);
}

/* ---- keys and values ---- */

size_t sim_key(unsigned key, char ret_key[8])
{
    return (size_t)snprintf(ret_key, 8, "k%u", key);
}

struct slice sim_value(const struct history *h, uint64_t id, uint8_t ret_value[SIM_VALUE_BYTES_MAX])
{
    size_t len = 8 + (size_t)(id * 2654435761u % h->lengths) * ((SIM_VALUE_BYTES_MAX - 8) / h->lengths);

    memset(ret_value, (int)(id / 64), len); /* neighbours differ in little: a patch is short */
    put_le64(ret_value, id);
    return slice_of(ret_value, len);
}

uint64_t sim_value_id(const struct history *h, struct slice value)
{
    uint8_t expected[SIM_VALUE_BYTES_MAX];
    uint64_t id = value.len >= 8 ? get_le64(value.data) : 0;

    SIM_ASSERT(id && slice_equal(value, sim_value(h, id, expected)), "responses: no client wrote this value");
    return id;
}

uint64_t history_id_at(const struct history *h, unsigned key, mvcc_rev rev)
{
    size_t low = 0, high = h->notes.count;

    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (h->notes.changes[mid].rev < rev)
            low = mid + 1;
        else
            high = mid;
    }
    while (low < h->notes.count && h->notes.changes[low].rev == rev && h->notes.changes[low].key != key)
        low++;
    return low < h->notes.count && h->notes.changes[low].rev == rev ? h->notes.changes[low].id : 0;
}

/* ---- what was changed ---- */

static void add_note(struct timeline *t, const struct note *n)
{
    struct moment *m = &t->at[n->rev];
    unsigned key = n->key;

    SIM_ASSERT(key < SIM_KEYS, "a change of key %u at %lld", key, (long long)n->rev);
    SIM_CHECK(!n->id || !m->id[key] || m->rev[key] == n->rev || n->time_ns > t->when_ns[key] ||
                  n->time_ns < t->when_ns[key] - MVCC_TIME_AHEAD_MAX_NS,
              "times: key %u changes at revision %lld, and its time does not advance", key, (long long)n->rev);
    t->when_ns[key] = n->time_ns;
    m->rev[key] = n->id ? n->rev : 0;
    SIM_CHECK(n->id || m->id[key], "responses: revision %lld deletes a key that does not exist", (long long)n->rev);
    m->id[key] = n->id;
    SIM_ASSERT(n->id <= t->history->count, "responses: a value is from operation %llu, which does not exist", (unsigned long long)n->id);
    if (n->id)
        t->writers[n->rev] = n->id;
}

static struct timeline timeline_of(const struct history *h)
{
    const struct notes *n = &h->notes;
    struct timeline t = {.last = n->last, .history = h};
    size_t next = 0;

    t.at = mem_zero((size_t)(t.last + 1) * sizeof *t.at);
    t.writers = mem_zero((size_t)(t.last + 1) * sizeof *t.writers);
    t.applied_at = mem_zero((h->count + 1) * sizeof *t.applied_at);
    t.tried_for = mem_zero((h->count + 1) * sizeof *t.tried_for);
    for (mvcc_rev rev = 2; rev <= t.last; rev++) {
        t.at[rev] = t.at[rev - 1];
        while (next < n->count && n->changes[next].rev == rev)
            if (n->changes[next++].key < NOTE_FILES)
                add_note(&t, &n->changes[next - 1]);
    }
    for (const struct op *op = h->ops; op < h->ops + h->count; op++)
        if (op->state == OP_DONE && op->deleted && op->rev <= t.last && !t.writers[op->rev])
            t.writers[op->rev] = op->id;
    return t;
}

static void timeline_fini(struct timeline *t)
{
    free(t->at);
    free(t->writers);
    free(t->applied_at);
    free(t->tried_for);
}

/* ---- every revision is the effect of one write, with or without a response ---- */

static void set_key(struct moment *m, unsigned key, uint64_t id, mvcc_rev rev)
{
    m->id[key] = id;
    m->rev[key] = id ? rev : 0;
}

static unsigned delete_end(const struct op *op)
{
    return op->kind == OP_DELETE ? op->key + 1 : op->other;
}

static bool compares(const struct op *op)
{
    return op->kind == OP_COMPARE_PUT || op->kind == OP_NESTED;
}

/* Returns whether the write turns the keys of the previous revision into those of `rev`. */
static bool explains(const struct timeline *t, const struct op *op, mvcc_rev rev)
{
    struct moment m = t->at[rev - 1];

    if (compares(op) && m.rev[op->key] != op->expected)
        return false;
    for (unsigned k = op->key; k < (is_delete(op) ? delete_end(op) : op->key + 1); k++)
        set_key(&m, k, is_delete(op) ? 0 : op->id, rev);
    if (op->kind == OP_PUT_PAIR || op->kind == OP_NESTED)
        set_key(&m, op->other, op->kind == OP_PUT_PAIR || m.rev[op->other] == op->expected_other ? op->id : 0, rev);
    return memcmp(&m, &t->at[rev], sizeof m) == 0;
}

/*
 * A delete leaves no value that names it, and several without a response may explain the same revisions. So this assigns one to `rev`,
 * and moves earlier assignments if it has to (an augmenting path of a bipartite matching). `goal` is the revision that started the search.
 */
static bool find_delete(struct timeline *t, mvcc_rev rev, mvcc_rev goal)
{
    for (size_t i = 0; i < t->history->count; i++) {
        const struct op *op = &t->history->ops[i];

        if (!is_delete(op) || (op->state != OP_UNKNOWN && op->state != OP_OPEN))
            continue;
        if (op->floor >= rev || t->tried_for[i] == goal || !explains(t, op, rev))
            continue;
        t->tried_for[i] = goal;
        if (t->applied_at[i] && !find_delete(t, t->applied_at[i], goal))
            continue;
        t->applied_at[i] = rev;
        return true;
    }
    return false;
}

static void check_revision(struct timeline *t, mvcc_rev rev)
{
    size_t number = t->writers[rev] - 1;
    const struct op *op;

    if (!t->writers[rev]) {
        SIM_CHECK(memcmp(&t->at[rev], &t->at[rev - 1], sizeof *t->at) == 0 || find_delete(t, rev, rev),
                  "deletes: revision %lld has a delete that was rejected, never requested or applied before", (long long)rev);
        return;
    }
    op = &t->history->ops[number];
    SIM_CHECK(!t->applied_at[number], "exactly once: operation %zu was applied twice", number);
    SIM_CHECK(op->state != OP_REFUSED && op->state != OP_LOST,
              "rejected writes: operation %zu was rejected or dropped, but its value is in the store", number);
    SIM_CHECK(explains(t, op, rev), "effects: revision %lld does not have exactly the changes of operation %zu", (long long)rev, number);
    t->applied_at[number] = rev;
}

/* ---- responses ---- */

/* What it says was there before. */
static void check_seen(const struct op *op, size_t number, const struct moment *at, unsigned key)
{
    SIM_CHECK(at->id[key] == op->seen[key] && at->rev[key] == op->seen_rev[key],
              "responses: operation %zu of revision %lld saw the value of %llu in key %u instead of that of %llu", number,
              (long long)op->rev, (unsigned long long)op->seen[key], key, (unsigned long long)at->id[key]);
}

static void check_delete(const struct op *op, size_t number, const struct moment *before)
{
    int64_t there = 0;

    for (unsigned k = op->key; k < delete_end(op); k++) {
        check_seen(op, number, before, k);
        there += before->id[k] != 0;
    }
    SIM_CHECK(op->deleted == there, "responses: delete %zu counts %lld keys instead of %lld", number, (long long)op->deleted,
              (long long)there);
}

static void check_write(const struct timeline *t, const struct op *op, size_t number)
{
    bool changes = has_changed(op);
    bool is_there = op->rev <= t->last && (!changes || t->applied_at[number] == op->rev);
    const struct moment *before;

    SIM_CHECK(is_there, "lost write: the history lacks operation %zu, acknowledged at revision %lld", number, (long long)op->rev);
    if (!is_there)
        return;
    before = &t->at[op->rev - changes];
    if (compares(op) && !changes)
        SIM_CHECK(before->rev[op->key] != op->expected && !t->applied_at[number],
                  "responses: operation %zu failed although its compare was true", number);
    if (op->kind == OP_PUT)
        check_seen(op, number, before, op->key);
    if (is_delete(op))
        check_delete(op, number, before);
    if (op->kind != OP_NESTED)
        return;
    for (unsigned k = 0; k < SIM_KEYS; k++)
        check_seen(op, number, &t->at[op->rev], k);
    SIM_CHECK(!changes || op->other_put == (before->rev[op->other] == op->expected_other),
              "responses: operation %zu reports the wrong nested branch", number);
}

static void check_read(const struct timeline *t, const struct op *op, size_t number)
{
    SIM_ASSERT(op->rev <= t->last, "reads: read %zu saw revision %lld; the store ends at %lld", number, (long long)op->rev,
              (long long)t->last);
    for (unsigned k = 0; k < SIM_KEYS; k++)
        SIM_CHECK(t->at[op->rev].id[k] == op->seen[k] && t->at[op->rev].rev[k] == op->seen_rev[k],
                  "reads: read %zu of key %u at revision %lld saw the value of revision %lld instead of %lld", number, k,
                  (long long)op->rev, (long long)op->seen_rev[k], (long long)t->at[op->rev].rev[k]);
}

static void check_watch(const struct timeline *t, const struct op *op, size_t number)
{
    SIM_CHECK(op->rev <= t->last && notes_changes(&t->history->notes, op->expected, op->rev) == op->changes,
              "watches: watch %zu of revisions %lld to %lld saw wrong events", number, (long long)op->expected, (long long)op->rev);
}

void history_check(const struct history *h)
{
    struct timeline t = timeline_of(h);

    for (mvcc_rev rev = 2; rev <= t.last; rev++)
        check_revision(&t, rev);
    for (size_t i = 0; i < h->count; i++) {
        const struct op *op = &h->ops[i];
        if (op->state != OP_DONE)
            continue;
        if (op->kind == OP_WATCH)
            check_watch(&t, op, i);
        else if (op->kind == OP_READ || op->kind == OP_READ_LOCAL || op->kind == OP_READ_PAST)
            check_read(&t, op, i);
        else
            check_write(&t, op, i);
    }
    timeline_fini(&t);
}

static void check_keys(const struct timeline *t, struct mvcc *store, mvcc_rev rev)
{
    for (unsigned k = 0; k < SIM_KEYS; k++) {
        char name[8];
        struct mvcc_kv kv = {0};
        enum status st = mvcc_get(store, slice_of(name, sim_key(k, name)), rev, true, &kv);
        SIM_CHECK(st == ST_OK || st == ST_NOT_FOUND, "unprovoked error: key %u at revision %lld: %s", k, (long long)rev, status_text(st));
        SIM_CHECK(kv.mod_rev == t->at[rev].rev[k] && (st == ST_OK ? sim_value_id(t->history, kv.value) : 0) == t->at[rev].id[k],
                  "equal state: a store has key %u of revision %lld at revision %lld, and it was changed at %lld", k, (long long)kv.mod_rev, (long long)rev,
                  (long long)t->at[rev].rev[k]);
    }
}

void history_check_store(const struct history *h, struct mvcc *store)
{
    struct timeline t = timeline_of(h);
    mvcc_rev first = mvcc_compact_revision(store) > 1 ? mvcc_compact_revision(store) : 1;
    uint32_t changes;
    enum status st = sim_changes(store, first, t.last, &changes);

    SIM_CHECK(mvcc_revision(store) == t.last, "equal state: a store ends at revision %lld instead of %lld", (long long)mvcc_revision(store),
              (long long)t.last);
    SIM_CHECK(st == ST_OK, "unprovoked error: history: %s", status_text(st));
    SIM_CHECK(changes == notes_changes(&h->notes, first, t.last), "equal state: a store has wrong changes after revision %lld",
              (long long)first);
    check_keys(&t, store, first);
    check_keys(&t, store, t.last);
    timeline_fini(&t);
}

void history_check_expiry(int64_t lease, int64_t until_ns, int64_t now_ns)
{
    SIM_CHECK(now_ns >= until_ns, "leases: lease %lld ends %lld ms early", (long long)lease, (long long)((until_ns - now_ns) / NS_PER_MS));
}
