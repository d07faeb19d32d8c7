/* SPDX-License-Identifier: Apache-2.0 */
/* The result of an entry depends only on the entry and on the state before it. */
#include "raftd/state/state_apply.h"

#include "common/cleanup.h"
#include "common/planted.h"
#include "raftd/state/auth/index_growth.h"
#include "raftd/state/auth/write_gate.h"
#include "raftd/state/commands/auth_commands.h"
#include "raftd/state/commands/lease_commands.h"
#include "raftd/state/kv/author.h"

void state_begin_entry(struct state *s, const struct raft_entry *e, int64_t now_ns)
{
    s->index = e->index;
    s->now_ns = now_ns;
    leases_on_term(&s->leases, e->term, e->index, now_ns);
}

/* ---- commands ---- */

static const ProtobufCMessage *decode(const struct command_row *row, struct slice payload, const struct apply_input *input)
{
    if (row->nests && input->header.level < LEVEL_0_2)
        return command_decode(row, input->arena, kv_hide_patches(input->arena, row->request, payload));
    return input->decoded ? input->decoded : command_decode(row, input->arena, payload);
}

/* A command that was proposed just before the cluster version rose carries no budget, and gets only the fixed limits. */
static struct kv_budget budget_of(const struct state *s, const struct command *c)
{
    if (s->members.level < LEVEL_0_4)
        return (struct kv_budget){0};
    return c->level < COMMAND_BUDGET_LEVEL ? KV_BUDGET_FIXED : kv_budget_of((uint64_t)c->memory_kib << 10, (uint64_t)c->disk_kib << 10);
}

/* A grant has no ceilings, and does not change the counter. Its user is still charged. */
static void count_growth(struct state *s)
{
    struct apply_result *r = s->result;

    s->members.index_growth += s->growth.new_keys + s->growth.repairs;
    r->growth = s->growth;
    r->growth.repairs += s->kind == COMMAND_LEASE_GRANT ? LEASE_MEMORY_FACTOR * LEASE_BYTES : 0;
    if (r->growth.new_keys || r->growth.repairs)
        r->growing_user = index_user(&s->who);
}

static enum status execute(struct state *s, const struct command *c)
{
    const struct command_row *row = command_row_of(c->kind);
    const ProtobufCMessage *request;
    struct kv_header header = s->input->header;
    enum status st;

    if (!row || !command_is_enabled(s, row))
        return ST_UNKNOWN_METHOD; /* as in the programs of the current cluster version */
    if (command_is_blocked(s, row))
        return ST_CORRUPT_CLUSTER;
    if (s->input->header.level < LEVEL_0_2)
        mvcc_outlast_all(s->store);
    if (s->members.level >= LEVEL_0_4) {
        header.write_fn = write_gate_check;
        header.write_arg = s;
    }
    request = decode(row, c->payload, s->input);
    st = request ? state_authorize_entry(s, row, request, c) : ST_BAD_MESSAGE;
    if (row->has_budget)
        header.budget = budget_of(s, c);
    if (st == ST_OK)
        st = row->apply_fn(s, &header, request, s->input->response);
    /* A write can fail only in its response, which just one member makes. */
    if (!state_is_applying(s) && (st == ST_OK || mvcc_has_changes(s->store)))
        count_growth(s);
    if (st == ST_OK && row->describe_fn) {
        s->result->audit.act = row->name;
        row->describe_fn(request, &s->result->audit);
    }
    return st;
}

enum apply_progress state_apply_command(struct state *s, const struct raft_entry *e, const struct command *c,
                                        const struct apply_input *input, struct apply_result *ret_result)
{
    enum status st;

    if (state_is_applying(s)) {
        mvcc_resume(s->store);
    } else {
        mvcc_begin(s->store, e->index, e->term, c->time_ns);
        if (s->members.level >= LEVEL_0_7)
            mvcc_correct_future_times(s->store);
        buf_clear(&s->author);
        author_encode(c->principal, &s->author);
        mvcc_set_author(s->store, buf_slice(&s->author));
        memset(s->added, 0, sizeof s->added);
        s->added_leased_bytes = s->command_bytes = 0;
        if (s->passed_leases.count)
            chunk_table_fini(&s->passed_leases);
        s->growth = (struct index_bytes){0};
        s->quota_log2 = c->quota_log2;
    }
    if (!principal_decode(c->principal, &s->who))
        s->who = (struct principal){0};
    *ret_result = (struct apply_result){0};
    s->kind = c->kind;
    s->ceilings = c->level >= COMMAND_CEILING_LEVEL && s->members.level >= LEVEL_0_5 ? &c->ceilings : NULL;
    s->input = input;
    s->result = ret_result;
    st = ret_result->status = execute(s, c);
    s->ceilings = NULL;
    s->input = NULL;
    s->result = NULL;
    if (state_is_applying(s)) {
        mvcc_rest(s->store);
        return APPLY_CONTINUES;
    }
    lease_end_unused(s);
    lease_view_release(s);
    if ((st != ST_CORRUPT && st != ST_IO) || PLANTED(unreadable_skipped)) {
        mvcc_end(s->store);
        return APPLY_DONE;
    }
    /* The other members can read the record. Skipping the entry here would make this one differ from them. */
    if (mvcc_has_changes(s->store))
        return APPLY_TORN;
    mvcc_cancel(s->store);
    return APPLY_UNREADABLE;
}

/* ---- configuration changes ---- */

enum status state_check_conf(const struct state *s, const struct raft_entry *e, struct arena *arena, struct conf_entry *c)
{
    enum status st = ST_OK;

    c->is_leave = membership_is_leave(e, &c->change);
    if (!c->is_leave) {
        st = membership_decode(arena, e, &c->membership);
        if (st == ST_OK)
            st = membership_judge(&s->members, &c->membership);
        if (st == ST_OK)
            st = state_authorize_membership(s, &c->membership);
        c->change = c->membership.core;
    }
    return st == ST_OK ? raft_conf_changed(&s->members.conf, &c->change, &c->conf) : st;
}

static void change_members(struct state *s, const struct raft_entry *e, const struct conf_entry *c)
{
    if (c->is_leave)
        s->members.conf = c->conf;
    else
        membership_apply(&s->members, &c->membership.change, &c->conf);
    if (membership_is_add(c->membership.change.kind))
        s->members.level_opposed = e->index; /* the version of the new member's program is not known yet */
    s->cluster_changed = true;
}

void state_apply_conf(struct state *s, const struct raft_entry *e, const struct conf_entry *c)
{
    mvcc_begin(s->store, e->index, e->term, 0);
    mvcc_end(s->store);
    if (c)
        change_members(s, e, c);
}

/* ---- forecasts ---- */

void state_forecast_init(struct state *forecast, const struct state *s)
{
    CLEANUP(buf_fini) struct buf users = {0};

    *forecast = (struct state){.program_level = s->program_level, .tokens = tokens_new(0)};
    members_copy(&forecast->members, &s->members);
    auth_encode(&s->auth, &users);
    INVARIANT(auth_decode(&forecast->auth, buf_slice(&users)) == ST_OK);
}

void state_forecast_fini(struct state *forecast)
{
    members_fini(&forecast->members);
    auth_fini(&forecast->auth);
    tokens_free(forecast->tokens);
}

static void forecast_command(struct state *s, const struct command *c, struct arena *arena)
{
    const struct command_row *row = command_row_of(c->kind);
    const ProtobufCMessage *request;
    struct apply_result result = {0};

    if (!row || !row->changes_cluster)
        return;
    if (!command_is_enabled(s, row) || command_is_blocked(s, row))
        return;
    request = command_decode(row, arena, c->payload);
    s->kind = c->kind;
    s->result = &result;
    if (request && state_authorize_entry(s, row, request, c) == ST_OK)
        (void)row->apply_fn(s, NULL, request, NULL);
    s->result = NULL;
}

enum status state_forecast_entry(struct state *forecast, const struct raft_entry *e)
{
    struct conf_entry change = {0};
    struct command c;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    forecast->index = e->index;
    if (e->type == RAFT_ENTRY_CONF) {
        RETURN_IF_ERROR(state_check_conf(forecast, e, &arena, &change));
        change_members(forecast, e, &change);
    } else if (command_parse(e, &c)) {
        forecast_command(forecast, &c, &arena);
    }
    return ST_OK;
}
