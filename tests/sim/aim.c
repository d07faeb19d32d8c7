/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Faults that are aimed at critical moments: a member gains or loses leadership, offers or installs a snapshot, changes its configuration,
 * or begins to apply a staged commit.
 */
#include <string.h>

#include "raftd/node/compaction/compaction.h"
#include "raftd/node/internal.h"
#include "raftd/node/snapshot/snapshot.h"
#include "tests/sim/run.h"
#include "tests/sim/tree_model.h"
#include "tests/sim/work.h"

#define AIM_TICKS 6      /* it strikes within that */
#define COMMIT_AIM 150   /* of a thousand commits that a member begins, so many can draw a fault */
#define LAG_AIM 80       /* and so many make a learner fall behind; fewer a voter, which costs the quorum */
#define LAG_TICKS 60     /* for that long */
#define INSTALL_TICKS 60 /* an installation that is disturbed takes that, at most */
#define OFFER_TICKS 20   /* the delay of the response to an offer; the sender waits longer */

/* It hits the member itself, or the leader. */
static void on_strike(void *arg, uint64_t number)
{
    struct run *run = arg;
    struct sim_member *leader = world_chance(&run->world, 500) ? cluster_leader(&run->cluster, 0) : NULL;

    faults_strike(run, leader ? leader : &run->cluster.members[number]);
}

static void set_cut(struct run *run, unsigned number, bool is_cut)
{
    for (unsigned i = 0; i < run->cluster.count; i++)
        run->world.cut[i][number] = run->world.cut[number][i] = is_cut && i != number;
}

static void on_reconnect(void *arg, uint64_t number)
{
    set_cut(arg, (unsigned)number, false);
}

/* A follower misses entries during a long commit, so that it may get a snapshot before that commit is complete. */
static void fall_behind(struct run *run, struct sim_member *m)
{
    int64_t lag_ns = LAG_TICKS * run->world.tick_ns;

    set_cut(run, m->number, true);
    world_after(&run->world, lag_ns, &run->world.phase, on_reconnect, run, m->number);
    work_delay_applying(m, mvcc_applied_index(m->store) + 1, world_between(&run->world, lag_ns, 4 * lag_ns));
}

static void on_compaction(void *arg, uint64_t unused)
{
    (void)unused;
    if (member_is_awake(arg))
        operator_compact(arg, 0);
}

/* Clients overwrite keys of a snapshot, and the operator compacts them, before the receiver responds to the offer. */
static void compact_during_offer(struct run *run, struct sim_member *sender)
{
    struct world *w = &run->world;

    for (struct sim_member *m = run->cluster.members; m < run->cluster.members + run->cluster.count; m++)
        if (node_snapshots_to(sender->node, m->number + 1))
            m->process.storage_stalled_until_ns = w->now_ns + OFFER_TICKS * w->tick_ns;
    world_within(w, OFFER_TICKS * w->tick_ns, &w->phase, on_compaction, sender, 0);
}

/* Counts what has happened between two batches of a commit, and to replicas. */
static void count_events(const struct sim_member *m, const struct moment *was, const struct moment *is)
{
    bool same_life = was->life == is->life, has_installed = same_life && was->installed != is->installed;

    SIM_COUNT(REWRITES, same_life && was->rewrites && !is->rewrites);
    SIM_COUNT(BATCH_CRASHES, was->commits && !same_life);
    SIM_COUNT(BATCH_SNAPSHOTS, was->commits && has_installed);
    SIM_COUNT(BATCH_REWRITES, was->commits && is->commits && was->rewrites != is->rewrites);
    SIM_COUNT(REPLICA_SNAPSHOTS, has_installed && node_is_replica(m->node));
}

void aim_on_run(struct run *run, struct sim_member *m)
{
    struct world *w = &run->world;
    const struct raft *core = m->node->raft;
    struct moment *was = &run->moments[m->number];
    struct moment is = {.life = m->life,
                        .leads = core->role == RAFT_LEADER,
                        .sends = snapshot_pin(m->node) != UINT64_MAX,
                        .installs = m->node->is_installing,
                        .commits = m->node->state.commit != NULL,
                        .rewrites = m->node->compaction->is_writing,
                        .installed = m->process.installed,
                        .conf = core->conf};
    bool same_life = was->life == is.life, installs = same_life && !was->installs && is.installs;
    bool began = same_life && (installs || was->leads != is.leads || memcmp(&was->conf, &is.conf, sizeof is.conf) != 0);

    if (is.commits && !was->commits && !run->deadline_ns) {
        began |= world_chance(w, COMMIT_AIM);
        if (!is.leads && world_chance(w, node_is_learner(m->node) ? LAG_AIM : LAG_AIM / 4))
            fall_behind(run, m);
    }
    if (is.sends && !was->sends && !run->deadline_ns && world_chance(w, run->aim))
        compact_during_offer(run, m);
    if (is.commits && !damage_is_open(m) && world_audits(w, 200)) /* a read that met corruption would change the run */
        tree_check_read(m);
    count_events(m, was, &is);
    *was = is;
    if (!began || run->deadline_ns || !world_chance(w, run->aim))
        return;
    if (installs) /* it lasts */
        m->process.storage_stalled_until_ns = w->now_ns + world_between(w, 0, INSTALL_TICKS * run->world.tick_ns);
    world_within(w, world_chance(w, 300) ? 0 : AIM_TICKS * w->tick_ns, &w->phase, on_strike, run, m->number);
}
