/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lease renewals and TTL queries, which only the leader can serve. A member forwards those of one run in one message. The leader
 * confirms its leadership as for a read, and renews in memory. That needs no entry and no sync, and works on a full disk.
 *
 * A new leader does not know these renewals, so it gives each lease its full TTL once (leases.h). Only the first renewal after that is
 * logged, in one entry per batch. The entry proves that the lease is alive, so the next leader may extend it again.
 *
 * Unanswered requests are resent until their deadline. A duplicate renewal is harmless.
 */
#ifndef RAFTD_NODE_LEASE_LEASE_RENEWALS_H
#define RAFTD_NODE_LEASE_LEASE_RENEWALS_H

#include "raft/raft.h"

struct node;

/* Sends the queued requests to the leader. */
void renewals_send(struct node *n);
/* Handles RAFT_MSG_LEASES and RAFT_MSG_LEASES_RESPONSE. */
void renewals_on_message(struct node *n, const struct raft_message *m);
/* Queues the unanswered requests again, for example after a leader change. */
void renewals_retry(struct node *n);
/* Lets the lease clock run again when the log has space for renewals. */
void renewals_on_tick(struct node *n);

#endif
