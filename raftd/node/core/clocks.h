/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The timestamps of writes. Members poll each other's wall clocks. A member whose clock is wrong stamps writes with
 * the majority's time (wall_clock.h).
 *
 * The offsets are unknown after a start and after the clock was set. Writes then wait for responses, but only briefly, because other
 * members may be down.
 */
#ifndef RAFTD_NODE_CORE_CLOCKS_H
#define RAFTD_NODE_CORE_CLOCKS_H

#include "raftd/node/core/wall_clock.h"
#include "raftd/node/node.h"

struct clocks {
    struct wall_clock wall;
    int64_t poll_ns; /* the time of the next poll */
    bool is_settled; /* enough members responded, or until_ns has passed; writes wait until then */
    int64_t until_ns;
};

/* Restarts the wait for the other members' clocks. */
void clocks_begin(struct node *n);
/* Returns the corrected wall time. */
int64_t clocks_now(const struct node *n);
/* Delays a new write if the time is not known yet. The write is stamped when it is released. */
void clocks_hold(struct node *n, struct node_request *r);
void clocks_on_message(struct node *n, const struct raft_message *m);
/* Returns when to call it again. */
int64_t clocks_on_tick(struct node *n);

#endif
