/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Stops a member that has committed entries that its leader lacks (doc/design/raft.md). From the proof on, the member takes no message,
 * so it serves no linearizable read and its data stays as it is. It exits when the leader knows the reason, or after a few ticks.
 */
#ifndef RAFTD_NODE_CORE_AHEAD_H
#define RAFTD_NODE_CORE_AHEAD_H

#include "raft/raft.h"

struct node;

struct ahead {
    raft_id leader; /* that lacks the entries; 0: this member is not ahead */
    unsigned ticks; /* since the proof */
};

/* Returns whether a proof of lost entries from that peer may stop this member. */
bool node_accepts_proof(const struct node *n, raft_id from);
/* Begins to stop this member, if it accepts a proof from that leader. */
void ahead_on_proof(struct node *n, raft_id leader);
/* Examines each message before the core gets it. It may not return. */
void ahead_on_message(struct node *n, const struct raft_message *m);
/* Repeats the report to the leader. It may not return. */
void ahead_on_tick(struct node *n);
bool ahead_is_stopping(const struct node *n);

#endif
