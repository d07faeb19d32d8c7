/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ReadIndex, thesis 6.4. A read that arrived gets the commit index of that moment, and is safe once a quorum has
 * confirmed, by answering a heartbeat sent later, that no newer leader had been elected. Every round has a number of
 * its own that is never used again: an answer confirms its round and those before, never a later one.
 */
#include <string.h>
#include <sys/param.h>

#include "common/mem.h"
#include "common/planted.h"
#include "raft/internal.h"

void raft_queue_read(struct raft *r, raft_id from, uint64_t context)
{
    r->reads = mem_grow(r->reads, &r->read_cap, r->read_count + 1, sizeof *r->reads);
    r->reads[r->read_count++] = (struct pending_read){.from = from, .context = context};
}

void raft_drop_reads(struct raft *r)
{
    r->read_count = 0;
}

void raft_add_read_state(struct raft *r, uint64_t context, raft_index index)
{
    r->read_states = mem_grow(r->read_states, &r->read_state_cap, r->read_state_count + 1, sizeof *r->read_states);
    r->read_states[r->read_state_count++] = (struct raft_read_state){context, index};
}

static void send_read_index(struct raft *r, raft_id to, uint64_t context, raft_index index)
{
    struct raft_message *m;

    if (raft_is_ahead(r, to))
        return;
    m = raft_emit(r, &r->out, RAFT_MSG_READ_INDEX_RESPONSE, to);
    m->context = context;
    m->index = index;
}

static bool is_quorum_with(const struct raft *r, raft_id other)
{
    bool counts[RAFT_MEMBERS_MAX] = {false};

    if (PLANTED(direct_read_minority) && raft_conf_is_voter(&r->conf, other))
        return true;
    if (PLANTED(direct_read_learner) && raft_quorum_of(r->conf.voter_count) == 2 && !r->conf.outgoing_count)
        return true;
    for (unsigned i = 0; i < r->members.count; i++)
        counts[i] = r->members.ids[i] == r->options.id || r->members.ids[i] == other;
    if (PLANTED(direct_read_joint)) {
        struct raft_conf incoming = r->conf;
        incoming.outgoing_count = 0;
        return raft_conf_has_quorum(&incoming, &r->members, counts);
    }
    return raft_conf_has_quorum(&r->conf, &r->members, counts);
}

/* The argument for each condition is under "Direct reads" in doc/design/raft.md. */
static bool request_confirms_leader(const struct raft *r, const struct raft_message *m)
{
    if (m->term != r->term && !PLANTED(direct_read_other_term))
        return false;
    if (raft_log_term(&r->log, r->log.commit) != r->term && !PLANTED(direct_read_new_leader))
        return false;
    if (r->pending_conf > r->log.applied && !PLANTED(direct_read_during_change))
        return false;
    return is_quorum_with(r, m->from);
}

/* A follower may have committed whatever was offered to it. */
static raft_index read_index(const struct raft *r)
{
    return MAX(r->log.commit, r->offer);
}

void raft_on_read_request(struct raft *r, const struct raft_message *m)
{
    bool is_direct = raft_gets_commit_promptly(r, m->from) && request_confirms_leader(r, m);

    if (!is_direct) {
        raft_queue_read(r, m->from, m->context);
        return;
    }
    send_read_index(r, m->from, m->context, PLANTED(offer_not_in_direct_read) ? r->log.commit : read_index(r));
    if (PLANTED(direct_read_confirms_others) && r->read_count) {
        r->progress[raft_slot(r, m->from)].read_round = r->read_round;
        raft_confirm_reads(r);
    }
}

/*
 * All reads that came since the last round share the next. A leader that has not committed in its term does not know
 * the commit index yet (Raft 8): they wait.
 */
void raft_begin_read_round(struct raft *r)
{
    size_t i;

    if (r->reads_recount && r->read_count && r->role == RAFT_LEADER)
        raft_confirm_reads(r);
    r->reads_recount = false;
    i = r->read_count;
    if (r->role != RAFT_LEADER || !r->read_count || r->reads[r->read_count - 1].round)
        return;
    if (raft_log_term(&r->log, r->log.commit) != r->term && !PLANTED(read_before_own_commit))
        return;
    if (!PLANTED(read_round_reused) || !r->read_round)
        r->read_round++;
    while (i > 0 && !r->reads[i - 1].round) {
        r->reads[i - 1].round = r->read_round;
        r->reads[i - 1].index = PLANTED(offer_not_in_round) ? r->log.commit : read_index(r);
        i--;
    }
    raft_confirm_reads(r); /* alone, we are a quorum */
    if (r->read_count)
        raft_send_heartbeats(r, r->read_round, true); /* learners cannot confirm, and there may be many */
}

void raft_confirm_reads(struct raft *r)
{
    uint64_t rounds[RAFT_MEMBERS_MAX] = {0}, confirmed;
    size_t done = 0;

    for (unsigned i = 0; i < r->members.count; i++)
        rounds[i] = r->members.ids[i] == r->options.id || (PLANTED(read_by_lease) && r->progress[i].active) ?
                        r->read_round :
                        r->progress[i].read_round;
    confirmed = raft_conf_reached(&r->conf, &r->members, rounds);
    if (PLANTED(read_without_quorum))
        confirmed = r->read_round;
    for (; done < r->read_count && r->reads[done].round && r->reads[done].round <= confirmed; done++) {
        const struct pending_read *read = &r->reads[done];
        if (read->from == r->options.id) {
            raft_add_read_state(r, read->context, read->index);
        } else {
            send_read_index(r, read->from, read->context, read->index);
        }
    }
    r->read_count -= done;
    memmove(r->reads, r->reads + done, r->read_count * sizeof *r->reads);
}
