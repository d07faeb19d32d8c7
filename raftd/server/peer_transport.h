/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The peer side of a member: owns the connections to other members (raftd/peer/peers.h) and their admission (raftd/cluster/roster.h),
 * and passes incoming Raft and snapshot messages to the node.
 */
#ifndef RAFTD_SERVER_PEER_TRANSPORT_H
#define RAFTD_SERVER_PEER_TRANSPORT_H

#include "raftd/report/collector.h"
#include "raftd/server/certificates.h"
#include "raftd/server/node_owner.h"

struct peer_transport {
    struct node_owner *owner; /* must be open before peer_transport_open */
    const struct certificates *certificates;
    struct collector *collector; /* gets the messages for the cluster report */
    /* Called when this process can no longer be a member; see struct roster_options. */
    void (*end_fn)(void *arg, int exit_status, int64_t delay_ns, const char *why);
    void *arg;
    /* private */
    struct peers *peers;
    struct roster *roster;
};

/* Starts dialing the other members, and gives the owner the connections to send on. */
enum status peer_transport_open(struct peer_transport *t, struct error *ret_error) MUST_CHECK;
/* Accept a connection from an http or an https listener. arg is the transport. */
void peer_transport_accept(void *arg, int fd);
void peer_transport_accept_tls(void *arg, int fd);
/* Closes all connections. Call it after the node is freed. */
void peer_transport_close(struct peer_transport *t);

#endif
