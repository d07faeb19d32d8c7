/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The time of leases. The leader proposes the end of those that are over, each with the renewal that it knew last: an end that was overtaken
 * by a renewal does nothing. So no lease ends early, whoever was paused or cut off. And so other members may do the same, a little later, for leases that
 * this leader renews only in the log: it may have been started lately, and not know how old they are.
 *
 * What is over is proposed to end before any write or read that comes later is looked at. Such a write finds the lease gone, and such a read
 * waits until it is.
 */
#ifndef RAFTD_NODE_LEASE_LESSOR_H
#define RAFTD_NODE_LEASE_LESSOR_H

#include "common/scheduler.h"
#include "raftd/state/state.h"

struct node;

struct lessor {
    struct task task; /* proposes one batch of expirations and lease checkpoints */
    unsigned ending;  /* proposals that are under way */
    bool is_behind;   /* more are over than can be ended at once */
    /* lease_renewals.c */
    int64_t ask_again_ns; /* what has no answer by then */
    unsigned questions;   /* messages' worth of them that wait here, as we lead */
};

void lessor_init(struct node *n);
/* Queues the task. It reschedules itself only for an expiry in the future. */
void lessor_on_tick(struct node *n);
/* Propose what is due; when to ask again at the latest. */
int64_t lessor_expire_due(struct node *n);
/* Do we lead, and have applied the first entry of our term, and so all of former leaders'? Then their time is ours to keep. */
bool lessor_is_primary(const struct node *n);
/* A leader has proposed a part of what is over, and the rest follows in the next runs. Until then nobody gets a read point. */
bool lessor_has_backlog(struct node *n);
/*
 * The index that a read has to wait for, so that it sees the end of what was over when it began; without leases it is index. What stands there may be
 * uncommitted yet, and go with its leader: then the read is asked anew.
 */
raft_index lessor_read_index(const struct node *n, raft_index index);

#endif
