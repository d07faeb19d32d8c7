/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What Raft took, until it is applied here. On the way it can be lost: the leader dies or is cut off, a connection breaks, a bound is reached.
 * Then the member that took the request offers it anew, as soon as it is certain that it is lost, and not before: so there is one copy at most
 * that is ever applied, and no replica has to remember what was. The log says when that is.
 *   - A leader appends what was offered to it in its own term, and terms never fall in a log: behind an entry of a later term comes
 *     nothing that was offered in an earlier one.
 *   - Of what a member offers in one term the leader takes each thing in order, or never (RAFT_MSG_PROPOSE): behind one of ours comes nothing
 *     that we offered before it.
 * Whatever such an entry has overtaken when it is applied is lost. If none comes, because it is quiet, a fence does: a write of nothing.
 *
 * Two kinds are left to their deadline, as the outcome is not known here. What a snapshot may have passed over; and what was offered while there
 * could be programs of level 0 in the cluster, whose leaders pass on to the next one what reaches them too late.
 */
#include "raftd/node/internal.h"

#include "common/clock.h"
#include "common/codec.h"
#include "common/planted.h"
#include "raftd/node/core/requests.h"

#define FENCE_NS (250 * NS_PER_MS)
#define FENCE_DOUBLINGS_MAX 4 /* by then it has all the time that a request has */

static bool may_offer_anew(const struct node *n)
{
    return n->state.members.level >= LEVEL_0_2 || PLANTED(offered_among_old);
}

void lost_writes_configure(struct node *n)
{
    raft_set_proposes_anew(n->raft, may_offer_anew(n));
}

void lost_writes_on_proposed(struct node *n, struct node_request *r)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    r->term = st.hard.term;
    r->taken_ns = n->now_ns;
    request_move(may_offer_anew(n) ? &n->requests->offered : &n->requests->undecided, r);
}

/* The old entry may be with the log's thread yet, with the place that it had. */
static void offer_write(struct node *n, struct node_request *r)
{
    struct raft_entry *lost = r->entry;

    r->entry = raft_entry_new(RAFT_ENTRY_NORMAL, lost->len);
    put_bytes(r->entry->data, lost->data, lost->len);
    raft_entry_unref(lost);
    request_move(&n->requests->proposing, r);
}

void lost_writes_on_applied(struct node *n, raft_term term, const struct node_request *own)
{
    bool is_ours = own && own->list == &n->requests->offered;
    struct node_request *r;

    while ((r = TAILQ_FIRST(&n->requests->offered)) && r != own && (is_ours || r->term < term + PLANTED(offered_too_soon))) {
        if (r->change)
            changes_ask_again(n, r);
        else
            offer_write(n, r);
    }
}

void lost_writes_on_restored(struct node *n, raft_term term)
{
    struct node_request *r;

    while ((r = TAILQ_FIRST(&n->requests->offered)) && r->term <= term)
        request_move(&n->requests->undecided, r);
}

static void on_fence(void *arg, enum status st, struct slice answer)
{
    struct node *n = arg;

    (void)answer;
    n->requests->is_fencing = false;
    if (st == ST_OK)
        n->requests->fences_missed = 0;
    else if (n->requests->fences_missed < FENCE_DOUBLINGS_MAX)
        n->requests->fences_missed++;
}

void lost_writes_on_tick(struct node *n)
{
    const struct node_request *oldest = TAILQ_FIRST(&n->requests->offered);

    if (!oldest || n->now_ns - oldest->taken_ns < FENCE_NS || n->requests->is_fencing || !n->last_status.leader)
        return;
    n->requests->is_fencing = true;
    /* Empty: it changes nothing. It may be lost as well; or the way is long, and the next one gets more time. */
    request_new_write(n, NULL, COMMAND_TXN, slice_of(NULL, 0), n->now_ns + (FENCE_NS << n->requests->fences_missed), on_fence, n);
}
