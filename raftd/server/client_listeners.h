/* SPDX-License-Identifier: Apache-2.0 */
/* The listening sockets for clients. An address that is listed with both http:// and https:// gets one socket, which serves both. */
#ifndef RAFTD_SERVER_CLIENT_LISTENERS_H
#define RAFTD_SERVER_CLIENT_LISTENERS_H

#include "net/grpc/grpc_server.h"
#include "raftd/config/conf.h"

struct client_listener {
    struct listener *listener;
    struct grpc_server *server;
    struct grpc_port port;
};

struct client_listeners {
    struct client_listener list[2 * CONF_URLS_MAX];
    unsigned count;
};

/* Listens on --listen-client-urls and --listen-client-http-urls. `tls` is for the URLs with TLS. Call client_listeners_close in any case. */
enum status client_listeners_open(struct client_listeners *c, struct loop *loop, const struct conf *conf, struct grpc_server *server,
                                  struct tls_context *tls, struct error *ret_error) MUST_CHECK;
void client_listeners_close(struct client_listeners *c);

#endif
