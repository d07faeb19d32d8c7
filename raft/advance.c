/* SPDX-License-Identifier: Apache-2.0 */
/* Members that respond but do not advance, and voters that have lost acknowledged entries (doc/design/raft.md). */
#include <sys/param.h>

#include "common/planted.h"
#include "raft/internal.h"

#define STUCK_ELECTIONS 3u /* longer than the transport needs to replace a half-open connection */
#define RESTARTS_MAX 3u    /* after more, the bytes on a link count as repetitions */

/* ---- progress ---- */

struct raft_link raft_get_link(const struct raft *r, raft_id id)
{
    return r->options.link_fn && id != r->options.id ? r->options.link_fn(r->options.link_arg, id) : (struct raft_link){0};
}

bool raft_gets_commit_promptly(const struct raft *r, raft_id id)
{
    int slot = raft_slot(r, id);

    return slot >= 0 && r->progress[slot].state == RAFT_REPLICATE && !raft_get_link(r, id).is_slow;
}

/* A snapshot may wait for its turn, pause for writes, or take long to install. So it advances unless the owner reports otherwise. */
static bool is_coming_nearer(const struct raft *r, unsigned slot)
{
    const struct progress *p = &r->progress[slot];

    if (p->setbacks.restarts > RESTARTS_MAX)
        return false;
    return (p->state == RAFT_SNAPSHOT && !p->setbacks.is_snapshot_failing) ||
           (raft_get_link(r, r->members.ids[slot]).is_advancing && !PLANTED(slow_counts_as_stuck));
}

unsigned raft_ack_ticks(const struct progress *p)
{
    return MAX(p->ack_delay.current_ticks, p->ack_delay.recent_ticks);
}

static bool may_await_disk(const struct raft *r, unsigned slot)
{
    const struct progress *p = &r->progress[slot];

    if (!p->active || p->match >= raft_log_last(&r->log))
        return false;
    if (p->unfit)
        return true;
    if (p->state == RAFT_SNAPSHOT || raft_get_link(r, r->members.ids[slot]).is_advancing)
        return false;
    return p->ack_delay.current_ticks < r->options.election_ticks; /* after that, a stalled disk would have made it unfit */
}

static void measure_ack_delay(struct raft *r, unsigned slot)
{
    struct progress *p = &r->progress[slot];
    struct ack_delay *d = &p->ack_delay;
    unsigned faded_ticks = d->recent_ticks * 3 / 4;
    bool is_idle = r->log.applied == raft_log_last(&r->log);

    if (d->match != p->match) {
        unsigned ticks = MIN(d->current_ticks, RAFT_SYNC_ELECTIONS_MAX * r->options.election_ticks);
        *d = (struct ack_delay){.match = p->match, .recent_ticks = MAX(ticks, faded_ticks)};
    } else if (may_await_disk(r, slot)) {
        d->current_ticks++;
    } else if (is_idle && !r->election_elapsed) {
        d->recent_ticks = faded_ticks; /* once per election timeout, or a quiet cluster would remember one slow sync for days */
    }
}

void raft_watch_progress(struct raft *r)
{
    for (unsigned i = 0; i < r->members.count; i++) {
        struct progress *p = &r->progress[i];
        measure_ack_delay(r, i);
        if (r->members.ids[i] == r->options.id || p->match >= r->log.stored)
            p->setbacks = (struct setbacks){0};
        else if (is_coming_nearer(r, i))
            p->setbacks.idle_ticks = 0;
        else if (p->active)
            p->setbacks.idle_ticks++;
    }
}

void raft_snapshot_progress(struct raft *r, raft_id id, bool is_advancing)
{
    int slot = raft_slot(r, id);

    if (slot >= 0 && r->progress[slot].state == RAFT_SNAPSHOT)
        r->progress[slot].setbacks.is_snapshot_failing = !is_advancing;
}

bool raft_is_stuck(const struct raft *r, unsigned slot)
{
    unsigned elections = r->progress[slot].setbacks.idle_ticks / r->options.election_ticks;

    return elections >= RAFT_LINK_STALL_ELECTIONS || (elections >= STUCK_ELECTIONS && !raft_get_link(r, r->members.ids[slot]).is_slow);
}

bool raft_is_commit_stuck(const struct raft *r)
{
    bool advances[RAFT_MEMBERS_MAX];

    if (r->role != RAFT_LEADER || r->log.commit >= r->log.stored)
        return false;
    for (unsigned i = 0; i < r->members.count; i++)
        advances[i] = r->members.ids[i] == r->options.id || (r->progress[i].active && !raft_is_stuck(r, i));
    return !raft_conf_has_quorum(&r->conf, &r->members, advances);
}

/* The transport ends a connection that delivers nothing. A voter that is stuck on an intact one would be stuck under any leader. */
bool raft_should_make_way(const struct raft *r)
{
    bool is_able[RAFT_MEMBERS_MAX];

    if (!raft_is_commit_stuck(r) || PLANTED(stuck_leader_stays))
        return false;
    for (unsigned i = 0; i < r->members.count; i++) {
        const struct progress *p = &r->progress[i];
        is_able[i] = r->members.ids[i] != r->options.id && p->active && !p->unfit && !p->denies_match &&
                     (p->setbacks.was_cut || !raft_is_stuck(r, i));
    }
    return raft_conf_has_quorum(&r->conf, &r->members, is_able);
}

/* ---- lost entries ---- */

/* A leader that has stepped down sends no heartbeats. Without its reminders, two reverted voters could elect each other. */
bool raft_get_reminder(const struct raft *r, raft_id id, struct raft_message *ret_message)
{
    int slot = raft_slot(r, id);
    const struct progress *p;

    if (r->led != r->term || id == r->options.id || !raft_conf_is_voter(&r->conf, id))
        return false;
    p = &r->progress[slot];
    if (!p->match || (r->role == RAFT_LEADER && !p->denies_match))
        return false;
    *ret_message = (struct raft_message){.type = RAFT_MSG_REMINDER,
                                         .from = r->options.id,
                                         .to = id,
                                         .term = r->term,
                                         .index = p->match,
                                         .log_term = raft_log_term(&r->log, p->match)};
    return true;
}

/* A proof stops a voter for good, so a message that no intact leader sends must not count as one. */
static bool is_malformed(const struct raft_message *m)
{
    if (m->type == RAFT_MSG_HEARTBEAT)
        return m->index || m->log_term || m->commit > RAFT_NUMBER_MAX;
    return m->commit || m->log_term > m->term || m->index > RAFT_NUMBER_MAX;
}

/*
 * A voter keeps what it has acknowledged for as long as it stays in that term: the repair of a log and pull.c both start a new one. So
 * the proof holds for a message of any age. A heartbeat's commit index is at most the last acknowledged entry.
 */
bool raft_proves_loss(const struct raft *r, const struct raft_message *m)
{
    raft_index last = raft_log_last(&r->log);

    if (m->term < r->term || m->term - r->term > RAFT_TERM_LEAP_MAX || is_malformed(m) || PLANTED(reverted_voter_runs))
        return false;
    if (m->type == RAFT_MSG_HEARTBEAT)
        return m->commit > last && raft_conf_is_voter(&r->conf, r->options.id);
    if (m->type != RAFT_MSG_REMINDER || m->index <= r->log.snapshot_index)
        return false;
    return m->index > last || (m->log_term && raft_log_term(&r->log, m->index) != m->log_term);
}
