/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/report/summary.h"

static void add_followers(const struct node *n, uint64_t self, struct arena *a, Raftfs__MemberSummary *s)
{
    const struct members *members = node_members(n);

    s->followers = arena_alloc(a, (members->count + 1) * sizeof(Raftfs__FollowerProgress *));
    for (unsigned i = 0; i < members->count; i++) {
        uint64_t id = members->list[i].id;
        struct raft_progress progress;
        Raftfs__FollowerProgress *f;
        if (id == self || node_get_progress(n, id, &progress) != ST_OK)
            continue;
        if (progress.is_ahead)
            report_append_text(a, &s->ahead_members, &s->n_ahead_members, report_id(a, id));
        if (!progress.active)
            continue;
        f = s->followers[s->n_followers++] = arena_alloc(a, sizeof *f);
        raftfs__follower_progress__init(f);
        f->id = report_id(a, id);
        f->match_index = progress.match;
        f->is_stuck = progress.is_stuck;
    }
}

Raftfs__MemberSummary *summary_of_node(struct node *n, struct arena *a)
{
    Raftfs__MemberSummary *s = report_new_summary(a);
    struct raft_status raft;
    uint64_t quota_bytes;

    node_get_raft_status(n, &raft);
    node_get_sizes(n, &s->store_bytes, &quota_bytes);
    s->version = report_text(a, PACKAGE_VERSION);
    s->leader = report_id(a, raft.leader);
    s->term = raft.hard.term;
    s->commit_index = raft.hard.commit;
    s->applied_index = raft.applied;
    s->revision = mvcc_revision(node_store(n));
    s->available_case = RAFTFS__MEMBER_SUMMARY__AVAILABLE_AVAILABLE_BYTES;
    s->available_bytes = node_available_bytes(n);
    s->index_bytes = node_live_index_bytes(n);
    s->index_limit_bytes = node_memory_plan(n)->index_bytes;
    s->is_recovering = raft.recovering;
    s->is_stuck = node_is_stuck(n);
    s->is_commit_stuck = node_is_commit_stuck(n);
    if (raft.leader == raft.id)
        add_followers(n, raft.id, a, s);
    return s;
}
