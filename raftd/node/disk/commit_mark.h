/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides when the commit mark (node.h) is written, and uses it at startup.
 *
 * The log stores the commit index with its next batch, after the entries are applied. A member that is killed in between does not know
 * that they are committed. Until it reaches a quorum, it would serve reads without writes that it has acknowledged. Waiting for the log
 * would delay each response by the sync in progress. So the owner writes a separate mark, without a sync, before the node applies
 *
 *   - an entry that this member proposed, because a client may get a response;
 *   - an entry that is reported as an event, so that a restart can tell a replay from a new event.
 *
 * One mark covers all entries that are committed at that time. The only voter of a cluster needs one mark per term for its writes.
 */
#ifndef RAFTD_NODE_DISK_COMMIT_MARK_H
#define RAFTD_NODE_DISK_COMMIT_MARK_H

#include "raftd/node/node.h"

struct commit_marks {
    struct commit_mark written, writing; /* writing.index is 0 if no write is in progress */
};

/* Raises o->hard.commit to what the mark of the previous process proves. `applied` is the index of the store's checkpoint. */
void commit_mark_restore(struct node *n, struct raft_options *o, raft_index applied);

/* Returns whether the entry `e` has to wait for a mark, and starts writing one if so. `last` is the newest entry that can be applied. */
bool commit_mark_delays(struct node *n, const struct raft_entry *e, const struct raft_entry *last);

#endif
