/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A run on slow lines (lines.h), with raftd's default timers. One value needs up to twice the request timeout on its line. No request may
 * fail, no data may cross a line twice, and the leader must stay.
 * With an odd seed, a second cluster then gets stuck: its leader's lines drop large frames, and voters are reverted.
 */
#include <stdlib.h>

#include "common/clock.h"
#include "common/codec.h"
#include "common/mem.h"
#include "proto/wire.h"
#include "raftd/node/internal.h"
#include "tests/sim/run.h"
#include "tests/sim/verdict.h"

#define ELECTION_TICKS 10
#define VALUES 2
#define VALUE_TICKS_MAX 140
#define OVERHEAD_BYTES 45000 /* on one line, for small entries and probes; less than any value */
#define SETTLE_TICKS 100     /* for the round trips around a transfer */
#define HEAL_TICKS (7 * ELECTION_TICKS)
#define TTL_S 4
#define SEGMENT_BYTES 16384 /* of the WAL, which each audit copies */
#define MTU_BYTES 1400
#define STUCK_TICKS (VERDICT_STUCK_ELECTIONS * ELECTION_TICKS)
#define KEEP_ALIVES_PER_TICK 8

enum { KEPT_LEASE = 1, ABANDONED_LEASE, INHERITED_LEASE /* its first keep-alive in a term may wait in the log */ };
enum { PUT_KEY = 1, PUT_VALUE, GRANT_TTL = 1, GRANT_ID }; /* proto/rpc.proto */

struct trial {
    struct cluster *cluster;
    struct sim_member *leader;
    raft_term term;
    size_t step_bytes, value_bytes;
    int64_t delay_ns;
    unsigned pending; /* writes and reads */
    int64_t lease;    /* that gets the keep-alives */
    bool keeps_lease, is_renewing;
    bool has_broken_line;
};

static struct raft_status status_of(const struct sim_member *m)
{
    struct raft_status st;

    node_get_raft_status(m->node, &st);
    return st;
}

static void on_done(void *arg, enum status st, struct slice answer)
{
    struct trial *t = arg;

    (void)answer;
    t->pending--;
    SIM_CHECK(st == ST_OK, "slow requests: a request fails although every link works: %s", status_text(st));
}

static void on_renewed(void *arg, enum status st, struct slice answer)
{
    struct trial *t = arg;

    t->is_renewing = false;
    SIM_CHECK(st == ST_OK && get_le64(answer.data), "keep-alives: a renewal fails although every link works: %s",
              st == ST_OK ? "the lease has expired" : status_text(st));
}

static void propose(struct trial *t, struct sim_member *m, enum command_kind kind, struct buf *request)
{
    enum status st = node_propose(m->node, NULL, kind, buf_slice(request), INT64_MAX, on_done, t, NULL);

    SIM_ASSERT(st == ST_OK, "unprovoked error: member %u responds: %s", m->number, status_text(st));
    t->pending++;
    buf_fini(request);
    member_run(m);
}

static struct buf encode_put(size_t bytes)
{
    uint8_t key = SIM_ODD_KEY, *value = mem_zero(bytes);
    struct buf request = {0};

    wire_bytes(&request, PUT_KEY, slice_of(&key, 1));
    wire_bytes(&request, PUT_VALUE, slice_of(value, bytes));
    free(value);
    return request;
}

static void put(struct trial *t, struct sim_member *m, size_t bytes)
{
    struct buf request = encode_put(bytes);

    propose(t, m, COMMAND_PUT, &request);
}

static void grant(struct trial *t, int64_t id)
{
    struct buf request = {0};

    wire_int(&request, GRANT_TTL, TTL_S);
    wire_int(&request, GRANT_ID, id);
    propose(t, t->leader, COMMAND_LEASE_GRANT, &request);
}

static void read_through(struct trial *t, struct sim_member *m)
{
    INVARIANT(node_read(m->node, INT64_MAX, on_done, t, NULL) == ST_OK);
    t->pending++;
    member_run(m);
}

/* Lets one tick pass. */
static void step(struct trial *t)
{
    struct sim_member *m = cluster_draw(t->cluster);

    if (t->keeps_lease && !t->is_renewing && m->node) {
        int64_t deadline_ns = t->lease == INHERITED_LEASE ? INT64_MAX : member_now(m) + TTL_S * NS_PER_S;
        INVARIANT(node_request_lease(m->node, LEASE_RENEW, t->lease, deadline_ns, on_renewed, t, NULL) == ST_OK);
        t->is_renewing = true;
        world_trace(m->world, "%u gets a keep-alive", m->number);
        member_run(m);
    }
    world_run(m->world, m->world->tick_ns);
    SIM_CHECK(status_of(t->leader).role == RAFT_LEADER && status_of(t->leader).hard.term == t->term,
              "no election: member %u loses its leadership although the links of a quorum work", t->leader->number);
    if (!t->has_broken_line && world_audits(m->world, 100))
        SIM_CHECK(!verdict_of(t->leader).names_stuck, "verdict: a false warning, although every line advances");
}

static bool is_settled(const struct trial *t)
{
    for (const struct sim_member *m = t->cluster->members; m < t->cluster->members + t->cluster->count; m++)
        if (m->node && mvcc_revision(m->store) != mvcc_revision(t->leader->store))
            return false;
    return !t->pending && (t->keeps_lease || !t->is_renewing);
}

static void check_traffic(const struct trial *t, unsigned values)
{
    for (unsigned from = 0; from < t->cluster->count; from++)
        for (unsigned to = 0; to < t->cluster->count; to++) {
            uint64_t bytes = t->cluster->lines.all[from][to].bulk_bytes;
            SIM_CHECK(bytes <= values * t->value_bytes + OVERHEAD_BYTES, "sent once: member %u sends %llu bytes for %u values of %zu", from,
                      NUMBER(bytes), values, t->value_bytes);
        }
}

/* Waits until all requests have ended and all members have caught up. Each line may have carried that many values. */
static void settle(struct trial *t, unsigned values, size_t ticks, const char *what)
{
    for (size_t i = 0; !is_settled(t); i++) {
        SIM_ASSERT(i < ticks, "progress: %s takes more than %zu ticks", what, ticks);
        step(t);
        check_traffic(t, values);
    }
}

/* Half as much again as the bytes need, because heartbeats and keep-alives take a part of so narrow a line. */
static size_t ticks_for(const struct trial *t, unsigned values)
{
    return values * t->value_bytes / t->step_bytes * 3 / 2 + SETTLE_TICKS;
}

static struct sim_member *draw_follower(const struct trial *t)
{
    struct cluster *c = t->cluster;

    return &c->members[(t->leader->number + 1 + rng_below(&c->world->rng, c->count - 1)) % c->count];
}

static void write_large_values(struct trial *t)
{
    grant(t, KEPT_LEASE);
    grant(t, ABANDONED_LEASE);
    settle(t, 0, SETTLE_TICKS, "a grant");
    lines_start(t->cluster, t->step_bytes, t->delay_ns);
    t->keeps_lease = true;
    for (unsigned i = 0; i < VALUES; i++)
        put(t, cluster_draw(t->cluster), t->value_bytes);
    for (int64_t left = world_between(t->cluster->world, 0, VALUE_TICKS_MAX); left; left--)
        step(t);
    put(t, cluster_draw(t->cluster), 1);
    read_through(t, cluster_draw(t->cluster));
    settle(t, VALUES, ticks_for(t, VALUES + 1), "writing on slow lines"); /* one more for the way to the leader */
    t->keeps_lease = false;
    settle(t, VALUES, SETTLE_TICKS, "a keep-alive");
}

/* A member can have applied a value whose acknowledgement is still on its way. After its crash, the leader must send that value again. */
static unsigned count_unacknowledged(const struct trial *t, const struct sim_member *m)
{
    const struct raft *raft = t->leader->node->raft;
    struct raft_progress progress;
    unsigned values = 0;

    INVARIANT(raft_get_progress(raft, status_of(m).id, &progress) == ST_OK);
    for (raft_index i = progress.match + 1; i <= status_of(t->leader).last; i++) {
        const struct raft_entry *e = raft_entry_at(raft, i);
        values += e && e->len >= t->value_bytes;
    }
    return values;
}

/* The member gets the values that it has missed from the log, or all values in a snapshot. */
static void catch_up(struct trial *t)
{
    struct sim_member *m = draw_follower(t);
    bool needs_snapshot = world_chance(m->world, 500);
    unsigned values = needs_snapshot ? 2 * VALUES : VALUES + count_unacknowledged(t, m);

    lines_stop(t->cluster);
    member_crash(m, MEMBER_KILLED);
    for (unsigned i = 0; i < VALUES; i++)
        put(t, t->leader, t->value_bytes);
    settle(t, VALUES, SETTLE_TICKS, "writing on a fast network");
    if (needs_snapshot)
        raft_compact(t->leader->node->raft, status_of(t->leader).applied);
    lines_start(t->cluster, t->step_bytes, t->delay_ns);
    member_start(m);
    read_through(t, m);
    settle(t, values, ticks_for(t, values), "catching up on a slow line");
    SIM_COUNT(SLOW_SNAPSHOTS, m->process.installed);
}

static void heal_half_open(struct trial *t)
{
    t->cluster->lines.all[t->leader->number][draw_follower(t)->number].is_half_open = true;
    t->has_broken_line = true;
    put(t, t->leader, 1);
    settle(t, 2 * VALUES, HEAL_TICKS, "replacing a half-open connection");
    t->has_broken_line = false;
}

static void await_next_leader(struct trial *t)
{
    for (unsigned i = 0; !(t->leader = cluster_leader(t->cluster, 0)) || status_of(t->leader).hard.term == t->term; i++) {
        SIM_ASSERT(i < SETTLE_TICKS, "progress: an election takes more than %u ticks", i);
        world_run(t->cluster->world, t->cluster->world->tick_ns);
    }
    t->term = status_of(t->leader).hard.term;
}

/* The next leader cannot commit in its term until a member has caught up on a large value. */
static void fail_over_with_backlog(struct trial *t)
{
    struct cluster *c = t->cluster;

    for (unsigned i = 1; i <= c->count / 2; i++)
        member_crash(&c->members[(t->leader->number + i) % c->count], MEMBER_KILLED);
    put(t, t->leader, t->value_bytes);
    settle(t, 2 * VALUES, SETTLE_TICKS, "writing on a fast network");
    member_crash(t->leader, MEMBER_KILLED);
    lines_start(c, t->step_bytes, 0);
    for (unsigned i = 1; i <= c->count / 2; i++)
        member_start(&c->members[(t->leader->number + i) % c->count]);
    await_next_leader(t);
}

static void ignore_result(void *arg, enum status st, struct slice answer)
{
    (void)arg, (void)st, (void)answer;
}

/* The leader serves a limited number of batches at a time, so keep-alives that wait behind bulk data must share them. */
static void send_many_keep_alives(struct trial *t)
{
    const unsigned count = 3 * ELECTION_TICKS * KEEP_ALIVES_PER_TICK;
    struct sim_member *m = t->leader;
    raft_index before = status_of(m).last;

    for (unsigned i = 1; i <= count; i++) {
        INVARIANT(node_request_lease(m->node, LEASE_RENEW, t->lease, member_now(m) + NS_PER_S, ignore_result, NULL, NULL) == ST_OK);
        member_run(m);
        if (i % KEEP_ALIVES_PER_TICK == 0)
            step(t);
    }
    SIM_CHECK(status_of(m).last - before < count / 2, "keep-alives: %u of them take %llu entries", count,
              NUMBER(status_of(m).last - before));
}

/* After one or two failovers, a lease outlasts the bulk data that its first keep-alive waits for. */
static void inherit_lease(struct trial *t)
{
    struct sim_member *old = t->leader;

    lines_stop(t->cluster);
    t->lease = INHERITED_LEASE;
    grant(t, t->lease);
    settle(t, 2 * VALUES, SETTLE_TICKS, "a grant");
    member_crash(old, MEMBER_KILLED);
    member_start(old);
    await_next_leader(t);
    put(t, t->leader, 1);
    settle(t, 2 * VALUES, SETTLE_TICKS, "a failover");
    if (world_chance(t->cluster->world, 500)) {
        fail_over_with_backlog(t);
    } else {
        lines_start(t->cluster, t->step_bytes, t->delay_ns);
        put(t, t->leader, t->value_bytes);
        send_many_keep_alives(t);
    }
    t->keeps_lease = true;
    settle(t, 1, ticks_for(t, 1), "writing after a failover");
    for (unsigned i = 0; i < TTL_S * ELECTION_TICKS; i++)
        step(t);
    t->keeps_lease = false;
    settle(t, 1, SETTLE_TICKS, "a keep-alive");
}

/* ---- members that respond, and do not advance ---- */

static void pass_ticks(struct trial *t, int64_t ticks)
{
    world_run(t->cluster->world, ticks * t->cluster->world->tick_ns);
}

/* The request ends at once, so that it is not retried. */
static void put_beyond_mtu(struct sim_member *m)
{
    struct buf request = encode_put((size_t)world_between(m->world, MTU_BYTES, OVERHEAD_BYTES / 3));

    INVARIANT(node_propose(m->node, NULL, COMMAND_PUT, buf_slice(&request), member_now(m) + NS_PER_S, ignore_result, NULL, NULL) == ST_OK);
    buf_fini(&request);
    member_run(m);
}

static void narrow_lines(struct trial *t, const struct sim_member *m)
{
    lines_start(t->cluster, OVERHEAD_BYTES, 0);
    t->cluster->lines.mtu_bytes[m->number] = MTU_BYTES;
    t->has_broken_line = true;
}

static void repair_lines(struct trial *t)
{
    memset(t->cluster->lines.mtu_bytes, 0, sizeof t->cluster->lines.mtu_bytes);
    pass_ticks(t, STUCK_TICKS);
    t->has_broken_line = false;
    put(t, t->leader, 1);
    settle(t, VALUES, SETTLE_TICKS, "writing on repaired lines");
    SIM_CHECK(verdict_of(t->leader).is_ok, "verdict: a warning outlasts its cause");
}

/* The large entry is on its way to the follower, or from it. */
static void block_follower(struct trial *t)
{
    struct sim_member *m = draw_follower(t);
    struct verdict v;

    narrow_lines(t, m);
    put_beyond_mtu(world_chance(m->world, 500) ? m : t->leader);
    pass_ticks(t, STUCK_TICKS);
    v = verdict_of(cluster_draw(t->cluster));
    SIM_CHECK(!v.is_ok && v.failures_tolerated == t->cluster->count / 2 - 1, "verdict: member %u is stuck, and still counts", m->number);
    repair_lines(t);
}

/* The others are no quorum, so the leader stays. */
static void block_needed_leader(struct trial *t)
{
    struct cluster *c = t->cluster;

    for (unsigned i = 1; i <= c->count / 2; i++)
        member_crash(&c->members[(t->leader->number + i) % c->count], MEMBER_KILLED);
    narrow_lines(t, t->leader);
    put_beyond_mtu(t->leader);
    pass_ticks(t, STUCK_TICKS);
    verdict_check_stuck(t->leader);
    for (unsigned i = 1; i <= c->count / 2; i++)
        member_start(&c->members[(t->leader->number + i) % c->count]);
    repair_lines(t);
}

/* No other leader could commit either. */
static void stall_followers(struct trial *t)
{
    struct cluster *c = t->cluster;

    lines_stop(c);
    for (unsigned i = 1; i < c->count; i++)
        c->members[(t->leader->number + i) % c->count].process.disk_stalled_until_ns = c->world->now_ns + SETTLE_TICKS * c->world->tick_ns;
    put_beyond_mtu(t->leader);
    pass_ticks(t, SETTLE_TICKS);
    repair_lines(t);
}

static void block_leader(struct trial *t)
{
    struct sim_member *old = t->leader;

    narrow_lines(t, old);
    put_beyond_mtu(old);
    for (unsigned i = 0; i < SETTLE_TICKS / ELECTION_TICKS && status_of(old).role == RAFT_LEADER; i++) {
        INVARIANT(node_request_lease(old->node, LEASE_RENEW, KEPT_LEASE, member_now(old) + NS_PER_S, ignore_result, NULL, NULL) == ST_OK);
        member_run(old);
        pass_ticks(t, ELECTION_TICKS);
    }
    await_next_leader(t);
    SIM_CHECK(t->leader != old, "progress: member %u cannot commit, and is elected again", old->number);
    put(t, t->leader, 1);
    settle(t, VALUES, SETTLE_TICKS, "writing after a leader has made way");
}

/* Only the first new leader extends the lease, and the second outage is longer than its rest. Its keep-alives fail meanwhile. */
static void block_two_leaders(struct trial *t)
{
    /* Lines keep the order, as TCP does. A rejection that arrived after its acknowledgement would make a voter look reverted. */
    lines_start(t->cluster, OVERHEAD_BYTES, 0);
    grant(t, KEPT_LEASE);
    settle(t, VALUES, SETTLE_TICKS, "a grant");
    block_leader(t);
    pass_ticks(t, ELECTION_TICKS);
    block_leader(t);
    pass_ticks(t, ELECTION_TICKS / 2);
    SIM_CHECK(leases_find(node_leases(t->leader->node), KEPT_LEASE), "outage: a lease expires while no leader can commit");
    repair_lines(t);
    SIM_CHECK(!leases_find(node_leases(t->leader->node), KEPT_LEASE), "expiry: an abandoned lease outlasts a stuck leader");
}

/* A reverted voter stops, unless an election reaches it before the first reminder does. */
static bool has_escaped_by_election(const struct trial *t, const struct sim_member *m)
{
    return m->node && status_of(m).hard.term > t->term;
}

static unsigned count_stopped(const struct cluster *c)
{
    unsigned stopped = 0;

    for (const struct sim_member *m = c->members; m < c->members + c->count; m++)
        stopped += m->is_gone;
    return stopped;
}

/* While a quorum is left, a voter that has escaped catches up like any other. That may take a snapshot, with repeated chunks. */
static void await_lost_write(struct trial *t, const struct sim_member *m, mvcc_rev revision)
{
    for (unsigned i = 0; m->node && mvcc_revision(m->store) < revision && 2 * count_stopped(t->cluster) < t->cluster->count; i++) {
        SIM_ASSERT(i < SETTLE_TICKS, "progress: reverted member %u lacks an acknowledged write after %u ticks", m->number, i);
        pass_ticks(t, 1);
    }
}

/* Nothing is elected or committed before they return. A majority may stay away until the leader has stepped down. */
static void revert_followers(struct trial *t)
{
    struct cluster *c = t->cluster;
    unsigned count = (unsigned)world_between(c->world, 1, c->count - 1), stopped;
    struct sim_member *victims[WORLD_NODES_MAX];
    struct commit_mark marks[WORLD_NODES_MAX];
    struct disk *wals[WORLD_NODES_MAX];
    mvcc_rev revision;

    lines_stop(c);
    for (unsigned i = 0; i < count; i++) {
        victims[i] = &c->members[(t->leader->number + 1 + i) % c->count];
        wals[i] = memory_disk_after_kill(victims[i]->disk);
        marks[i] = victims[i]->commit_mark;
    }
    put(t, t->leader, 1);
    settle(t, VALUES, SETTLE_TICKS, "writing on a fast network");
    pass_ticks(t, 1);
    revision = mvcc_revision(t->leader->store);
    for (unsigned i = 0; i < count; i++) {
        member_crash(victims[i], MEMBER_KILLED);
        member_revert(victims[i], wals[i], marks[i]);
    }
    pass_ticks(t, world_between(c->world, 0, 3 * ELECTION_TICKS));
    for (unsigned i = 0; i < count; i++)
        member_start(victims[i]);
    pass_ticks(t, ELECTION_TICKS / 2);
    for (unsigned i = 0; i < count; i++)
        SIM_CHECK(victims[i]->is_gone || has_escaped_by_election(t, victims[i]), "reverted: member %u has lost entries, and keeps running",
                  victims[i]->number);
    stopped = count_stopped(c);
    SIM_CHECK(!stopped || !verdict_of(t->leader).is_ok, "verdict: the leader reports OK with %u reverted voters", stopped);
    for (unsigned i = 0; i < count; i++)
        await_lost_write(t, victims[i], revision);
}

/* ---- runs ---- */

static bool is_ready(struct run *run, struct sim_member *m)
{
    return node_members(m->node)->level == LEVEL_NEXT && cluster_leader(&run->cluster, 0);
}

static void ignore(void *arg, struct sim_member *m)
{
    (void)arg, (void)m;
}

void trial_start_cluster(struct run *run, const char *dir)
{
    struct world *w = &run->world;
    struct cluster *c = &run->cluster;

    w->tick_ns = NS_PER_S / ELECTION_TICKS;
    cluster_init(c, w, world_chance(w, 200) ? 5 : 3, 0, dir);
    c->ran_fn = c->crash_fn = ignore;
    c->is_faultless = true;
    c->old_program = LEVEL_NEXT;
    c->segment_bytes = SEGMENT_BYTES;
    c->options =
        (struct node_options){.tick_ns = w->tick_ns,
                              .election_ticks = ELECTION_TICKS,
                              .bounds = NODE_BOUNDS,
                              .limits = KV_LIMITS,
                              .message_bytes_max = OVERHEAD_BYTES,
                              .snapshot_chunk_bytes = OVERHEAD_BYTES,
                              .inflight_messages_max = 8,
                              .window_bytes_max = RAFT_WINDOW_BYTES_MAX,
                              .store_options = {.step_bytes = 1, .cache_bits = 5, .memtable_bytes = 1u << 20, .seal_entries = 500}};
    for (struct sim_member *m = c->members; m < c->members + c->count; m++) {
        m->snapshot_count = SNAPSHOT_COUNT_DEFAULT;
        m->snapshot_catchup = SNAPSHOT_CATCHUP_DEFAULT;
        member_start(m);
    }
    run->deadline_ns = 4 * SETTLE_TICKS * w->tick_ns;
    progress_await(run, is_ready, "join a new cluster");
}

static void try_slow_lines(struct trial *t)
{
    write_large_values(t);
    catch_up(t);
    heal_half_open(t);
    inherit_lease(t);
}

static void try_stuck_members(struct trial *t)
{
    static void (*const faults[])(struct trial * t) = {block_follower, block_needed_leader, stall_followers, block_two_leaders};

    pass_ticks(t, ELECTION_TICKS);
    world_pick(t->cluster->world, faults)(t);
    revert_followers(t);
}

static void run_trial(uint64_t seed, const char *dir, void (*trial_fn)(struct trial *t))
{
    struct run *run = mem_zero(sizeof *run);
    struct world *w = &run->world;
    struct trial t = {.cluster = &run->cluster, .lease = KEPT_LEASE};

    world_init(w, seed);
    t.step_bytes = (size_t)world_between(w, 1200, 2000);
    t.value_bytes = t.step_bytes * (size_t)world_between(w, 4 * ELECTION_TICKS, VALUE_TICKS_MAX);
    t.delay_ns = world_between(w, 0, 200 * NS_PER_MS);
    trial_start_cluster(run, dir);
    t.leader = cluster_leader(t.cluster, 0);
    t.term = status_of(t.leader).hard.term;
    trial_fn(&t);
    cluster_fini(t.cluster);
    world_fini(w);
    free(run);
}

void line_trials_run(uint64_t seed, const char *dir)
{
    run_trial(seed, dir, try_slow_lines);
    if (seed % 2)
        run_trial(seed, dir, try_stuck_members);
}
