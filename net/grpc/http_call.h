/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Plain HTTP requests on a gRPC server's port, for health checks.
 *
 * Over HTTP/2, which clients choose with TLS, each GET or HEAD is a stream. Over HTTP/1.1, requests are served in order and the
 * connection stays open. common/limits.h bounds headers and pipelined requests. Bodies are not read: an HTTP/1.1 request with a body
 * is the last one on its connection.
 */
#ifndef NET_GRPC_HTTP_CALL_H
#define NET_GRPC_HTTP_CALL_H

#include "net/http/http1.h"

struct http_call;

struct http_service {
    /* Handles a request, and calls http_call_respond once, now or later. `request` is valid only during the callback. */
    void (*request_fn)(struct http_call *call, const struct http_request *request, void *service_arg);
    /* Reports that the client left before the response. The call is freed afterwards. */
    void (*cancel_fn)(struct http_call *call, void *service_arg);
};

/* Stores and returns a pointer for the service. */
void http_call_set_data(struct http_call *call, void *data);
void *http_call_data(const struct http_call *call);

/* Sends the response and ends the call. Uses only the fields status, type, body and allows_sniffing. */
void http_call_respond(struct http_call *call, const struct http_response *response);

#endif
