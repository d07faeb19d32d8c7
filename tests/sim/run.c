/* SPDX-License-Identifier: Apache-2.0 */
/* The options and the phases of a run. */
#include "tests/sim/run.h"

#include <stdlib.h>

#include "common/clock.h"
#include "common/mem.h"

#define ELECTION_TICKS 8
#define WAL_SEGMENT_BYTES_USUAL 8192
#define QUOTA_BYTES 30000 /* besides a memtable: more than the live data of the clients, and twice that for a fleet */
#define LONG_CATCHUP 1000 /* entries: as in raftd, a snapshot then ends where it was offered, and the log supplies the rest */
#define FOUNDING_TICKS 60 /* at most, for a fleet to get its replicas */

/* ---- phases ---- */

static void start_phase(struct run *run)
{
    faults_end(run);
    run->world.phase.epoch++;
    run->aim = world_chance(&run->world, 600) ? (unsigned)world_between(&run->world, 50, 900) : 0;
}

static void live(struct run *run, int64_t ticks)
{
    struct world *w = &run->world;

    if (world_chance(w, 100))
        lines_start(&run->cluster, (size_t)world_between(w, 600, 3000), w->delay_ns);
    if (run->cluster.lines.step_bytes && world_chance(w, 300)) {
        unsigned number = cluster_draw(&run->cluster)->number;
        run->cluster.lines.mtu_bytes[number] = (size_t)world_between(w, 300, 1500);
    }
    if (world_chance(w, 80))
        disks_slow_down(&run->cluster);
    clients_start(run);
    holders_start(run);
    publishers_start(run);
    operator_start(run);
    faults_start(run);
    world_run(w, ticks * w->tick_ns);
    lines_stop(&run->cluster);
    cluster_set_sync_time(&run->cluster, 0);
}

static void storm(struct run *run)
{
    struct world *w = &run->world;
    int64_t tick = w->tick_ns;

    start_phase(run);
    w->loss = world_chance(w, 500) ? (unsigned)rng_below(&w->rng, 250) : 0;
    w->repeat = world_chance(w, 500) ? (unsigned)rng_below(&w->rng, 300) : 0;
    w->delay_ns = world_chance(w, 100) ? world_between(w, tick / 2, 2 * tick) : world_between(w, tick / 200, tick / 2);
    w->delay_tail_ns = world_between(w, w->delay_ns, 15 * tick);
    w->late = world_chance(w, 400) ? (unsigned)rng_below(&w->rng, 40) : 0;
    w->late_ns = world_between(w, 5, 80) * tick;
    run->cluster.slow_disk = world_chance(w, 300) ? (unsigned)world_between(w, 30, 300) : 0;
    run->cluster.late_news = world_chance(w, 300) ? (unsigned)world_between(w, 30, 500) : 0;
    run->cluster.outage_ns = (world_chance(w, 300) ? 10 : 50) * tick;
    run->think_ns = tick * 3 / 2;
    run->fault_ns = (world_chance(w, 200) ? 12 : 100 / world_between(w, 1, 6)) * tick;
    run->repairs = 50;
    live(run, world_between(w, 150, 300));
}

static void calm(struct run *run)
{
    struct world *w = &run->world;
    int64_t tick = w->tick_ns;
    bool is_long = !run->is_fleet && world_chance(w, 20);

    start_phase(run);
    w->loss = w->repeat = world_chance(w, 300) ? 10 : 0;
    w->delay_ns = world_between(w, tick / 200, tick / 20);
    w->delay_tail_ns = world_between(w, w->delay_ns, tick);
    run->cluster.outage_ns = world_between(w, 50, 200) * tick;
    run->think_ns = (is_long ? world_between(w, 50, 500) : world_between(w, 5, 100)) * tick;
    run->fault_ns = (is_long ? world_between(w, 200, 2000) : world_between(w, 100, 400)) * tick;
    run->repairs = 300;
    live(run, is_long ? world_between(w, 5000, 12000) : world_between(w, 60, 300));
}

static void found_fleet(struct run *run)
{
    struct cluster *c = &run->cluster;

    run->replicas = c->count - (c->count - c->founders > 1);
    operator_start(run);
    for (unsigned i = 0; i < FOUNDING_TICKS && !member_is_in(&c->members[run->replicas - 1]); i++)
        world_run(&run->world, run->world.tick_ns);
}

/* ---- options: tiny limits, so that every boundary is crossed ---- */

/* Each is small in its own runs, because the first that is reached hides the others. */
static struct node_bounds draw_bounds(struct world *w)
{
    struct node_bounds b = NODE_BOUNDS;

    if (world_chance(w, 300))
        b.inflight_bytes_max = (size_t)world_between(w, 100, 4000);
    if (world_chance(w, 300))
        b.uncommitted_bytes_max = (size_t)world_between(w, 100, 2000);
    if (world_chance(w, 300))
        b.unstored_bytes_max = (size_t)world_between(w, 50, 500);
    if (world_chance(w, 300))
        b.apply_lag_max = (uint64_t)world_between(w, 0, 20);
    if (world_chance(w, 300))
        b.pending_max = (unsigned)world_between(w, 1, 6);
    return b;
}

static void draw_options(struct run *run)
{
    struct world *w = &run->world;
    struct cluster *c = &run->cluster;
    struct node_options *o = &c->options;
    bool has_tiny_segments = world_chance(w, 300);
    unsigned compaction = (unsigned)rng_below(&w->rng, 6);

    *o = (struct node_options){.tick_ns = w->tick_ns,
                               .election_ticks = ELECTION_TICKS,
                               .bounds = draw_bounds(w),
                               .limits = KV_LIMITS,
                               .learners_max = 2,
                               .space_floor_bytes = 1024,
                               .store_options = {.step_bytes = 1, .cache_bits = 5}};
    o->store_options.memtable_bytes = (uint64_t)(has_tiny_segments ? world_between(w, 500, 4000) : world_between(w, 4000, 40000));
    o->store_options.seal_entries = (uint64_t)(has_tiny_segments ? world_between(w, 5, 100) : world_between(w, 50, 500));
    o->message_bytes_max = o->apply_turn_bytes = (size_t)world_between(w, 50, 4000);
    o->inflight_messages_max = (unsigned)world_between(w, 1, 8);
    o->window_bytes_max = (size_t)world_between(w, 2000, 50000);
    o->snapshot_chunk_bytes = (size_t)world_between(w, 500, 5000);
    o->strict_reconfig_check = world_chance(w, 300);
    o->corrupt_check_ns = world_chance(w, run->is_fleet ? 300 : 100) ? world_between(w, 20, 80) * w->tick_ns : 0;
    o->scrub_ns = world_chance(w, 30) ? 50 * w->tick_ns : 0;
    c->segment_bytes = (uint64_t)(world_chance(w, 300) ? world_between(w, 1024, 4096) : WAL_SEGMENT_BYTES_USUAL);
    o->space_low_bytes = world_chance(w, 500) ? rng_below(&w->rng, 4 * c->segment_bytes) : 0;
    run->has_compactions = compaction < 2;
    if (compaction == 2 || compaction == 3)
        o->retention.time_ns = world_between(w, 10, 200) * w->tick_ns;
    o->compacts_under_pressure = compaction == 4;
    if (o->compacts_under_pressure)
        o->quota_bytes = (run->is_fleet ? 2 * QUOTA_BYTES : QUOTA_BYTES) + o->store_options.memtable_bytes;
    if (run->is_fleet && world_chance(w, 300))
        o->bounds.memtable_bytes_max = o->store_options.memtable_bytes * (uint64_t)world_between(w, 1, 3);
}

/* Real memory budgets are far above any simulated command, so some members of a fleet give their commands only a few KiB. */
static void draw_members(struct run *run)
{
    struct world *w = &run->world;
    struct cluster *c = &run->cluster;
    bool has_long_catchup = world_chance(w, 200);

    c->old_program = world_chance(w, 300) ? LEVEL_NOW : LEVEL_NEXT;
    c->has_slow_reads = world_chance(w, 200);
    c->clocks_jump = world_chance(w, 300);
    cluster_draw(c)->wall_offset_ns = world_between(w, -WALL_OFFSET_MAX_NS, WALL_OFFSET_MAX_NS);
    if (world_chance(w, 150))
        cluster_draw(c)->is_tiebreaker = true;
    for (struct sim_member *m = c->members; m < c->members + c->count; m++) {
        m->snapshot_count = (uint64_t)world_between(w, 1, world_chance(w, 200) ? 200 : 40);
        m->snapshot_catchup = has_long_catchup ? LONG_CATCHUP : (uint64_t)world_between(w, 0, 10);
        m->memory_bytes = run->is_fleet ? UINT64_C(1) << (world_between(w, 27, 33) + (m->number < c->founders ? 2 : 0)) : 0;
        m->command_memory_bytes = run->is_fleet && world_chance(w, 400) ? 1024u << rng_below(&w->rng, 3) : 0;
    }
}

/* ---- a run ---- */

static void on_ran(void *arg, struct sim_member *m)
{
    holders_check(arg, m);
    aim_on_run(arg, m);
}

static void on_crash(void *arg, struct sim_member *m)
{
    saver_stop(&((struct run *)arg)->savers[m->number]);
}

void run_drop_after(struct run *run, mvcc_rev rev)
{
    buf_fini(&run->saved.bytes);
    history_drop_after(&run->cluster.history, rev);
    for (struct sim_member *m = run->cluster.members; m < run->cluster.members + run->cluster.count; m++)
        if (m->requested_rev > rev)
            m->requested_rev = rev;
    for (unsigned i = 0; i < CLIENTS; i++)
        for (unsigned k = 0; k < SIM_KEYS; k++)
            if (run->clients[i].last_rev[k] > rev)
                run->clients[i].last_rev[k] = 0;
}

static void on_alone(void *arg, mvcc_rev rev)
{
    run_drop_after(arg, rev);
}

void run_seed(uint64_t seed, bool is_fleet, const char *dir)
{
    static const unsigned sizes[] = {3, 3, 3, 3, 3, 3, 5, 5, 4, 2, 1};
    struct run *run = mem_zero(sizeof *run);
    struct world *w = &run->world;
    struct cluster *c = &run->cluster;
    unsigned founders;

    world_init(w, is_fleet ? ~seed : seed);
    founders = world_pick(w, sizes);
    cluster_init(c, w, founders, is_fleet || world_chance(w, 400) ? (unsigned)world_between(w, 1, 3) : 0, dir);
    c->ran_fn = on_ran;
    c->crash_fn = on_crash;
    c->alone_fn = on_alone;
    c->arg = run;
    c->history.lengths = world_chance(w, 300) ? (unsigned)world_between(w, 1, 4) : SIM_VALUE_BYTES_MAX - 8;
    run->is_fleet = is_fleet;
    run->has_users = world_chance(w, 250);
    run->has_generator = world_chance(w, 250);
    draw_options(run);
    draw_members(run);
    faults_end(run);
    if (is_fleet)
        found_fleet(run);
    storm(run);
    if (!is_fleet && world_chance(w, 400))
        run->replicas = c->count;
    calm(run);
    if (world_chance(w, 300))
        storm(run);
    faults_strike_last(run);
    progress_check(run);
    cluster_fini(c);
    buf_fini(&run->saved.bytes);
    world_fini(w);
    free(run);
}
