/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Direct commits. An offer is an empty append by which the leader says that it has stored its whole log. If the two are a quorum, the
 * follower commits those entries once it has stored them too. doc/design/raft.md has the argument for each condition.
 */
#include <sys/param.h>

#include "common/planted.h"
#include "raft/conf_change.h"
#include "raft/internal.h"

#define OFFER_BYTES_MAX 8192u /* reads wait for these bytes, so they must fit into TCP's initial window */
#define SILENT_TICKS_MAX 2u

/* ---- on the leader ---- */

static bool is_offerable(const struct raft *r, const struct raft_entry *e)
{
    if (e->type == RAFT_ENTRY_CONF && !PLANTED(offer_during_change))
        return false;
    return r->options.may_offer_fn && r->options.may_offer_fn(e);
}

void raft_note_forwarded(struct raft *r, struct raft_entry *const *entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (!is_offerable(r, entries[i]))
            continue;
        if (entries[i]->index != r->offerable.last + 1)
            r->offerable.first = entries[i]->index;
        r->offerable.last = entries[i]->index;
    }
}

/* Returns whether the entries that are not applied are all offerable and stored, and some of them are not committed. */
static bool is_log_ready(const struct raft *r)
{
    raft_index last = raft_log_last(&r->log);

    if (r->offerable.last != last || r->log.commit == last)
        return false;
    if (r->log.stored < last && !PLANTED(offer_before_sync))
        return false;
    if (PLANTED(offer_old_term) && r->offerable.first == r->term_start + 1)
        return true;
    return r->offerable.first <= r->log.applied + 1;
}

/* Two voters would be a quorum too, but one stalled disk would then block all reads. */
static bool is_one_of_three_voters(const struct raft *r)
{
    if (raft_conf_is_joint(&r->conf) && !PLANTED(offer_joint))
        return false;
    if (!raft_conf_is_voter(&r->conf, r->options.id) && !PLANTED(offer_by_learner))
        return false;
    return r->conf.voter_count == 3 || PLANTED(offer_minority);
}

/* Returns whether the member has been sent the whole log, and will probably store it at once. Safety does not depend on that. */
static bool is_prompt(const struct raft *r, raft_id id)
{
    const struct progress *p = &r->progress[raft_slot(r, id)];

    if (!p->wants_offers || p->silent > SILENT_TICKS_MAX)
        return false;
    return p->next > raft_log_last(&r->log) && raft_gets_commit_promptly(r, id);
}

bool raft_can_offer(const struct raft *r, raft_id to)
{
    if (!is_log_ready(r) || !is_one_of_three_voters(r))
        return false;
    if (!raft_conf_is_voter(&r->conf, to) && !PLANTED(offer_to_learner))
        return false;
    for (unsigned i = 0; i < r->conf.voter_count; i++)
        if (r->conf.voters[i] != r->options.id && !is_prompt(r, r->conf.voters[i]))
            return false;
    return r->uncommitted_bytes <= OFFER_BYTES_MAX;
}

/* ---- on a follower ---- */

void raft_set_wants_offers(struct raft *r, bool does)
{
    r->wants_offers = does;
}

raft_index raft_stored_offer(const struct raft *r)
{
    if (r->role != RAFT_FOLLOWER)
        return 0;
    return PLANTED(offer_taken_unstored) ? r->offer : MIN(r->offer, r->log.stored);
}
