/* SPDX-License-Identifier: Apache-2.0 */
/* Those who ask: the gRPC server that hears them, and the API that answers (api/api.h). */
#ifndef RAFTD_SERVER_CLIENT_TRANSPORT_H
#define RAFTD_SERVER_CLIENT_TRANSPORT_H

#include "common/news.h"
#include "raftd/server/node_owner.h"

struct clients {
    struct node_owner *owner; /* open */
    unsigned conns_max;
    struct tls_context *tls;  /* for https; NULL: there is none */
    struct grpc_server *grpc; /* once open; stops the loop when all have gone after a goodbye */
    /* private */
    struct api *api;
    struct jwt *jwt; /* until it is opened */
    int64_t full_told_at_ns;
    struct news refusals, misuses;
};

/* Raises the limit of open files to its hard limit, and returns the limit that is in force. */
uint64_t fd_limit_raise(void);
/* Returns how many client connections that limit allows. The rest is reserved: without a free descriptor the log cannot be written. */
unsigned fd_limit_client_share(uint64_t limit);

/* Of --auth-token, before anything is changed. ST_BAD_ARGUMENT */
enum status clients_read_keys(struct clients *c, struct error *ret_error) MUST_CHECK;
void clients_open(struct clients *c);
/* accept_fn of a listener, for http and for https; arg: the clients. */
void clients_accept(void *arg, int fd);
void clients_accept_tls(void *arg, int fd);
/* Before the node is gone. */
void clients_close(struct clients *c);

#endif
