/* SPDX-License-Identifier: Apache-2.0 */
/* A run of bare cores: a storm of faults, and then the progress check. */
#include <stdlib.h>

#include "raft/conf_change.h"
#include "tests/sim/cores.h"

#define PROGRESS_TICKS 1000
#define STRANDED_TICKS 200 /* after which the operator looks for voters that need removed members */
#define RETRY_TICKS 4
#define ASKERS 3
#define VALUE_BYTES_MAX 40 /* of a proposal, behind its number */
#define PROPOSALS_AT_ONCE 5 /* of one that asks, now and then */
#define AIM_TICKS 4 /* what strikes a new leader does within that */

struct cores_run {
    struct cores cores;
    int64_t fault_ns, outage_ns, think_ns;
    unsigned change_chance;   /* of a thousand things that are asked */
    unsigned separate_chance; /* of a thousand faults, beyond its share */
    unsigned aim;             /* of a thousand new leaders, how many draw a fault */
};

/* ---- what clients ask ---- */

static struct sim_core *draw_core(struct cores *s, bool leader)
{
    unsigned from = (unsigned)rng_below(&s->world.rng, s->count);

    for (unsigned i = 0; leader && i < s->count; i++) {
        struct sim_core *m = &s->members[(from + i) % s->count];
        if (m->raft && m->raft->role == RAFT_LEADER)
            return m;
    }
    return &s->members[from];
}

/* Any change, and often that to leave a joint configuration. */
static void propose_change(struct cores *s, struct sim_core *m)
{
    static const enum raft_change_type types[] = {RAFT_CHANGE_ADD_VOTER, RAFT_CHANGE_ADD_VOTER, RAFT_CHANGE_ADD_VOTER,
                                                  RAFT_CHANGE_ADD_LEARNER, RAFT_CHANGE_ADD_LEARNER, RAFT_CHANGE_REMOVE};
    struct raft_conf_change change = {0};
    struct raft_entry *e;

    if (world_chance(&s->world, 700)) {
        change.count = (unsigned)world_between(&s->world, 1, 3);
        change.transition = (enum raft_transition)rng_below(&s->world.rng, RAFT_TRANSITION_JOINT_EXPLICIT + 1);
    }
    for (unsigned i = 0; i < change.count; i++)
        change.changes[i] = (struct raft_change){types[rng_below(&s->world.rng, sizeof types / sizeof *types)],
                                                 1 + rng_below(&s->world.rng, s->count)};
    e = raft_conf_change_encode(&change);
    if (raft_propose(m->raft, &e, 1) == ST_OK)
        world_trace(&s->world, "%u is asked for a change of %u (transition %d)", m->number, change.count, (int)change.transition);
    raft_entry_unref(e);
    core_run(m);
}

static void next_question(void *arg, uint64_t number)
{
    struct cores_run *run = arg;
    struct cores *s = &run->cores;
    struct world *w = &s->world;
    struct sim_core *m = draw_core(s, world_chance(w, 400));

    if (world_is_awake(w, m->number)) {
        if (s->changes && world_chance(w, run->change_chance))
            propose_change(s, m);
        else if (world_chance(w, 550))
            core_propose(m, world_chance(w, 100) ? PROPOSALS_AT_ONCE : 1);
        else
            core_read(m);
    }
    world_within(w, run->think_ns, &w->phase, next_question, run, number);
}

/* ---- what goes wrong ---- */

static void on_restart(void *arg, uint64_t number)
{
    core_start(&((struct cores *)arg)->members[number]);
}

static int64_t outage_end(struct cores_run *run)
{
    return run->cores.world.now_ns + world_between(&run->cores.world, 0, run->outage_ns);
}

static void crash(struct cores_run *run, struct sim_core *m)
{
    struct world *w = &run->cores.world;
    struct core_remains remains = {.batches = (size_t)rng_below(&w->rng, m->batch_count + 1)};

    remains.has_unsynced = world_chance(w, 500);
    remains.has_mark = world_chance(w, 500);
    core_crash(m, remains);
    m->is_old_release = world_chance(w, 150);
    world_within(&run->cores.world, run->outage_ns, m->actor, on_restart, &run->cores, m->number);
}

static void crash_all(struct cores_run *run, struct sim_core *m)
{
    (void)m;
    for (unsigned i = 0; i < run->cores.count; i++)
        if (run->cores.members[i].raft)
            crash(run, &run->cores.members[i]);
}

/* One of a run: a majority that forgot could elect nobody. */
static void lose_log(struct cores_run *run, struct sim_core *m)
{
    if (run->cores.changes || run->cores.founders < 3 || run->cores.lost)
        return;
    crash(run, m);
    core_lose_log(m);
}

static void pause_core(struct cores_run *run, struct sim_core *m)
{
    m->actor->paused_until_ns = outage_end(run);
}

static void stall_store(struct cores_run *run, struct sim_core *m)
{
    m->stalled_until_ns = outage_end(run);
}

static void separate(struct cores_run *run, struct sim_core *m)
{
    world_separate(&run->cores.world, m->number, run->cores.count);
}

static void join(struct cores_run *run, struct sim_core *m)
{
    (void)m;
    world_heal(&run->cores.world);
}

/* What an owner may do at any time. */
static void transfer(struct cores_run *run, struct sim_core *m)
{
    if (raft_transfer_leader(m->raft, 1 + rng_below(&run->cores.world.rng, run->cores.count)) == ST_OK)
        core_run(m);
}

static void campaign(struct cores_run *run, struct sim_core *m)
{
    core_rules_on_lost(&run->cores.rules, m->number, m->raft->leader);
    raft_campaign(m->raft);
    core_run(m);
}

static void forget_leader(struct cores_run *run, struct sim_core *m)
{
    core_rules_on_lost(&run->cores.rules, m->number, m->raft->leader);
    raft_forget_leader(m->raft);
    core_run(m);
}

/* A firewall answers for its leader, or for another: to this one alone. */
static void be_refused(struct cores_run *run, struct sim_core *m)
{
    core_lose(m, world_chance(&run->cores.world, 700) ? m->raft->leader : 1 + rng_below(&run->cores.world.rng, run->cores.count));
}

static void step_down(struct cores_run *run, struct sim_core *m)
{
    (void)run;
    raft_step_down(m->raft);
    core_run(m);
}

static void change_fitness(struct cores_run *run, struct sim_core *m)
{
    enum raft_fitness fitness = RAFT_FIT;

    if (world_chance(&run->cores.world, 300))
        fitness = world_chance(&run->cores.world, 300) ? RAFT_FIT_TO_FOLLOW : RAFT_UNFIT;
    raft_set_fitness(m->raft, fitness);
    core_run(m);
}

static void checkpoint(struct cores_run *run, struct sim_core *m)
{
    (void)run;
    core_checkpoint(m);
}

static const struct fault {
    unsigned weight;
    void (*fn)(struct cores_run *run, struct sim_core *victim); /* who is awake */
} faults[] = {
    {15, crash}, {4, crash_all}, {12, lose_log}, {15, separate}, {12, join}, {12, pause_core}, {15, stall_store},
    {8, transfer}, {6, campaign}, {12, forget_leader}, {8, be_refused}, {4, step_down}, {4, change_fitness}, {30, checkpoint},
};

static void strike(struct cores_run *run, struct sim_core *m)
{
    if (world_chance(&run->cores.world, run->separate_chance))
        separate(run, m);
    else if (world_is_awake(&run->cores.world, m->number))
        ((const struct fault *)world_pick_row(&run->cores.world, faults))->fn(run, m);
}

static void on_strike(void *arg, uint64_t number)
{
    struct cores_run *run = arg;

    strike(run, &run->cores.members[number]);
}

/* Its log is nobody else's yet. */
static void on_elected(void *arg, struct sim_core *m)
{
    struct cores_run *run = arg;
    struct world *w = &run->cores.world;

    if (world_chance(w, run->aim))
        world_within(w, AIM_TICKS * w->tick_ns, &w->phase, on_strike, run, m->number);
}

static void next_fault(void *arg, uint64_t number)
{
    struct cores_run *run = arg;
    struct world *w = &run->cores.world;

    strike(run, draw_core(&run->cores, world_chance(w, 400)));
    if (world_audits(w, 100))
        core_rules_compare_logs(&run->cores.rules);
    world_within(w, run->fault_ns, &w->phase, next_fault, run, number);
}

/* ---- progress ---- */

static void end_faults(struct cores_run *run)
{
    struct cores *s = &run->cores;

    s->world.phase.epoch++;
    world_end_faults(&s->world);
    s->store_ns = s->install_ns = s->world.delay_ns;
    run->aim = s->slow_stores = s->forgets = 0;
    for (unsigned i = 0; i < s->count; i++) {
        if (s->members[i].has_left)
            continue;
        if (!s->members[i].raft)
            core_start(&s->members[i]);
        raft_set_fitness(s->members[i].raft, RAFT_FIT);
    }
}

/* Returns whether a voter has missed the commit of a change, and its own configuration has no quorum without the members that left. */
static bool is_stranded(const struct cores *s)
{
    bool remains[WORLD_NODES_MAX];

    for (unsigned i = 0; i < WORLD_NODES_MAX; i++)
        remains[i] = !s->members[i].has_left;
    for (const struct sim_core *m = s->members; m < s->members + s->count; m++)
        if (m->raft && raft_conf_is_voter(&s->rules.newest_conf, m->number + 1) && !core_rules_is_quorum(&m->raft->conf, remains))
            return true;
    return false;
}

static void restart_removed(struct cores *s)
{
    s->keeps_removed = true;
    for (struct sim_core *m = s->members; m < s->members + s->count; m++)
        if (m->has_left)
            core_start(m);
}

/* A client retries on every member of the cluster, until that member has applied a new write and answered a new read. */
static void check_progress(struct cores *s)
{
    struct world *w = &s->world;
    uint64_t proposals = s->proposals, contexts = s->contexts;
    int64_t deadline_ns = w->now_ns + PROGRESS_TICKS * w->tick_ns, stranded_ns = w->now_ns + STRANDED_TICKS * w->tick_ns;

    for (bool is_done = false; !is_done; world_run(w, RETRY_TICKS * w->tick_ns)) {
        struct raft_members members;
        raft_conf_members(&s->rules.newest_conf, &members);
        is_done = true;
        if (w->now_ns >= stranded_ns && is_stranded(s))
            restart_removed(s);
        for (unsigned i = 0; i < members.count; i++) {
            struct sim_core *m = &s->members[members.ids[i] - 1];
            if (m->applied_proposal > proposals && m->answered_context > contexts)
                continue;
            SIM_ASSERT(w->now_ns < deadline_ns, "progress: core %u does not write and read; term %llu, leader %llu, applied %llu", m->number,
                       NUMBER(m->raft->term), NUMBER(m->raft->leader), NUMBER(m->raft->log.applied));
            is_done = false;
            if (world_is_awake(w, m->number)) {
                core_propose(m, 1);
                core_read(m);
            }
        }
    }
}

/* ---- a run ---- */

/* Tiny limits, and delays that reach beyond elections. */
static void draw(struct cores_run *run)
{
    struct cores *s = &run->cores;
    struct world *w = &s->world;
    bool calls = world_chance(w, 300);

    s->election_ticks = (unsigned)world_between(w, 4, 10);
    s->heartbeat_ticks = (unsigned)world_between(w, 1, 2);
    s->inflight = (unsigned)world_between(w, 1, 8);
    s->message_bytes = (size_t)world_between(w, 50, 500);
    s->uncommitted_bytes = (size_t)world_between(w, 200, 5000);
    s->value_bytes = (size_t)world_between(w, 0, VALUE_BYTES_MAX);
    s->pull_log = world_chance(w, 800);
    s->catchup = (raft_index)world_between(w, 0, 12);
    s->store_ns = world_between(w, w->tick_ns / 100, world_chance(w, 300) ? 4 * w->tick_ns : w->tick_ns / 2);
    s->install_ns = world_between(w, w->tick_ns / 5, 30 * w->tick_ns);
    s->forgets = world_chance(w, 200) ? (unsigned)world_between(w, 20, 300) : 0;
    s->slow_stores = world_chance(w, 300) ? (unsigned)world_between(w, 10, 200) : 0;
    w->loss = world_chance(w, 500) ? (unsigned)rng_below(&w->rng, 250) : 0;
    w->repeat = world_chance(w, 500) ? (unsigned)rng_below(&w->rng, 300) : 0;
    w->late = world_chance(w, 500) ? (unsigned)rng_below(&w->rng, 100) : 0;
    w->late_ns = world_between(w, 10, 80) * w->tick_ns;
    w->delay_ns = world_between(w, w->tick_ns / 200, world_chance(w, 200) ? 2 * w->tick_ns : w->tick_ns / 2);
    w->delay_tail_ns = world_between(w, w->delay_ns, w->delay_ns + 15 * w->tick_ns);
    run->think_ns = w->tick_ns * world_between(w, 1, 6) / 2;
    run->fault_ns = world_between(w, calls ? 2 : 6, 30) * w->tick_ns;
    run->outage_ns = world_between(w, 5, 60) * w->tick_ns;
    run->separate_chance = world_chance(w, 300) ? (unsigned)world_between(w, 200, 700) : 0;
    run->aim = world_chance(w, 500) ? (unsigned)world_between(w, 100, 900) : 0;
    run->change_chance = (unsigned)world_between(w, 20, 300);
}

void cores_run_seed(uint64_t seed)
{
    static const unsigned founders[] = {3, 3, 3, 3, 5, 5, 4, 2, 1};
    struct cores_run *run = calloc(1, sizeof *run);
    struct cores *s = &run->cores;
    struct world *w = &s->world;

    world_init(w, seed ^ UINT64_C(1) << 62);
    s->changes = world_chance(w, 600);
    s->founders = world_pick(w, founders);
    s->count = s->founders + (s->changes ? (unsigned)world_between(w, 1, WORLD_NODES_MAX - s->founders) : 0);
    cores_init(s);
    s->elected_fn = on_elected;
    s->arg = run;
    draw(run);
    for (unsigned i = 0; i < s->count; i++)
        core_start(&s->members[i]);
    for (unsigned i = 0; i < ASKERS; i++)
        world_after(w, run->think_ns, &w->phase, next_question, run, i);
    world_after(w, run->fault_ns / 2, &w->phase, next_fault, run, 0);
    world_run(w, world_between(w, 100, 250) * w->tick_ns);
    end_faults(run);
    check_progress(s);
    core_rules_compare_logs(&s->rules);
    cores_fini(s);
    world_fini(w);
    free(run);
}
