/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The methods of a local gRPC server that pass the web page's calls (web/page.h) to the cluster. The calls carry the client's credentials,
 * never the browser's. The client's channel moves to another endpoint when a member fails.
 */
#ifndef CTL_UI_RELAY_H
#define CTL_UI_RELAY_H

#include "ctl/client/client.h"
#include "net/grpc/grpc_server.h"

struct relay {
    struct client *client;
    struct grpc_method *methods; /* one for each of page_routes; their service_arg is the relay */
    struct arena arena;
    LIST_HEAD(, relayed_call) rejected; /* the calls that wait for a new token */
};

void relay_init(struct relay *r, struct client *client);
/* Call it after grpc_server_free. */
void relay_fini(struct relay *r);
/* Logs in again and resends the calls whose token was rejected, if there are any. It runs the loop, so do not call it from a callback. */
void relay_renew_token(struct relay *r);

#endif
