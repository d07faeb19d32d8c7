/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the background work and the counters of a node. */
#include "raftd/node/internal.h"

void node_get_activity(const struct node *n, struct node_activity *ret_activity)
{
    struct raft_status raft;
    struct wal_stats wal;

    raft_get_status(n->raft, &raft);
    wal_get_stats(n->options.wal, &wal);
    *ret_activity = (struct node_activity){
        .writes_log = wal_durable(n->options.wal) < n->disk.log.last_ticket,
        .applies = raft.applied < raft.last || node_has_more(n),
        .writes_checkpoint = storage_has_to_seal(n),
        .compacts = node_clears_up(n, mvcc_revision(n->options.store)),
        .transfers_snapshot = !TAILQ_EMPTY(&n->snapshots.senders) || !TAILQ_EMPTY(&n->snapshots.receivers),
        .runs_storage_jobs = !TAILQ_EMPTY(&n->disk.jobs),
        .applied_index = raft.applied,
        .wal_bytes = wal.bytes,
        .wal_syncs = wal.syncs,
    };
}
