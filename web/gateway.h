/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A JSON gateway like etcd's: a POST calls a gRPC method with protobuf's JSON mapping. The request becomes an ordinary call
 * (net/grpc/http_call.h), so the rate limits, authentication and authorization of the server's methods apply.
 */
#ifndef WEB_GATEWAY_H
#define WEB_GATEWAY_H

#include "net/grpc/http_call.h"
#include "proto/proto_json.h"

enum gateway_flags {
    GATEWAY_STREAMS_IN = 1,  /* the body is a sequence of messages */
    GATEWAY_STREAMS_OUT = 2, /* so is the response */
    GATEWAY_MAY_BLOCK = 4,   /* see struct http_forward */
    GATEWAY_EXTENSIONS = 8,  /* the JSON includes raftd's extension fields */
};

struct gateway_route {
    const char *name; /* the path below the gateway's own */
    const char *method;
    const ProtobufCMessageDescriptor *request, *response;
    unsigned flags;
};

/* Serves a request with the route called `name`. The call's server must have the methods of all routes. */
void gateway_serve(const struct gateway_route *routes, size_t route_count, struct http_call *call, const struct http_request *request,
                   struct slice name);

#endif
