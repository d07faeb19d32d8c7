/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Graceful shutdown. A leader first transfers its leadership, so that the cluster needs no election timeout. Then the member drains
 * its clients, which still get the responses to their pending requests. The loop stops when the last client has gone, when clients
 * make no progress for 1 second, after 10 seconds of draining, or on a second request to stop.
 */
#ifndef RAFTD_SERVER_GRACEFUL_SHUTDOWN_H
#define RAFTD_SERVER_GRACEFUL_SHUTDOWN_H

#include "net/grpc/grpc_server.h"
#include "net/event/loop.h"
#include "raftd/node/node.h"

struct graceful_shutdown {
    struct loop *loop;
    struct node *node;
    struct grpc_server *clients;
    int64_t election_ns;
    void (*work_fn)(void *arg); /* requests a run of the node */
    void *arg;
    bool is_started;
    int64_t transfer_deadline_ns, drain_deadline_ns;
    struct loop_timer timer;
};

/* Begins the shutdown, or stops the loop at once if it has already begun. The caller sets the fields above is_started. */
void graceful_shutdown_begin(struct graceful_shutdown *s);
void graceful_shutdown_cancel(struct graceful_shutdown *s);

#endif
