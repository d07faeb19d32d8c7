/* SPDX-License-Identifier: Apache-2.0 */
/* The weather, and the end of a run. */
#include "tests/sim/run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "common/clock.h"
#include "raftd/node/compaction/kept_hashes.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/core/wall_clock.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"
#include "raftd/node/services/version_upgrade.h"
#include "tests/sim/bounds.h"
#include "tests/sim/memory.h"

#define REST_TICKS 4000 /* a healed cluster is at rest within that: long snapshots in tiny chunks, each behind slow disks and rests */

#define HEALING_ROUNDS 6
#define REMOVAL_ROUNDS 50 /* the operator may ask those who are none */
#define OLD_WRITE_TRIES 3
#define LEVEL_ROUNDS 50
#define HEALING_TICKS 20   /* what was found is acted on within that */
#define CLEARING_NS (5 * NS_PER_S) /* members look each second whether there is something to clear up */
#define QUOTA_BYTES 30000  /* and a memtable: more than is ever alive */
#define CHUNK_BYTES 30000  /* added to the quota in a fleet run: more than its live chunks and files take */
#define CLOCK_TICKS 300    /* all hear what the others' clocks say within that */

/* ---- rest ---- */

/* By the alarm: it ends by itself when there is space, unless its member is gone. A member knows before the others do. */
static bool is_short_of_space(const struct member_world *s, const struct members *members)
{
    for (unsigned i = 0; i < members->count; i++)
        if (members->list[i].no_space && !s->members[members->list[i].id - 1].is_gone)
            return true;
    return false;
}

static bool is_at_rest(struct run *run)
{
    const struct sim_member *newest = member_newest(&run->members);

    for (unsigned i = 0; i < CLIENTS; i++)
        if (run->clients[i].waiting)
            return false;
    for (unsigned i = 0; i < PUBLISHERS; i++)
        if (run->publishers[i].waiting)
            return false;
    for (unsigned i = 0; i < run->members.count; i++) {
        struct sim_member *m = &run->members.members[i];
        struct raft_status st;
        if (m->is_gone)
            continue;
        if (!m->up)
            return false;
        if (!member_is_in(m))
            continue;
        node_get_raft_status(m->node, &st);
        if (m->node->disk->space.is_short || is_short_of_space(&run->members, node_members(m->node)))
            return false;
        if (!st.leader || st.applied != st.last || st.applied != mvcc_applied_index(newest->store))
            return false;
    }
    return true;
}

/* What keeps it from rest. */
static void tell_state(const struct run *run)
{
    for (unsigned i = 0; i < run->members.count; i++) {
        const struct sim_member *m = &run->members.members[i];
        struct raft_status st = {0};
        if (m->up)
            node_get_raft_status(m->node, &st);
        fprintf(stderr, "member %u: %s, leader %llu, term %llu, log %llu..%llu, commit %llu, applied %llu, storage jobs %u%s%s\n", i,
                m->up ? "up" : "down", (unsigned long long)st.leader, (unsigned long long)st.hard.term, (unsigned long long)st.first,
                (unsigned long long)st.last, (unsigned long long)st.hard.commit, (unsigned long long)st.applied, m->work_count,
                st.recovering ? ", recovering" : "", damage_is_open(m) ? ", damaged" : "");
    }
}

void run_pass(struct run *run, int64_t ticks)
{
    int64_t until = run->world.now_ns + ticks * run->members.tick_ns;

    while (world_step(&run->world, until))
        ;
}

void run_to_rest(struct run *run, const char *when)
{
    struct world *w = &run->world;
    int64_t until = w->now_ns + REST_TICKS * run->members.tick_ns;

    while (!is_at_rest(run) && w->now_ns < until)
        world_step(w, until);
    if (!is_at_rest(run))
        tell_state(run);
    SIM_CHECK(is_at_rest(run), "no rest within %d ticks after %s", REST_TICKS, when);
}

/* What is alive has room in the quota: so that is all a store takes, once it had time to clear up. */
static void check_quota(struct run *run)
{
    uint64_t used, quota;

    if (!run->members.quota_bytes)
        return;
    run_pass(run, CLEARING_NS / run->members.tick_ns);
    for (unsigned i = 0; i < run->members.count; i++) {
        struct sim_member *m = &run->members.members[i];
        if (!member_is_in(m) || node_is_replica(m->node)) /* a replica never compacts for its own space */
            continue;
        node_get_sizes(m->node, &used, &quota);
        SIM_CHECK(used <= quota, "space: the store of member %u takes %llu bytes, and may take %llu", m->number, (unsigned long long)used,
                  (unsigned long long)quota);
    }
}

/* ---- equality ---- */

struct sim_member *run_some_member(struct run *run, unsigned from)
{
    for (unsigned i = 0; i < run->members.count; i++) {
        struct sim_member *m = &run->members.members[(from + i) % run->members.count];
        if (member_is_in(m))
            return m;
    }
    sim_fail("a cluster without members");
}

/* Every replica knows the same of the members. */
static void check_members(struct run *run, struct sim_member *m, const char *when)
{
    struct sim_member *first = run_some_member(run, 0);
    struct buf one = {0}, other = {0};

    members_encode(node_members(first->node), &one);
    auth_encode(node_auth(first->node), &one);
    members_encode(node_members(m->node), &other);
    auth_encode(node_auth(m->node), &other);
    SIM_CHECK(slice_equal(buf_slice(&one), buf_slice(&other)), "equal members: %u, %s, knows others than %u", m->number, when,
              first->number);
    buf_fini(&one);
    buf_fini(&other);
}

struct held {
    mvcc_rev compacted;
    uint32_t hash;
};

static struct held held_by(const struct sim_member *m, const char *when)
{
    struct held held = {.compacted = mvcc_compact_revision(m->store)};
    enum status st = mvcc_hash(m->store, 0, &held.hash);

    SIM_CHECK(st == ST_OK, "member %u, %s: %s", m->number, when, status_text(st));
    return held;
}

/* Every replica holds the same, record for record; and that is what the clients saw. History may have gone on to go meanwhile. */
static void check_equal(struct run *run, struct held expected, const char *when)
{
    history_check(&run->history);
    for (unsigned i = 0; i < run->members.count; i++) {
        struct sim_member *m = &run->members.members[i];
        struct held held;
        if (!member_is_in(m))
            continue;
        held = held_by(m, when);
        if (held.compacted > expected.compacted)
            expected = held;
        SIM_CHECK(held.compacted == expected.compacted && held.hash == expected.hash, "equal stores: member %u, %s: another hash", i, when);
        SIM_CHECK(!members_is_corrupt(node_members(m->node)), "equal stores: member %u, %s: the alarm CORRUPT is on", i, when);
        check_members(run, m, when);
        publishers_check_read(run, m);
        history_check_store(&run->history, m->store);
    }
}

/* Who is none of the cluster goes on trying to publish itself. */
static bool requests_wait(const struct run *run)
{
    for (unsigned i = 0; i < run->members.count; i++)
        if (run->members.members[i].up && run->members.members[i].node->requests->waiting && member_is_in(&run->members.members[i]))
            return true;
    return false;
}

static void compare_kept_hash(const struct kept_hash *kept, const struct sim_member *m)
{
    struct mvcc_hasher h;
    mvcc_rev compact_rev;

    if (node_kept_hash(m->node, kept->hasher.rev, &h, &compact_rev) && mvcc_hash_is_done(&h) && mvcc_hash_is_done(&kept->hasher))
        SIM_CHECK(h.crc == kept->hasher.crc && compact_rev == kept->compact_rev, "equal stores: member %u, what revision %lld saw: another hash",
                  m->number, (long long)h.rev);
}

/* What compacted revisions saw, on all who still know it. */
static void check_kept_hashes(struct run *run)
{
    const struct kept_hashes *kept = run_some_member(run, 0)->node->kept_hashes;

    for (unsigned i = 0; i < run->members.count; i++)
        for (unsigned k = 0; k < KEPT_HASHES_MAX && member_is_in(&run->members.members[i]); k++)
            compare_kept_hash(&kept->list[k], &run->members.members[i]);
}

/*
 * What was asked before and has no answer yet may be all that a member waits for: until it is over. A member asks as well (alarms), and by
 * its own clock, which can be slow.
 */
void run_end_requests(struct run *run)
{
    struct world *w = &run->world;
    int64_t until = w->now_ns + 2 * node_request_timeout_ns(run_some_member(run, 0)->node);

    while (requests_wait(run) && world_step(w, until))
        ;
    SIM_CHECK(!requests_wait(run), "a request waits for longer than any may");
    run_to_rest(run, "requests ended");
}

/* A healed cluster serves on every member. */
static void check_service(struct run *run)
{
    for (unsigned i = 0; i < run->members.count; i++) {
        struct client *c = &run->clients[i % CLIENTS];
        if (!member_is_in(&run->members.members[i]))
            continue;
        SIM_CHECK(!run->members.members[i].node->applying->awaits_record, "member %u has applied everything, and waits for a record", i);
        memory_check_budget(&run->members.members[i]);
        /* An older cluster loses some: of two writes that overtake each other on their way to the leader it takes the later one. */
        for (unsigned k = 0; k < (node_members(run->members.members[i].node)->level ? 1 : OLD_WRITE_TRIES); k++) {
            if (k && run->history.ops[c->op].state != OP_UNKNOWN)
                break;
            run_end_requests(run);
            client_begin(c, &run->members.members[i], OP_PUT);
            member_run(c->member);
            run_to_rest(run, "a write");
        }
        if (run->history.ops[c->op].state != OP_DONE)
            tell_state(run);
        SIM_CHECK(run->history.ops[c->op].state == OP_DONE, "a healed cluster does not write on member %u", i);
        run_end_requests(run);
        client_begin(c, &run->members.members[i], OP_READ);
        member_run(c->member);
        run_to_rest(run, "a read");
        SIM_CHECK(run->history.ops[c->op].state == OP_DONE, "a healed cluster does not read on member %u", i);
    }
}

/* ---- a leader that dies ---- */

static bool clients_wait(const struct run *run)
{
    for (unsigned i = 0; i < CLIENTS; i++)
        if (run->clients[i].waiting)
            return true;
    return false;
}

static bool awaits_snapshot(const struct run *run, const struct sim_member *m)
{
    const struct sim_member *leader = m->node->raft->leader ? &run->members.members[m->node->raft->leader - 1] : NULL;
    struct raft_progress p;

    return leader && leader->up && raft_get_progress(leader->node->raft, m->number + 1, &p) == ST_OK && p.state == RAFT_SNAPSHOT;
}

/*
 * Writes that are under way at the others when their leader dies, and nothing else is wrong, succeed. But for those of a member that got a snapshot, which may
 * hold them.
 */
static void check_leader_dies(struct run *run)
{
    struct sim_member *leader = NULL;
    unsigned installed[CLIENTS];
    unsigned asked = 0;

    for (unsigned i = 0; i < run->members.count; i++)
        if (member_is_in(&run->members.members[i]) && run->members.members[i].node->raft->role == RAFT_LEADER)
            leader = &run->members.members[i];
    if (!leader || leader->node->state.members.conf.voter_count < HEALING_MEMBERS_MIN)
        return;
    for (unsigned i = 0; i < run->members.count && asked < CLIENTS; i++) {
        struct sim_member *m = &run->members.members[i];
        if (m == leader || !member_is_in(m))
            continue;
        installed[asked] = m->installed;
        client_begin(&run->clients[asked++], m, OP_PUT);
        member_run(m);
    }
    for (uint64_t steps = rng_below(&run->world.rng, 40); steps; steps--)
        world_step(&run->world, run->world.now_ns + run->members.tick_ns);
    member_crash(leader, MEMBER_KILLED);
    while (clients_wait(run) && world_step(&run->world, INT64_MAX))
        ;
    for (unsigned i = 0; i < asked; i++) {
        enum op_state state = run->history.ops[run->clients[i].op].state;
        if (run->clients[i].member->installed != installed[i] || awaits_snapshot(run, run->clients[i].member))
            continue;
        if (state == OP_UNKNOWN)
            tell_state(run);
        SIM_CHECK(state != OP_UNKNOWN, "a write on member %u is lost with the leader, member %u", run->clients[i].member->number, leader->number);
    }
}

/* ---- the weather ---- */

static void set_weather(struct run *run, enum weather weather)
{
    run->weather = weather;
    run->epoch++;
}

void run_heal(struct run *run, const char *when)
{
    bool damaged = true;

    set_weather(run, WEATHER_REST);
    faults_heal(run);
    run_pass(run, run->world.late_ns / run->members.tick_ns); /* what comes late from the storm is none of what is looked at now */
    run->world.late_ns = 0;
    run_to_rest(run, when);
    for (unsigned i = 0; faults_remove_gone(run); i++) {
        SIM_CHECK(i < REMOVAL_ROUNDS, "who ended for good is not removed after %s", when);
        run_pass(run, HEALING_TICKS);
        run_to_rest(run, "a removal");
    }
    for (unsigned i = 0; damaged && i < HEALING_ROUNDS; i++) {
        damaged = faults_look_for_damage(run);
        if (damaged)
            run_pass(run, HEALING_TICKS);
        run_to_rest(run, "damage");
    }
    if (damaged)
        tell_state(run);
    SIM_CHECK(!damaged, "what was damaged does not heal after %s", when);
}

static void live(struct run *run, int64_t ns)
{
    int64_t until = run->world.now_ns + ns;

    clients_start(run);
    holders_start(run);
    users_start(run);
    compactions_start(run);
    publishers_start(run);
    faults_start(run);
    while (world_step(&run->world, until))
        ;
}

static void storm(struct run *run)
{
    struct world *w = &run->world;
    int64_t tick = run->members.tick_ns;

    set_weather(run, WEATHER_STORM);
    w->loss = world_chance(w, 500) ? (unsigned)rng_below(&w->rng, 250) : 0;
    w->repeat = world_chance(w, 500) ? (unsigned)rng_below(&w->rng, 300) : 0;
    w->delay_ns = world_between(w, tick / 200, tick / 2);
    if (world_chance(w, 100)) /* an answer takes as long as an election would */
        w->delay_ns = world_between(w, tick / 2, 2 * tick);
    w->delay_tail_ns = world_between(w, w->delay_ns, 15 * tick);
    w->late = world_chance(w, 400) ? (unsigned)rng_below(&w->rng, 40) : 0;
    w->late_ns = world_between(w, 5, 80) * tick;
    run->members.slow_disk = world_chance(w, 300) ? (unsigned)world_between(w, 30, 300) : 0;
    run->members.late_news = world_chance(w, 300) ? (unsigned)world_between(w, 30, 500) : 0;
    run->aim = world_chance(w, 600) ? (unsigned)world_between(w, 50, 900) : 0;
    run->think_ns = tick * 3 / 2;
    run->fault_ns = (world_chance(w, 200) ? 12 : 100 / world_between(w, 1, 6)) * tick; /* some: again and again during elections */
    run->outage_ns = (world_chance(w, 300) ? 10 : 50) * tick;
    run->members.power_off_ns = run->outage_ns;
    live(run, world_between(w, 150, 300) * tick);
}

static void calm(struct run *run)
{
    struct world *w = &run->world;
    int64_t tick = run->members.tick_ns;

    bool is_long = !run->is_fleet && world_chance(w, 100);

    set_weather(run, WEATHER_CALM);
    w->loss = w->repeat = world_chance(w, 300) ? 10 : 0;
    w->delay_ns = world_between(w, tick / 200, tick / 20);
    w->delay_tail_ns = world_between(w, w->delay_ns, tick);
    run->think_ns = (is_long ? world_between(w, 50, 500) : world_between(w, 5, 100)) * tick;
    run->fault_ns = (is_long ? world_between(w, 200, 2000) : world_between(w, 100, 400)) * tick;
    run->outage_ns = run->members.power_off_ns = world_between(w, 50, 200) * tick;
    run->aim = world_chance(w, 600) ? (unsigned)world_between(w, 50, 900) : 0;
    live(run, (is_long ? world_between(w, 5000, 12000) : world_between(w, 100, 600)) * tick);
}

static void on_nothing(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)st;
    (void)answer;
}

/* An older program drops the others' memory sizes. The tables agree again once every member has published itself after its restart. */
static bool is_upgraded(const struct sim_member *m)
{
    return node_members(m->node)->level == LEVEL_NOW && m->node->upgrade->is_published;
}

/* Once nobody runs an older program, and no operator wants to go back to one, all of them use what is new. */
static void raise_level(struct run *run)
{
    for (unsigned i = 0; i < LEVEL_ROUNDS; i++) {
        struct sim_member *m = run_some_member(run, i);
        struct principal root = users_root(m);
        bool is_raised = true;
        for (unsigned k = 0; k < run->members.count; k++)
            if (member_is_in(&run->members.members[k]))
                is_raised = is_raised && is_upgraded(&run->members.members[k]);
        if (is_raised)
            return;
        if (version_is_held(node_members(m->node)) &&
            node_hold_version(m->node, &root, false, member_now(m) + client_wait_ns(run), on_nothing, NULL, NULL) == ST_OK)
            member_run(m);
        run_pass(run, HEALING_TICKS);
        run_to_rest(run, "a new level");
    }
    tell_state(run);
    sim_fail("all run the newest program, and the level is not raised");
}

static bool all_compare_clocks(const struct members *members)
{
    return members->count - members_replica_count(members) >= WALL_CLOCKS_MIN;
}

static void finish_run(struct run *run)
{
    struct held held;

    run_heal(run, "healing");
    holders_check_ends(run);
    publishers_finish(run);
    core_rules_compare_logs(&run->members.rules.core);
    check_service(run);
    check_kept_hashes(run);
    held = held_by(run_some_member(run, (unsigned)rng_below(&run->world.rng, run->members.count)), "after the last writes");
    run->members.has_old_programs = false;
    for (unsigned i = 0; i < run->members.count; i++)
        if (run->members.members[i].up)
            member_crash(&run->members.members[i], MEMBER_POWER_CUT);
    run_heal(run, "all of them were restarted");
    raise_level(run);
    check_equal(run, held, "after all of them were restarted");
    check_quota(run);
    run_pass(run, CLOCK_TICKS);
    run->members.clocks_count = !run->members.clocks_jump && all_compare_clocks(node_members(run_some_member(run, 0)->node));
    check_leader_dies(run);
    run->members.clocks_count = false;
    run_heal(run, "the end of a leader");
    replicas_check_isolation(run);
    check_equal(run, held_by(run_some_member(run, 0), "after the end of a leader"), "after the end of a leader");
    differ(run);
}

/* ---- a run ---- */

/* What clients saw of what was dropped is forgotten with it. */
static void on_alone(void *arg, mvcc_rev rev)
{
    struct run *run = arg;

    history_drop_after(&run->history, rev);
    holders_forget(run);
    for (unsigned i = 0; i < CLIENTS; i++)
        for (unsigned k = 0; k < SIM_KEYS; k++)
            if (run->clients[i].last_rev[k] > rev)
                run->clients[i].last_rev[k] = 0;
}

static unsigned draw_count(struct world *w)
{
    static const unsigned counts[] = {3, 3, 3, 3, 3, 3, 5, 5, 4, 2, 1};

    return counts[rng_below(&w->rng, sizeof counts / sizeof *counts)];
}

/* Tiny limits, so that every boundary is crossed. */
static void draw_limits(struct run *run)
{
    struct world *w = &run->world;
    struct member_world *s = &run->members;

    s->tick_ns = world_between(w, 20, 100) * NS_PER_MS;
    bool tiny = world_chance(w, 300); /* segments */

    /* Dear, since it reads all that is stored; and without a result until one is made to differ in the end. */
    s->corrupt_check_ns = world_chance(w, 50) ? 20 * s->tick_ns : 0;
    s->scrub_ns = world_chance(w, 30) ? 50 * s->tick_ns : 0;
    s->memtable_bytes = (uint64_t)(tiny ? world_between(w, 500, 4000) : world_between(w, 4000, 40000));
    s->message_bytes_max = (size_t)world_between(w, 50, 4000);
    s->inflight_messages_max = (unsigned)world_between(w, 1, 8);
    s->seal_entries = (uint64_t)(tiny ? world_between(w, 5, 100) : world_between(w, 50, 500));
    s->segment_bytes = (uint64_t)(world_chance(w, 300) ? world_between(w, 1024, 4096) : SIM_SEGMENT_BYTES);
    s->space_low_bytes = (uint64_t)(world_chance(w, 500) ? world_between(w, 0, 4 * (int64_t)s->segment_bytes) : 0);
    bounds_draw(w, &s->bounds);
    run->history.lengths = world_chance(w, 300) ? (unsigned)world_between(w, 1, 4) : SIM_VALUE_BYTES_MAX - 8;
    for (unsigned i = 0; i < s->count; i++) {
        s->members[i].snapshot_count = (uint64_t)world_between(w, 1, world_chance(w, 200) ? 200 : 40);
        s->members[i].snapshot_catchup = (uint64_t)world_between(w, 0, 10);
    }
    s->has_old_programs = world_chance(w, 300);
    s->clocks_jump = world_chance(w, 300);
    s->members[rng_below(&w->rng, s->count)].wall_offset_ns = world_between(w, -3600 * NS_PER_S, 3600 * NS_PER_S);
    s->window_bytes_max = (size_t)world_between(w, 2000, 50000);
    s->snapshot_chunk_bytes = (size_t)world_between(w, 500, 5000);
}

static struct run_result result_of(const struct run *run)
{
    const struct member_world *s = &run->members;
    struct run_result r = {.operations = run->history.count,
                           .crashes = s->crashes,
                           .seals = s->seals,
                           .snapshots = s->snapshots,
                           .elections = s->rules.core.elections,
                           .damages = s->damages,
                           .healed_logs = s->healed_logs,
                           .healed_stores = s->healed_stores,
                           .put_off = s->put_off,
                           .refused_starts = s->refused_starts,
                           .full_disks = s->full_disks,
                           .full_seals = s->full_seals,
                           .log_waits = s->log_waits,
                           .store_errors = s->store_errors,
                           .wipes = s->wipes,
                           .dismissed = s->dismissed,
                           .alones = s->alones,
                           .old_starts = s->old_starts,
                           .no_space = run->no_space,
                           .user_changes = run->user_changes,
                           .denied = run->denied,
                           .compactions = s->compactions,
                           .rewrites = s->rewrites,
                           .differed = run->differed,
                           .virtual_ns = run->world.now_ns,
                           .trace = run->world.trace};

    for (unsigned i = s->founders; i < s->count; i++) {
        r.joined += member_is_in(&s->members[i]);
        r.replicas += member_is_in(&s->members[i]) && s->members[i].up && node_is_replica(s->members[i].node);
    }
    memcpy(r.counts, run->counts, sizeof r.counts);
    r.counts[COUNT_ROLLBACKS] = run->history.rollbacks;
    r.grown = run->alone && r.joined;
    for (size_t i = 0; i < run->history.count; i++) {
        r.done += run->history.ops[i].state == OP_DONE;
        r.unknown += run->history.ops[i].state == OP_UNKNOWN;
    }
    return r;
}

/* Half of the fleets mix this release with 0.3.0, which is the first that has replicas and staged commits. */
static void draw_fleet(struct run *run)
{
    struct member_world *s = &run->members;

    s->has_old_programs = world_chance(&run->world, 500);
    s->old_program = LEVEL_0_3;
    s->corrupt_check_ns = world_chance(&run->world, 300) ? 60 * s->tick_ns : 0;
    s->quota_bytes += s->quota_bytes ? CHUNK_BYTES : 0;
    memory_draw(s);
}

static void found_fleet(struct run *run)
{
    run->world.delay_tail_ns = run->world.delay_ns = run->members.tick_ns / 20;
    for (unsigned i = 0; node_members(member_newest(&run->members)->node)->level < LEVEL_0_3; i++) {
        SIM_CHECK(i < LEVEL_ROUNDS, "a new cluster does not raise its cluster version");
        run_pass(run, HEALING_TICKS);
    }
    run_to_rest(run, "the founding");
    replicas_add(run, run->members.count - run->members.founders > 1);
}

void run_seed(enum run_kind kind, uint64_t seed, const char *dir, bool trace, struct run_result *ret_result)
{
    struct run *run = calloc(1, sizeof *run);
    unsigned founders, others;

    run->is_fleet = kind == RUN_FLEET;
    world_init(&run->world, run->is_fleet ? ~seed : seed);
    run->has_users = seed % 4 == 1;
    run->has_compactions = seed % 3 == 1;
    founders = draw_count(&run->world);
    others = run->is_fleet || world_chance(&run->world, 400) ? (unsigned)world_between(&run->world, 1, 3) : 0;
    member_world_init(&run->members, &run->world, founders, others, dir);
    run->members.trace = trace;
    run->members.has_slow_reads = seed % 5 == 2;
    run->members.ran_fn = aim_on_run;
    run->members.ran_arg = run;
    run->members.alone_fn = on_alone;
    run->members.alone_arg = run;
    run->members.history = &run->history;
    draw_limits(run);
    if (seed % 3 == 2)
        run->members.retention.time_ns = world_between(&run->world, 10, 200) * run->members.tick_ns;
    if (seed % 6 == 3)
        run->members.quota_bytes = QUOTA_BYTES + run->members.memtable_bytes;
    if (run->is_fleet)
        draw_fleet(run);
    for (unsigned i = 0; i < run->members.count; i++)
        member_start(&run->members.members[i]);
    for (unsigned i = 0; i < CLIENTS; i++)
        run->clients[i] = (struct client){.run = run, .number = i};
    if (run->is_fleet)
        found_fleet(run);
    storm(run);
    run_heal(run, "a storm");
    if (seed % 7 < 3) /* random membership changes add few replicas */
        replicas_add(run, 0);
    calm(run);
    if (world_chance(&run->world, 300))
        storm(run);
    finish_run(run);
    *ret_result = result_of(run);
    member_world_fini(&run->members);
    world_fini(&run->world);
    history_fini(&run->history);
    free(run);
}
