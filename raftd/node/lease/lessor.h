/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lease expiry. The leader proposes the expiry of a lease together with the last renewal that it knows. The entry has no effect if a
 * later renewal precedes it, so a paused or partitioned member cannot end a lease early. That lets followers propose expiries too,
 * slightly later, for leases that are renewed only through the log: a recently started leader may not know their age.
 *
 * Due expiries are proposed before any later write or read is handled. Such a write finds the lease gone, and such a read waits until
 * it is.
 */
#ifndef RAFTD_NODE_LEASE_LESSOR_H
#define RAFTD_NODE_LEASE_LESSOR_H

#include "common/scheduler.h"
#include "raftd/state/state.h"

struct node;

struct lessor {
    struct task task; /* proposes one batch of expirations and lease checkpoints */
    unsigned ending;  /* proposals in flight */
    bool is_behind;   /* more leases are due than can be proposed at once */
    /* lease_renewals.c */
    int64_t ask_again_ns; /* when unanswered requests are resent */
    unsigned questions;   /* batches that this leader is serving */
};

void lessor_init(struct node *n);
/* Queues the task. It reschedules itself only for an expiry in the future. */
void lessor_on_tick(struct node *n);
/* On the leader, proposes the expiries that are due, so that they precede a request. A follower proposes only from its task. */
void lessor_expire_due(struct node *n);
/* Returns whether this member leads and has applied the first entry of its term, and thus all earlier ones. */
bool lessor_is_primary(const struct node *n);
/* Returns whether the leader has due expiries left to propose. No read index is requested until it has caught up. */
bool lessor_has_backlog(struct node *n);
/*
 * Raises a read index so that the read sees the expiry of all leases that were due. The resulting entry may be uncommitted and lost
 * with its leader; the read is then retried.
 */
raft_index lessor_read_index(const struct node *n, raft_index index);

#endif
