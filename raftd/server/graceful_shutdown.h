/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The end that a member is asked for: it gives the lead away, so that nobody waits for an election, and then lets its clients go, with what
 * they asked for. The loop stops when they have gone, when they take nothing any more, or when it is asked again.
 */
#ifndef RAFTD_SERVER_GRACEFUL_SHUTDOWN_H
#define RAFTD_SERVER_GRACEFUL_SHUTDOWN_H

#include "net/grpc_server.h"
#include "net/loop.h"
#include "raftd/node/node.h"

struct farewell {
    struct loop *loop;
    struct node *node;
    struct grpc_server *clients;
    int64_t election_ns;
    void (*work_fn)(void *arg); /* the node has something to do */
    void *arg;
    bool asked;
    int64_t hand_over_until_ns, end_by_ns;
    struct loop_timer timer;
};

/* What is above `asked` is set. */
void farewell_begin(struct farewell *f);
void farewell_cancel(struct farewell *f);

#endif
