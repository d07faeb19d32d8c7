/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A disk that stalls: the log has something to write and gets nothing done. A leader on it would be followed for ever, for its heartbeats
 * need no disk, and answer nobody, for nothing is applied before it is durable here. After an election timeout of that, and if
 * the other voters do better, it hands over to the one with the longest log, or steps down. A member with a stalled disk starts no election.
 *
 * Counted in ticks and not by the clock: after a pause of the whole process the log was paused as well.
 */
#include "common/planted.h"
#include "raftd/node/disk/commit_mark.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"

bool stall_is_on(const struct node *n)
{
    return n->disk->stall.is_on;
}

/* A voter does better if an election at the speed of its disk takes no longer than this leader has already waited for its own. */
static bool does_better(const void *arg, uint64_t id)
{
    const struct node *n = arg;
    struct raft_progress p;

    if (id == n->options.member_id || raft_get_progress(n->raft, id, &p) != ST_OK || !p.active)
        return false;
    return RAFT_ELECTION_SYNCS * (p.ack_ticks + 1) <= n->disk->stall.ticks || PLANTED(stall_yields_to_slow);
}

/* Could the others elect one of them? Else this member goes on waiting for its disk: so would they. */
static bool others_can_lead(const struct node *n)
{
    return members_is_quorum(raft_get_conf(n->raft), does_better, n);
}

static void give_up_leadership(struct node *n)
{
    uint64_t heir = node_heir(n);
    struct raft_status st;

    raft_get_status(n->raft, &st);
    if (st.role != RAFT_LEADER || !others_can_lead(n))
        return;
    /* Half an election timeout is enough for an heir, who leads at once, or says that it cannot: then another. */
    if (n->disk->stall.yield_ticks++ < n->options.election_ticks / 2 &&
        (st.transferee || (heir && raft_transfer_leader(n->raft, heir) == ST_OK)))
        return;
    raft_step_down(n->raft);
}

static void tell(struct node *n, bool stalls)
{
    n->disk->stall.is_on = stalls;
    n->disk->stall.yield_ticks = 0;
    fitness_set(n);
    node_report_event(n, &(struct node_event){.kind = stalls ? NODE_DISK_STALLS : NODE_DISK_RECOVERED});
}

void stall_on_durable(struct node *n, uint64_t durable)
{
    struct node_stall *s = &n->disk->stall;

    if (durable != s->durable_ticket)
        s->ticks = 0;
    s->durable_ticket = durable;
    if (s->is_on && !s->ticks)
        tell(n, false);
}

void stall_on_commit_mark_written(struct node *n)
{
    /* The mark is not synced, so it proves nothing about a log that is waiting for the disk. */
    if (n->disk->stall.durable_ticket >= n->disk->log.last_ticket)
        n->disk->stall.ticks = 0;
}

void stall_on_tick(struct node *n)
{
    struct node_stall *s = &n->disk->stall;

    stall_on_durable(n, wal_durable(n->options.wal));
    /* An unwritten commit mark blocks applying, and so linearizable reads, even if the log has nothing to write. */
    if (s->durable_ticket >= n->disk->log.last_ticket && !n->commit_marks->writing.index)
        return;
    s->ticks++;
    if (s->ticks == n->options.election_ticks)
        tell(n, true);
    if (s->is_on && !PLANTED(stall_leads_on))
        give_up_leadership(n);
}

bool stall_is_log_full(const struct node *n)
{
    struct raft_status st;

    if (n->disk->log.unstored_bytes > n->options.bounds.unstored_bytes_max && !PLANTED(unstored_unbounded))
        return true;
    raft_get_status(n->raft, &st); /* only applied entries can be forgotten, and only further entries can commit the others */
    return st.applied < st.hard.commit && st.log_bytes > n->options.window_bytes_max;
}
