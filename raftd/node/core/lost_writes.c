/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Retries lost proposals. A proposal is lost if the leader dies or is partitioned, a connection breaks, or a limit is reached. The
 * proposing member retries only when the log proves the loss. So at most one copy is ever applied, and replicas need no table of
 * applied requests. There are two proofs:
 *   - A leader appends only proposals of its own term, and terms never decrease in a log. No proposal follows an entry of a later
 *     term.
 *   - A leader appends one member's proposals of a term in order, or drops them (RAFT_MSG_PROPOSE). No proposal follows a later one of
 *     the same member.
 * On an idle cluster no such entry arrives, so the member proposes a fence: an empty write.
 *
 * A proposal that a snapshot may contain has an unknown outcome, and waits for its deadline.
 */
#include "raftd/node/internal.h"

#include "common/clock.h"
#include "common/codec.h"
#include "common/planted.h"
#include "raftd/node/core/requests.h"

#define FENCE_NS (250 * NS_PER_MS)
#define FENCE_DOUBLINGS_MAX 4 /* the timeout is then about that of a request */

void lost_writes_on_proposed(struct node *n, struct node_request *r)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    r->term = st.hard.term;
    r->taken_ns = n->now_ns;
    request_move(&n->requests->offered, r);
}

/* Proposes a copy: the log's thread may still use the old entry, with its old index. */
static void retry_write(struct node *n, struct node_request *r)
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

    while ((r = TAILQ_FIRST(&n->requests->offered)) && r != own) {
        bool is_overtaken = is_ours || r->term < term + PLANTED(offered_too_soon);
        if (!is_overtaken)
            break;
        if (r->change)
            changes_ask_again(n, r);
        else
            retry_write(n, r);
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
    bool is_overdue = oldest && n->now_ns - oldest->taken_ns >= FENCE_NS;

    if (!is_overdue || n->requests->is_fencing || !n->last_status.leader)
        return;
    n->requests->is_fencing = true;
    /* An empty transaction changes nothing. It may be lost too, or the latency may be high, so each retry gets twice the time. */
    request_new_write(n, NULL, COMMAND_TXN, slice_of(NULL, 0), n->now_ns + (FENCE_NS << n->requests->fences_missed), on_fence, n);
}
