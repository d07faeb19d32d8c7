/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admits writes and linearizable reads (node_propose, node_read), and passes all queued requests to Raft once per run.
 *
 * A write waits until its entry is applied on this member. Reads share ReadIndex requests: one is in flight at a time, and serves all
 * reads that arrived before it was sent (etcd: linearizableReadLoop). A lost one is retried with a new context.
 */
#ifndef RAFTD_NODE_PROPOSE_PROPOSALS_H
#define RAFTD_NODE_PROPOSE_PROPOSALS_H

#include "raftd/node/node.h"

/* Calls node_propose for a command of this member itself, of at most 64 bytes. done_fn gets the node as its argument. */
enum status propose_message(struct node *n, enum command_kind kind, const ProtobufCMessage *message, node_done_fn done_fn) MUST_CHECK;
/* Passes queued writes, membership changes and lease renewals to Raft, and sends a ReadIndex request if reads wait for one. */
void requests_send(struct node *n);
/* Proposes the revocation of expired leases, so that it precedes a follower's request in the log. */
void requests_send_expiries(struct node *n);
/* Releases or rejects the writes that wait for a higher cluster version. */
void requests_on_level(struct node *n);
/* Takes the answer to a ReadIndex request. */
void requests_on_read_state(struct node *n, const struct raft_read_state *state);
/* Retries what the previous leader did not answer. `now` is 0 if there is no leader. */
void requests_on_leader(struct node *n, raft_id before, raft_id now);

#endif
