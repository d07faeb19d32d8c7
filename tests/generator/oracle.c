/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/generator/oracle.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"

void oracle_fail(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
    abort();
}

/* A long run of one byte is shortened. */
const char *oracle_quote(struct slice bytes)
{
    static char text[8192];
    size_t len = 0, run;

    for (size_t i = 0; i < bytes.len && len < sizeof text - 40; i += run) {
        for (run = 1; i + run < bytes.len && bytes.data[i + run] == bytes.data[i];)
            run++;
        run = run < 8 ? 1 : run;
        len += (size_t)snprintf(text + len, 5, isprint(bytes.data[i]) ? "%c" : "\\x%02x", bytes.data[i]);
        if (run > 1)
            len += (size_t)snprintf(text + len, 30, "{%zu}", run);
    }
    text[len] = '\0';
    return text;
}

void oracle_init(struct oracle *o, const struct oracle_limits *limits)
{
    *o = (struct oracle){.limits = *limits,
                         .model = {.now = {.revision = 1, .compacted = -1}, .record_bytes_max = limits->record_bytes_max}};
    o->model.history = o->history = mem_grow(NULL, &o->history_cap, 2, sizeof *o->history);
    o->history[0] = o->history[1] = (struct records){0};
    arena_init(&o->lasting);
    arena_init(&o->scratch);
}

void oracle_fini(struct oracle *o)
{
    free(o->history);
    arena_fini(&o->lasting);
    arena_fini(&o->scratch);
}

/* ---- states ---- */

static void check_lease_keys(const struct leases *table, struct records keys, int64_t id)
{
    struct chunk_table_cursor cursor = lease_keys(table, id);
    struct slice key;

    FOR_EACH_RECORD (r, keys)
        if (r->lease == id && !(lease_next_key(table, id, &cursor, &key) && slice_equal(key, r->key)))
            oracle_fail("leases: the table of lease %lld lacks %s", (long long)id, oracle_quote(r->key));
    if (lease_next_key(table, id, &cursor, &key))
        oracle_fail("leases: the table of lease %lld has %s, and the store does not", (long long)id, oracle_quote(key));
}

/* Reads the keys and the leases, and checks that they agree. */
static struct model_state observe(const struct state *s, struct arena *arena)
{
    const struct leases *table = state_leases(s);
    struct model_lease *leases = arena_alloc(arena, (leases_count(table) + 1) * sizeof *leases);
    struct model_state seen = {.revision = mvcc_revision(s->store), .compacted = mvcc_compact_revision(s->store), .leases = leases};
    struct chunk_table_cursor cursor = {0};
    const struct lease *l;

    INVARIANT(records_read(s->store, BYTES(""), arena, &seen.keys) == ST_OK);
    while ((l = leases_next_by_end(table, &cursor))) {
        INVARIANT(seen.lease_count < leases_count(table));
        leases[seen.lease_count++] = (struct model_lease){l->id, l->ttl_s, l->renewed};
        check_lease_keys(table, seen.keys, l->id);
    }
    FOR_EACH_RECORD (r, seen.keys)
        if (r->lease && !leases_find(table, r->lease))
            oracle_fail("leases: %s has the lease %lld, which does not exist", oracle_quote(r->key), (long long)r->lease);
    return seen;
}

static void compare_keys(struct oracle *o, struct records expected, struct records seen)
{
    for (size_t i = 0; i < expected.count || i < seen.count; i++) {
        int order = i == seen.count ? -1 : i == expected.count ? 1 : slice_compare(expected.items[i].key, seen.items[i].key);
        const struct record *e, *r;

        if (order)
            oracle_fail("keys: the store %s %s", order < 0 ? "lacks" : "should not have",
                        oracle_quote((order < 0 ? expected : seen).items[i].key));
        e = &expected.items[i];
        r = &seen.items[i];
        if (e->mod_rev != r->mod_rev || e->create_rev != r->create_rev || e->version != r->version)
            oracle_fail("keys: %s has wrong revisions", oracle_quote(r->key));
        if (e->lease != r->lease || !slice_equal(e->user, r->user))
            oracle_fail("keys: %s has a wrong %s", oracle_quote(r->key), e->lease != r->lease ? "lease" : "author");
        if (model_value_matches(e, r->value, &o->scratch))
            continue;
        fprintf(stderr, "the model has the value: %s\n", oracle_quote(e->value));
        fprintf(stderr, "the store has the value: %s\n", oracle_quote(r->value));
        oracle_fail("keys: %s has a wrong value", oracle_quote(r->key));
    }
}

static void compare(struct oracle *o, const struct model_state *expected, const struct model_state *seen)
{
    size_t equal = 0;

    compare_keys(o, expected->keys, seen->keys);
    if (expected->revision != seen->revision || expected->compacted != seen->compacted)
        oracle_fail("keys: the store has a wrong revision or compact revision");
    for (size_t i = 0; i < expected->lease_count; i++)
        for (size_t k = 0; k < seen->lease_count; k++)
            equal += memcmp(&expected->leases[i], &seen->leases[k], sizeof *seen->leases) == 0;
    if (equal != expected->lease_count || equal != seen->lease_count)
        oracle_fail("leases: %zu of %zu leases are as expected, and there should be %zu", equal, seen->lease_count, expected->lease_count);
}

void oracle_check_state(struct oracle *o, const struct state *s)
{
    struct model_state seen = observe(s, &o->scratch);

    compare(o, &o->model.now, &seen);
    arena_reset(&o->scratch);
}

static const struct fact *keep_facts(struct oracle *o, const struct model_state *from)
{
    struct fact *facts = arena_alloc(&o->lasting, (from->fact_count + 1) * sizeof *facts);

    for (size_t i = 0; i < from->fact_count; i++) {
        struct fact *f = &facts[i];

        *f = from->facts[i];
        f->user = arena_copy(&o->lasting, f->user);
        f->role = arena_copy(&o->lasting, f->role);
        f->key = arena_copy(&o->lasting, f->key);
        f->range_end = arena_copy(&o->lasting, f->range_end);
    }
    return facts;
}

/* The store's keys also have the values that the model does not predict to the byte. Rights always come from the model. */
static void advance(struct oracle *o, const struct model_state *predicted, struct model_state seen)
{
    seen.has_auth = predicted->has_auth;
    seen.fact_count = predicted->fact_count;
    seen.facts = predicted->facts == o->model.now.facts ? predicted->facts : keep_facts(o, predicted);
    INVARIANT(seen.revision == o->model.now.revision || seen.revision == o->model.now.revision + 1);
    o->model.history = o->history = mem_grow(o->history, &o->history_cap, (size_t)seen.revision + 1, sizeof *o->history);
    o->history[seen.revision] = seen.keys;
    o->model.now = seen;
}

/* ---- results ---- */

static bool is_over_budget(enum status st)
{
    return st == ST_OVER_MEMORY || st == ST_MOVE_TOO_LARGE || st == ST_INDEX_FULL || st == ST_NO_SPACE || st == ST_LEASE_LIMIT ||
           st == ST_LEASE_NAME_LIMIT || st == ST_LOCK_LIMIT || st == ST_REPORT_LIMIT;
}

static void check_rejection(const struct oracle *o, const struct state *s, const struct verdict *v, enum status st)
{
    if (v->forbidden || v->may_fail[st] || (o->limits.has_budgets && is_over_budget(st)) ||
        (st == ST_CORRUPT_CLUSTER && members_is_corrupt(&s->members)))
        return;
    oracle_fail("rejections: a valid and permitted request fails with: %s", status_text(st));
}

static void check_acceptance(struct oracle *o, const struct verdict *v, const struct model_state *seen)
{
    if (v->forbidden)
        oracle_fail("acceptance: a command succeeds although %s", v->forbidden);
    compare(o, &v->after, seen);
    FOR_EACH_RECORD (r, seen->keys)
        if (r->mod_rev > o->model.now.revision && r->key.len + r->value.len > o->limits.record_bytes_max)
            oracle_fail("limits: the record of %s has %zu bytes", oracle_quote(r->key), r->key.len + r->value.len);
}

void oracle_check_entry(struct oracle *o, const struct state *s, const struct command *c, enum status st)
{
    struct model_command command = {.kind = c->kind, .payload = c->payload, .index = s->index, .is_from_member = !c->principal.len};
    bool is_modelled = s->members.level >= LEVEL_0_6;
    struct model_state seen;
    struct principal who = {0};
    struct verdict v;

    if (principal_decode(c->principal, &who)) {
        command.user = who.user;
        command.rollback_rev = who.rollback_rev;
    }
    v = model_evaluate(&o->model, &command, &o->scratch);
    v.may_fail[ST_AUTH_OLD_REVISION] |= who.auth_revision && who.auth_revision < auth_revision(&s->auth);
    if (st != ST_OK) {
        if (is_modelled)
            check_rejection(o, s, &v, st);
        oracle_check_state(o, s);
        return;
    }
    seen = observe(s, &o->lasting);
    if (is_modelled)
        check_acceptance(o, &v, &seen);
    seen.transient_rev = is_modelled ? v.after.transient_rev : seen.revision;
    advance(o, &v.after, seen);
    arena_reset(&o->scratch);
}

static bool has_space_alarm(const struct members *m)
{
    for (unsigned i = 0; i < m->count; i++)
        if (m->list[i].no_space)
            return true;
    return false;
}

void oracle_check_refusal(struct oracle *o, const struct state *s, const struct model_command *c, enum status st)
{
    struct verdict v = model_evaluate(&o->model, c, &o->scratch);

    v.may_fail[ST_REQUEST_TOO_LARGE] |= c->payload.len > o->limits.request_bytes_max || v.patched_bytes > o->limits.request_bytes_max;
    v.may_fail[ST_TOO_MANY_OPS] |= v.parts > o->limits.txn_ops_max;
    v.may_fail[ST_NO_SPACE] |= has_space_alarm(&s->members);
    check_rejection(o, s, &v, st);
    arena_reset(&o->scratch);
}
