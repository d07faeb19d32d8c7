/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A client whose requests come from the generator (tests/generator/generator.h), for every kind of command. It is confined to keys, leases
 * and users of its own, and ignores the responses. The checks compare the changes of all members, and a member that aborts is an alarm.
 */
#include "proto/wire_read.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/state.h"
#include "tests/generator/generator.h"
#include "tests/sim/run.h"

#define BURST_MAX 12
#define KEYS_MAX 60 /* with more, it adds no keys, so that the live data fits the quota */
#define RECORD_BYTES 120u
#define TXN_OPS 20u

static void on_done(void *arg, enum status st, struct slice response)
{
    (void)response;
    SIM_COUNT(GENERATED, st == ST_OK);
    SIM_COUNT(GENERATED_MOVES, st == ST_OK && arg);
}

/* The checks must know of a compaction beforehand. */
static bool admit_compaction(const struct run *run, struct sim_member *m, struct slice payload)
{
    mvcc_rev rev = (mvcc_rev)wire_find(payload, 1).value;

    if (!run->has_compactions || rev > mvcc_revision(m->store))
        return false;
    if (rev > m->cluster->rules.compactable)
        m->cluster->rules.compactable = rev;
    return true;
}

static void propose(struct run *run, struct sim_member *m, const struct request *r)
{
    const struct state *s = node_state(m->node);
    struct principal who = {.user = slice_of_text(r->user ? r->user : ""), .auth_revision = auth_revision(&s->auth)};

    if (r->kind == COMMAND_COMPACT && !admit_compaction(run, m, r->payload))
        return;
    world_trace(m->world, "%u gets a generated %s", m->number, command_row_of(r->kind)->name);
    if (node_propose(m->node, r->user ? &who : NULL, r->kind, r->payload, client_deadline_ns(m), on_done,
                     r->kind == COMMAND_MOVE ? m : NULL, NULL) == ST_OK)
        member_run(m);
}

static bool is_set_up(const struct generator *g)
{
    return auth_find_user(&g->state->auth, BYTES("bob")) != NULL;
}

void generated_send(struct run *run, struct sim_member *m)
{
    struct arena arena;
    struct generator g = {.choices = &(struct choices){.rng = &m->world->rng},
                          .arena = &arena,
                          .state = node_state(m->node),
                          .record_bytes_max = RECORD_BYTES,
                          .request_bytes_max = 2 * RECORD_BYTES,
                          .txn_ops_max = TXN_OPS,
                          .is_confined = true};
    bool sets_up = !is_set_up(&g) || world_chance(m->world, 100);
    uint64_t life = m->life;
    struct request r;

    arena_init(&arena);
    if (records_read(m->store, BYTES(CONFINED_MARK), &arena, &g.keys) != ST_OK)
        rules_on_corruption(m, "the generator cannot read its keys");
    for (unsigned i = 0; sets_up && member_is_awake(m) && m->life == life && generate_setup(&g, i, &r); i++)
        propose(run, m, &r);
    for (int64_t left = world_between(m->world, 1, BURST_MAX); left && member_is_awake(m) && m->life == life; left--) {
        r = generate_command(&g);
        if (g.keys.count < KEYS_MAX || (r.kind != COMMAND_PUT && r.kind != COMMAND_TXN && r.kind != COMMAND_COMMIT))
            propose(run, m, &r);
    }
    arena_fini(&arena);
}
