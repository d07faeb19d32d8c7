/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When is now? From LEVEL_0_2 on members ask each other what their wall clocks say, and one whose own is wrong gives its clients' writes the time
 * of most (wall_clock.h).
 *
 * Nobody knows that yet when a member starts, or when its clock was set. Then writes wait for the answers: for a moment, as some may be down.
 */
#ifndef RAFTD_NODE_CORE_CLOCKS_H
#define RAFTD_NODE_CORE_CLOCKS_H

#include "raftd/node/core/wall_clock.h"
#include "raftd/node/node.h"

struct clocks {
    struct wall_clock wall;
    int64_t ask_ns;  /* the others, next */
    bool is_settled; /* they were heard or waited for; else writes wait until: */
    int64_t until_ns;
};

/* Nothing is known of the others'. */
void clocks_begin(struct node *n);
/* For a write of now. */
int64_t clocks_now(const struct node *n);
/* A new write waits until that is known, and gets its time then. */
void clocks_hold(struct node *n, struct node_request *r);
void clocks_on_message(struct node *n, const struct raft_message *m);
/* Returns when it wants to be called next. */
int64_t clocks_on_tick(struct node *n);

#endif
