/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Faults that are aimed: at the moment in which a member becomes leader or ceases to be, installs a snapshot, has other members, or begins
 * to apply a staged commit.
 */
#include <string.h>

#include "common/clock.h"
#include "raftd/node/internal.h"
#include "tests/sim/run.h"
#include "tests/sim/slow_reads.h"

#define AIM_TICKS 6      /* it strikes within that */
#define COMMIT_AIM 150   /* of a thousand commits that a member begins, so many can draw a fault */
#define LAG_AIM 80       /* and so many make a learner fall behind; fewer a voter, which costs the quorum */
#define LAG_TICKS 60     /* for that long */
#define INSTALL_TICKS 60 /* an installation that is disturbed takes that, at most */

/* The one that it hurts: the member itself, or who leads now. */
static struct sim_member *draw_victim(struct run *run, struct sim_member *m)
{
    if (world_chance(&run->world, 500))
        return m;
    for (unsigned i = 0; i < run->members.count; i++) {
        struct sim_member *other = &run->members.members[i];
        if (other->up && other->node->raft->role == RAFT_LEADER)
            return other;
    }
    return m;
}

static void on_strike(void *arg, unsigned number, uint64_t epoch, const uint8_t *bytes, size_t len)
{
    struct run *run = arg;

    (void)bytes;
    (void)len;
    if (epoch == run->epoch)
        faults_strike(run, draw_victim(run, &run->members.members[number]));
}

static void set_cut(struct run *run, unsigned number, bool is_cut)
{
    for (unsigned i = 0; i < run->members.count; i++)
        run->world.cut[i][number] = run->world.cut[number][i] = is_cut && i != number;
}

static void on_reconnect(void *arg, unsigned number, uint64_t epoch, const uint8_t *bytes, size_t len)
{
    struct run *run = arg;

    (void)bytes;
    (void)len;
    if (epoch == run->epoch)
        set_cut(run, number, false);
}

/* A follower misses entries during a long commit, so that it may get a snapshot before that commit is complete. */
static void fall_behind(struct run *run, struct sim_member *m)
{
    int64_t lag_ns = LAG_TICKS * run->members.tick_ns;

    set_cut(run, m->number, true);
    world_at(&run->world, run->world.now_ns + lag_ns, on_reconnect, run, m->number, run->epoch, NULL, 0);
    slow_reads_prolong(m, world_between(&run->world, lag_ns, 4 * lag_ns));
}

/* Counts what has happened between two batches of a commit, and to replicas. */
static void count_events(struct run *run, const struct sim_member *m, const struct moment *was, const struct moment *is)
{
    bool same_life = was->life == is->life, has_installed = was->installed != is->installed;

    run->counts[COUNT_BATCH_CRASHES] += was->commits && !same_life;
    run->counts[COUNT_BATCH_SNAPSHOTS] += was->commits && same_life && has_installed;
    run->counts[COUNT_BATCH_REWRITES] += was->commits && is->commits && was->rewrites != is->rewrites;
    run->counts[COUNT_REPLICA_SNAPSHOTS] += has_installed && node_is_replica(m->node);
}

void aim_on_run(void *arg, struct sim_member *m)
{
    struct run *run = arg;
    struct world *w = &run->world;
    const struct raft *core = m->node->raft;
    struct moment *was = &run->moments[m->number];
    struct moment is = {.life = m->life,
                        .began_ns = was->life == m->life ? was->began_ns : run->served_ns,
                        .leads = core->role == RAFT_LEADER,
                        .installs = m->node->is_installing,
                        .commits = m->node->state.commit != NULL,
                        .rewrites = m->is_rewriting,
                        .installed = m->installed,
                        .conf = core->conf};
    bool same_life = was->life == is.life, installs = same_life && !was->installs && is.installs;
    bool began = same_life && (installs || was->leads != is.leads || memcmp(&was->conf, &is.conf, sizeof is.conf) != 0);

    if (is.commits && !was->commits && run->weather != WEATHER_REST) {
        began |= world_chance(w, COMMIT_AIM);
        if (!is.leads && world_chance(w, node_is_learner(m->node) ? LAG_AIM : LAG_AIM / 4))
            fall_behind(run, m);
    }
    if (is.commits)
        publishers_check_read(run, m);
    replicas_check_table(run, m);
    count_events(run, m, was, &is);
    *was = is;
    holders_look(run);
    if (!began || run->weather == WEATHER_REST || !world_chance(w, run->aim))
        return;
    if (installs) /* it lasts */
        m->storage_stalled_until_ns = w->now_ns + world_between(w, 0, INSTALL_TICKS * run->members.tick_ns);
    world_at(w, w->now_ns + (world_chance(w, 300) ? 0 : world_between(w, 0, AIM_TICKS * run->members.tick_ns)), on_strike, run, m->number,
             run->epoch, NULL, 0);
}
