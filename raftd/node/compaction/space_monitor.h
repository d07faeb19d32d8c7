/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Watches the free space and the quota, and raises and clears this member's NOSPACE alarm. The results are in struct node_space.
 *
 * A member is short of space if the log has no next file, a checkpoint found no space, or less than space_low_bytes is free. It
 * recovers at an eighth more than that. A quota (--quota-backend-bytes) acts like a disk of that size that holds only the store.
 *
 * History is compacted before either limit, or that of the index, is reached (space_pressure.h), provided that it is large enough to
 * help (mvcc_history_size). So a member is short only if its live data does not fit. If writes outrun compaction, new ones wait
 * (node_is_freeing_space), and those in flight use the reserve (space_in_flight_max).
 *
 * A follower drops entries while its log has no room, or while checkpoints and compaction do not keep up; the leader sends them again.
 * So the slowest disk of the quorum sets the write rate. While a checkpoint waits for space, the memtables grow to at most
 * SPACE_BACKLOG_FACTOR times their size.
 */
#ifndef RAFTD_NODE_COMPACTION_SPACE_MONITOR_H
#define RAFTD_NODE_COMPACTION_SPACE_MONITOR_H

#include "raftd/node/node.h"

/*
 * Returns the revision up to which history may be compacted early. While the cluster still accepts writes, a member that stays short of
 * space does not cost the others each new revision.
 */
mvcc_rev space_history_end(const struct node *n);
/*
 * Calls raft_step, except for entries that find no room: those of a proposal that grow the store, or a whole append (ST_NO_SPACE). Also
 * drops the commits that node_options.admit_commit_fn refuses.
 */
enum status space_step(struct node *n, const struct raft_message *m);
/* Measures the space at once, because a checkpoint found none. */
void space_on_starved_seal(struct node *n);
void space_on_tick(struct node *n);
/* Retries a checkpoint that found no space. Called once per Raft tick, because node_tick also runs for every step of a task. */
void space_on_heartbeat(struct node *n);

#endif
