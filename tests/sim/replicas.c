/* SPDX-License-Identifier: Apache-2.0 */
/* Adds replicas, and checks their rules (doc/design/members.md): a replica stays one, and its faults affect only its own clients. */
#include "common/clock.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/internal.h"
#include "tests/sim/run.h"

#define JOIN_TICKS 20
#define ISOLATION_FAULTS 3
#define FAULT_TICKS 30 /* several election timeouts */

void replicas_add(struct run *run, unsigned spares_kept)
{
    for (unsigned i = run->members.founders; i + spares_kept < run->members.count; i++) {
        struct sim_member *m = &run->members.members[i];
        if (m->is_gone || m->has_heard || member_is_in(m))
            continue;
        faults_add_replica(run, m);
        run_pass(run, JOIN_TICKS);
        run_to_rest(run, "a new replica");
        run->is_replica[i] = members_is_replica(node_members(member_newest(&run->members)->node), i + 1);
    }
}

struct sim_member *replicas_find(struct run *run)
{
    for (unsigned i = 0; i < run->members.count; i++) {
        struct sim_member *m = &run->members.members[i];
        if (m->up && member_is_in(m) && node_is_replica(m->node))
            return m;
    }
    return NULL;
}

void replicas_check_table(const struct run *run, const struct sim_member *m)
{
    const struct members *known = node_members(m->node);

    for (unsigned i = 0; i < known->count; i++) {
        const struct member *row = &known->list[i];
        unsigned number = (unsigned)row->id - 1;

        /* --force-new-cluster promotes a replica. */
        SIM_CHECK(row->is_replica || !run->is_replica[number] || run->alone, "replicas: member %u no longer knows %u as a replica",
                  m->number, number);
        if (!row->is_replica)
            continue;
        SIM_CHECK(members_is_learner(known, row->id), "replicas: member %u knows replica %u as a voter", m->number, number);
        SIM_CHECK(!row->no_space, "replicas: replica %u has raised the NOSPACE alarm", number);
        SIM_CHECK(known->level >= LEVEL_0_3, "replicas: member %u knows a replica at cluster version %u", m->number, known->level);
    }
}

static void check_leader_writes(struct run *run, struct sim_member *leader, raft_term term)
{
    struct client *c = &run->clients[0];
    int64_t deadline_ns = run->world.now_ns + client_wait_ns(run);

    /* With the smallest bounds, one request of the leader's own leaves no place for the client's. */
    while (leader->node->requests->waiting && world_step(&run->world, deadline_ns))
        ;
    client_begin(c, leader, OP_PUT);
    member_run(leader);
    while (c->waiting && world_step(&run->world, INT64_MAX))
        ;
    SIM_CHECK(leader->node->raft->term == term, "replicas: the fault of a replica has deposed the leader, member %u", leader->number);
    SIM_CHECK(run->history.ops[c->op].state == OP_DONE, "replicas: the leader does not write during the fault of a replica");
}

void replicas_check_isolation(struct run *run)
{
    struct sim_member *replica = replicas_find(run), *leader;
    raft_term term;

    if (!run->is_fleet || !replica)
        return;
    /* From here on, the network gives no reason for an election. */
    run->world.delay_tail_ns = run->world.delay_ns = run->members.tick_ns / 20;
    run->outage_ns = FAULT_TICKS * run->members.tick_ns;
    run_pass(run, FAULT_TICKS);
    run_end_requests(run);
    leader = &run->members.members[replica->node->raft->leader - 1];
    term = leader->node->raft->term;
    for (unsigned i = 0; i < ISOLATION_FAULTS; i++) {
        faults_strike_locally(run, replica);
        run_pass(run, world_between(&run->world, 0, FAULT_TICKS));
        check_leader_writes(run, leader, term);
        run->counts[COUNT_REPLICA_FAULTS]++;
    }
    run_heal(run, "the faults of a replica");
    run_end_requests(run);
    check_leader_writes(run, leader, term);
    run_to_rest(run, "a write");
}
