/* SPDX-License-Identifier: Apache-2.0 */
/* A gRPC client on a socket pair. Earlier calls stay open until the connection closes, but only the newest one is observed. */
#ifndef TESTS_GENERATOR_CALLER_H
#define TESTS_GENERATOR_CALLER_H

#include <nghttp2/nghttp2.h>

#include "net/grpc/grpc_server.h"

struct caller {
    nghttp2_session *session;
    int fd;
    int32_t stream; /* of the newest call */
    struct buf unsent;
    bool keeps_open; /* the request stream does not end after its message */
    bool has_ended;
    int code;
    struct buf text, response; /* the response has gRPC's frame headers */
};

void caller_open(struct caller *c, struct grpc_server *server);
void caller_close(struct caller *c);
/* `token` may be NULL. */
void caller_start(struct caller *c, const char *path, const char *token, struct slice message, bool keeps_open);
/* Sends and receives what is possible. Returns whether anything arrived. */
bool caller_exchange(struct caller *c);
/* Returns the result of a call that has ended. */
enum status caller_status(const struct caller *c);

#endif
