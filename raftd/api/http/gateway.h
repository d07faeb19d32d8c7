/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcd's JSON gateway: POST /v3/NAME calls a gRPC method with protobuf's JSON mapping (doc/guide/http.md). The request becomes an ordinary
 * call (net/grpc/http_call.h), so the rate limits, authentication and authorization of the method table apply.
 */
#ifndef RAFTD_API_HTTP_GATEWAY_H
#define RAFTD_API_HTTP_GATEWAY_H

#include "net/grpc/http_call.h"
#include "proto/proto_json.h"

enum gateway_flags {
    GATEWAY_STREAMS_IN = 1,  /* the body is a sequence of messages */
    GATEWAY_STREAMS_OUT = 2, /* so is the response */
    GATEWAY_MAY_BLOCK = 4,   /* see struct http_forward */
};

struct gateway_route {
    const char *name; /* the path after /v3/ */
    const char *method;
    const ProtobufCMessageDescriptor *request, *response;
    unsigned flags;
};

/* gateway_routes.c */
extern const struct gateway_route gateway_routes[];
extern const size_t gateway_route_count;

/* Serves a request. `name` is its decoded path after /v3/. */
void gateway_serve(struct http_call *call, const struct http_request *request, struct slice name);

#endif
