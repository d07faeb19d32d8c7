/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renewing leases, and asking how much time is left: the leader knows. Each member passes on what it is asked, all of a round in one message. The leader
 * confirms that it leads, as for a read, and renews in memory: no entry, no sync, and nothing of a full disk.
 *
 * The next leader does not know of that, and gives each lease its whole time once (leases.h). Only the first renewal that comes behind that is an
 * entry of the log, with all others of its round. It says that the lease is alive, so that one more leader may do the same.
 *
 * Messages may be lost: what has no answer is asked again, until its deadline. To renew twice does no harm.
 */
#ifndef RAFTD_NODE_LEASE_LEASE_RENEWALS_H
#define RAFTD_NODE_LEASE_LEASE_RENEWALS_H

#include "raft/raft.h"

struct node;

/* What is asked here, to whoever leads. */
void renewals_send(struct node *n);
/* RAFT_MSG_LEASES, RAFT_MSG_LEASES_RESPONSE */
void renewals_on_message(struct node *n, const struct raft_message *m);
/* Another leads. */
void renewals_retry(struct node *n);

#endif
