/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/advance.h"

#include "common/planted.h"
#include "raftd/node/core/ahead.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/internal.h"

#define APPLY_STUCK_ELECTIONS 7u /* the default request timeout: a flush on a slow disk may delay applying for seconds */
#define BLOCKED_ELECTIONS (RAFT_LINK_STALL_ELECTIONS + 1) /* until the next connection would be found blocked too */
#define HUNG_ELECTIONS (RAFT_SYNC_ELECTIONS_MAX + 1)

/* In a heartbeat's hint_term. */
enum { LEADER_RENEWS_NO_LEASES = 1, LEADER_IS_STUCK = 2 };

static struct raft_status status_of(const struct node *n)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return st;
}

/* Returns 0 as soon as the index has moved, without waiting for a tick. */
static unsigned standstill_ticks(const struct standstill *s, raft_index index)
{
    return s->index == index ? s->ticks : 0;
}

static void standstill_count(struct standstill *s, raft_index index, bool is_waiting)
{
    *s = (struct standstill){index, is_waiting ? standstill_ticks(s, index) + 1 : 0};
}

/* ---- verdicts ---- */

static bool is_apply_stuck(const struct node *n, const struct raft_status *st)
{
    return standstill_ticks(&n->advance->apply, st->applied) >= APPLY_STUCK_ELECTIONS * n->options.election_ticks;
}

bool node_is_commit_stuck(const struct node *n)
{
    const struct raft_status st = status_of(n);
    unsigned ticks = standstill_ticks(&n->advance->commit, st.hard.commit);

    if (st.role != RAFT_LEADER) /* the flag may be older than the last commit */
        return st.leader && (n->advance->leader_flags & LEADER_IS_STUCK) && ticks >= n->options.election_ticks;
    return raft_is_commit_stuck(n->raft) || ticks > RAFT_LINK_STALL_ELECTIONS * n->options.election_ticks;
}

bool node_is_stuck(const struct node *n)
{
    const struct raft_status st = status_of(n);

    return is_apply_stuck(n, &st) || (n->advance->blocked_ticks && n->advance->blocked_leader == st.leader);
}

/* Returns how long the successor's disk would delay its election, or 0 without a successor. */
static unsigned handover_ticks(const struct node *n)
{
    struct raft_progress p;

    return raft_get_progress(n->raft, node_heir(n), &p) == ST_OK ? RAFT_ELECTION_SYNCS * p.ack_ticks : 0;
}

bool advance_prefers_other_leader(const struct node *n)
{
    const struct raft_status st = status_of(n);

    if (n->advance->has_made_way)
        return true;
    /* While a membership change waits, this member would choose its successor among the former voters. */
    if (!is_apply_stuck(n, &st) || n->applying->awaits_voters)
        return false;
    return n->advance->apply.ticks >= APPLY_STUCK_ELECTIONS * n->options.election_ticks + handover_ticks(n);
}

void advance_await_renewal(struct node *n)
{
    n->advance->renewal_index = status_of(n).last + 1;
}

/* Returns whether the log has hung for longer than a slow sync, so that a holder may not get as far as sending a keep-alive. */
static bool are_holders_blocked(const struct node *n, const struct raft_status *st)
{
    bool blocks_reads = st->applied < st->hard.commit || st->applied < st->offer || n->advance->awaits_expiry;
    bool blocks_logins = auth_is_on(&n->state.auth);

    if (standstill_ticks(&n->advance->renewal, st->applied) < HUNG_ELECTIONS * n->options.election_ticks)
        return false;
    return blocks_reads || blocks_logins;
}

static bool is_renewal_stuck(const struct node *n, const struct raft_status *st)
{
    bool is_new_term = st->hard.term != n->state.leases.term;

    if (is_new_term || n->advance->rejects_renewals || are_holders_blocked(n, st))
        return true;
    if (st->applied == st->last)
        return false; /* the renewal may never have been appended */
    return st->applied < n->advance->renewal_index || PLANTED(lease_stands_for_writes);
}

/*
 * A leader serves no keep-alive before it has applied the first entry of its term, and that entry may wait behind bulk data. The alarm
 * CORRUPT blocks the renewals that go through the log.
 */
bool advance_can_renew_leases(const struct node *n)
{
    const struct raft_status st = status_of(n);
    bool is_stuck = st.role == RAFT_LEADER ? is_renewal_stuck(n, &st) : n->advance->leader_flags & LEADER_RENEWS_NO_LEASES;

    if (!raft_has_contact(n->raft, LEASE_CLOCK_GAP_TICKS))
        return false;
    if (st.hard.term != n->state.leases.term)
        return false;
    if (is_stuck && !PLANTED(lease_counts_stuck))
        return false;
    return !members_is_corrupt(&n->state.members);
}

/* ---- messages ---- */

void advance_send_heartbeat(const struct node *n, const struct raft_message *m)
{
    struct raft_message copy = *m, check;

    if (raft_get_log_check(n->raft, m->to, &check))
        n->options.send_fn(n->options.arg, &check);
    copy.hint_term = n->advance->leader_flags;
    n->options.send_fn(n->options.arg, &copy);
}

static void on_loss(struct node *n, const struct raft_message *m)
{
    /* A revert loses committed entries, and never changes one. So if a committed entry differs, the leader's is wrong. */
    if (m->type == RAFT_MSG_REMINDER && m->index <= status_of(n).hard.commit)
        ahead_on_proof(n, m->from);
    else if (node_accepts_proof(n, m->from))
        n->options.reverted_fn(n->options.arg, m->from, false);
}

void advance_on_message(struct node *n, const struct raft_message *m)
{
    const struct raft_status st = status_of(n);

    if (raft_proves_loss(n->raft, m))
        on_loss(n, m);
    if (m->type == RAFT_MSG_HEARTBEAT && m->term >= st.hard.term)
        n->advance->leader_flags = m->hint_term;
}

static void send_reminders(const struct node *n)
{
    const struct raft_conf *conf = raft_get_conf(n->raft);
    struct raft_message m;

    for (unsigned i = 0; i < conf->voter_count; i++)
        if (raft_get_reminder(n->raft, conf->voters[i], &m))
            n->options.send_fn(n->options.arg, &m);
}

/* ---- ticks ---- */

static void count_standstills(struct node *n, const struct raft_status *st)
{
    struct advance *a = n->advance;
    bool has_uncommitted = st->hard.commit < st->last || (st->role != RAFT_LEADER && (a->leader_flags & LEADER_IS_STUCK));
    bool awaits_commit = !st->leader || (has_uncommitted && !raft_awaits_link(n->raft));
    bool awaits_apply = st->applied < st->hard.commit;
    bool is_working = n->is_installing || (node_has_pending_work(n) && !n->applying->awaits_flush);

    standstill_count(&a->commit, st->hard.commit, awaits_commit);
    standstill_count(&a->apply, st->applied, awaits_apply && !is_working);
    standstill_count(&a->renewal, st->applied, st->role == RAFT_LEADER && (awaits_commit || awaits_apply));
}

/* Only a follower can see that heartbeats arrive while its proposals do not leave. */
static void watch_forwarding(struct node *n, raft_id leader)
{
    struct advance *a = n->advance;

    if (leader && raft_get_link(n->raft, leader).is_blocked && raft_has_contact(n->raft, LEASE_CLOCK_GAP_TICKS)) {
        a->blocked_leader = leader;
        a->blocked_ticks = BLOCKED_ELECTIONS * n->options.election_ticks;
    } else if (a->blocked_ticks) {
        a->blocked_ticks--;
    }
}

void advance_on_tick(struct node *n)
{
    const struct raft_status st = status_of(n);
    struct advance *a = n->advance;

    a->has_made_way &= !st.leader;
    count_standstills(n, &st);
    watch_forwarding(n, st.leader);
    send_reminders(n);
    if (st.role != RAFT_LEADER) {
        a->renewal_index = 0;
        return;
    }
    a->leader_flags = node_is_commit_stuck(n) ? LEADER_IS_STUCK : 0;
    if (is_renewal_stuck(n, &st) || !raft_has_contact(n->raft, LEASE_CLOCK_GAP_TICKS))
        a->leader_flags |= LEADER_RENEWS_NO_LEASES;
    if (!raft_should_make_way(n->raft))
        return;
    a->has_made_way = true; /* its log is the longest, so it would win the next election */
    node_report_event(n, &(struct node_event){.kind = NODE_LEADER_STUCK, .index = st.hard.commit + 1});
    raft_step_down(n->raft);
}
