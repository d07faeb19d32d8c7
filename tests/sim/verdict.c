/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/verdict.h"

#include "raftd/node/internal.h"
#include "raftd/report/diagnosis.h"
#include "raftd/report/summary.h"

#define ARENA_BYTES 16384u

static void add_member(struct arena *a, Raftfs__ClusterReport *r, struct sim_member *reporter, uint64_t id)
{
    struct sim_member *m = &reporter->cluster->members[id - 1];
    bool responds = member_is_awake(m) && world_connects(m->world, m->number, reporter->number);
    const char *role = members_is_learner(node_members(reporter->node), id) ? ROLE_LEARNER : ROLE_FOLLOWER;
    Raftfs__MemberReport *row = report_add_member(a, r, id, report_id(a, id), role, responds ? STATE_UP : STATE_UNREACHABLE);

    if (!responds)
        return;
    row->summary = summary_of_node(m->node, a);
    /* The simulator's limits are tiny, and their warnings would hide a wrong OK. */
    row->summary->available_case = RAFTFS__MEMBER_SUMMARY__AVAILABLE__NOT_SET;
    row->summary->index_bytes = 0;
}

struct verdict verdict_of(struct sim_member *reporter)
{
    const struct members *members = node_members(reporter->node);
    Raftfs__ClusterReport *r;
    struct verdict v;
    struct arena a;

    arena_init_small(&a, ARENA_BYTES);
    r = report_new(&a, 1);
    r->reporter = report_id(&a, reporter->number + 1);
    for (unsigned i = 0; i < members->count; i++)
        add_member(&a, r, reporter, members->list[i].id);
    report_diagnose(&a, r);
    v = (struct verdict){.is_ok = severity_of(r->health) == SEVERITY_OK, .failures_tolerated = r->failures_tolerated};
    for (size_t i = 0; i < r->n_members; i++)
        v.names_stuck |= r->members[i]->is_stuck || (r->members[i]->summary && r->members[i]->summary->is_commit_stuck);
    arena_fini(&a);
    return v;
}

void verdict_check_stuck(struct sim_member *leader)
{
    struct cluster *c = leader->cluster;

    if (leader->node->raft->term < c->rules.term)
        return; /* it is being replaced */
    for (struct sim_member *m = c->members; m < c->members + c->count; m++)
        SIM_CHECK(!member_is_awake(m) || !verdict_of(m).is_ok, "verdict: member %u reports OK, and leader %u commits nothing", m->number,
                  leader->number);
    SIM_COUNT(STUCK_VERDICTS, 1);
}

/* On slow lines an entry may take longer and still succeed, so line_trials.c judges those. */
void verdict_on_tick(struct sim_member *m)
{
    const struct raft *core = m->node->raft;
    raft_index commit = m->cluster->rules.core.last;
    bool waits = !core->leader || raft_log_last(&core->log) > commit;

    if (!waits || m->watch.stuck_at != commit || core->log.commit != commit || m->cluster->lines.step_bytes)
        m->watch.stuck_ticks = 0;
    m->watch.stuck_at = commit;
    if (++m->watch.stuck_ticks > VERDICT_STUCK_ELECTIONS * core->options.election_ticks && core->role == RAFT_LEADER)
        verdict_check_stuck(m);
}
