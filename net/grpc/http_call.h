/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Requests without gRPC on the connections of a gRPC server, for what asks whether it is well and speaks nothing else. By HTTP/2, which clients
 * choose where there is TLS, each GET and HEAD is a stream. By HTTP/1.1 one comes after the other on a
 * connection, which stays open for the next one. Heads and what is asked ahead are bounded by limits.h; bodies are not read: a request with one is the last.
 */
#ifndef NET_GRPC_HTTP_CALL_H
#define NET_GRPC_HTTP_CALL_H

#include "net/http/http1.h"

struct http_call;

struct http_service {
    /* It is answered with one http_call_respond, now or later. The request is valid during the call. */
    void (*request_fn)(struct http_call *call, const struct http_request *request, void *service_arg);
    /* The client of one that waits has gone: the call is no more. */
    void (*cancel_fn)(struct http_call *call, void *service_arg);
};

/* The service's own pointer. */
void http_call_set_data(struct http_call *call, void *data);
void *http_call_data(const struct http_call *call);

/* Of the answer status, type, body and allows_sniffing count. */
void http_call_respond(struct http_call *call, const struct http_response *answer);

#endif
