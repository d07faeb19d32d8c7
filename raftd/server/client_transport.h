/* SPDX-License-Identifier: Apache-2.0 */
/* The client side of a member: owns the gRPC server and the API behind it (raftd/api/api.h), and logs rejected connections. */
#ifndef RAFTD_SERVER_CLIENT_TRANSPORT_H
#define RAFTD_SERVER_CLIENT_TRANSPORT_H

#include "common/log_limit.h"
#include "raftd/server/memory_guard.h"
#include "raftd/server/node_owner.h"

struct client_transport {
    struct node_owner *owner; /* must be open before client_transport_open */
    unsigned conns_max;
    struct memory_guard guard; /* the caller sets its `process` */
    struct grpc_server *grpc;  /* once open; stops the loop when a drain has closed the last connection */
    /* private */
    struct api *api;
    struct jwt *jwt; /* passed to the API by client_transport_open */
    int64_t full_logged_ns;
    struct log_limit handshake_log, misuse_log, slow_log;
};

/* Raises the limit of open files to its hard limit, and returns the limit that is in force. */
uint64_t fd_limit_raise(void);
/* Returns how many client connections that limit allows. The rest is reserved: without a free descriptor the log cannot be written. */
unsigned fd_limit_client_share(uint64_t limit);

/* Loads the keys of --auth-token, or fails with ST_BAD_ARGUMENT. Call it before startup changes anything on disk. */
enum status client_transport_load_keys(struct client_transport *c, struct error *ret_error) MUST_CHECK;
void client_transport_open(struct client_transport *c);
/* Frees the server and the API. Call it before the node is freed. */
void client_transport_close(struct client_transport *c);

#endif
