/* SPDX-License-Identifier: Apache-2.0 */
/*
 * /kv/PATH: keys as plain HTTP resources (doc/reference/http.md). Each request becomes one ordinary call of the KV or Watch service
 * (net/grpc/http_call.h), so the rate limits, authentication and authorization of the method table apply.
 */
#ifndef RAFTD_API_HTTP_KV_ENDPOINT_H
#define RAFTD_API_HTTP_KV_ENDPOINT_H

#include "net/grpc/http_call.h"

/* Serves a request. `key` is its decoded path after /kv, and starts with a slash. */
void kv_endpoint_serve(struct http_call *call, const struct http_request *request, struct slice key);

#endif
