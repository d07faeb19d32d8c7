/* SPDX-License-Identifier: Apache-2.0 */
/* The node's part in direct commits (doc/design/raft.md): which commands may be offered, and when this member wants offers. */
#include "common/clock.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/internal.h"

#define OFFER_SYNC_NS_MAX (4 * NS_PER_MS) /* a linearizable read may wait that long for an offered write */

/* The leader checks requests against its own users, alarms, leases and staged commits, so it must not be the last to learn of those. */
bool offers_cover(const struct raft_entry *e)
{
    struct command c;

    if (!command_parse(e, &c))
        return false;
    return c.kind == COMMAND_PUT || c.kind == COMMAND_DELETE_RANGE || c.kind == COMMAND_TXN || c.kind == COMMAND_MOVE;
}

static bool is_disk_prompt(const struct node *n)
{
    const struct node_log *l = &n->disk->log;
    bool is_writing = l->batches_from < l->batches_to;

    if (is_writing && node_clock(n) - l->batches[l->batches_from].start_ns > OFFER_SYNC_NS_MAX)
        return false;
    return l->sync_ns <= OFFER_SYNC_NS_MAX;
}

/* A proposer limits a write by its own index. A leader that lacks an acknowledged delete could reject a write that fits by now. */
static bool proposers_depend_on_keys(const struct node *n)
{
    return node_live_index_bytes(n) > node_voter_plan(n).index_bytes / 2;
}

void offers_on_tick(struct node *n)
{
    bool may_drop_entries = n->disk->space.is_short || stall_is_log_full(n);

    raft_set_wants_offers(n->raft, is_disk_prompt(n) && !may_drop_entries && !proposers_depend_on_keys(n));
}

bool node_lags_behind_offer(const struct node *n)
{
    struct raft_status st;

    raft_get_status(n->raft, &st);
    return st.role == RAFT_LEADER && st.applied < st.offer;
}
