/* SPDX-License-Identifier: Apache-2.0 */
/* A row of the method table (api.c): how a gRPC method is admitted, authorized and handled. */
#ifndef RAFTD_API_CORE_METHOD_H
#define RAFTD_API_CORE_METHOD_H

#include "raftd/api/core/context.h"

#define API_METHODS_MAX 64

enum method_flags {
    METHOD_STREAMS = 1,          /* bidirectional streaming */
    METHOD_ENDLESS = 2,          /* with METHOD_SERVER_STREAMS: responses continue until the client cancels the call */
    METHOD_SERVER_STREAMS = 4,   /* server streaming */
    METHOD_ON_LEARNERS = 8,      /* also served by plain learners (Range: only if serializable) */
    METHOD_READS = 16,           /* returns stored data, so it fails while that may be corrupt (node_refuses_reads) */
    METHOD_PRIORITY = 32,        /* for leases, members and operators: skips the queues, up to the client's SHARE_PRIORITY */
    METHOD_SECRET = 64,          /* requests contain passwords: every copy is wiped */
    METHOD_UNLIMITED = 128,      /* exempt from rate limits */
    METHOD_NAMES_KEY = 256,      /* requests normally start with a key */
    METHOD_USES_NODE = 512,      /* the handler submits to the node itself, so the request waits for its turn before it */
    METHOD_RESTRICTED = 1024,    /* also for clients with an invitation or an expired certificate */
    METHOD_WITHOUT_STATE = 2048, /* also served by a member that has never caught up, to anyone (catch_up_gate.h) */
};

/* Handles a request, or continues to. Finishes the call now or later. The message is valid only until the function returns. */
typedef void api_handler(struct api *a, struct grpc_call *call, struct slice message);
/* Handles an event of a call; service_arg is the api. */
typedef void api_call_event(struct grpc_call *call, void *service_arg);

struct access_request {
    const struct principal *who;
    struct slice message;
    bool is_local;      /* result: a denial is final, as for a serializable read. Otherwise it is checked again after a read index */
    bool is_probe;      /* result: clients send this request in normal use and expect its denial, which is not logged (denials.h) */
    struct buf missing; /* result: the permission that a denied request lacks, for the log (denials.h) */
};
/* Checks permissions while authentication is enabled. May use the api's arena. A malformed message is left to the handler. */
typedef enum status api_authorizer(struct api *a, struct access_request *q);

struct api_method {
    const char *path;
    api_authorizer *may; /* required */
    api_handler *handle;
    enum command_kind command; /* for api_auth_change: the command that the request is proposed as */
    unsigned flags;
    /* Required if the request can have inner messages. Their parts are counted before it is decoded (proto/nesting.h). */
    const ProtobufCMessageDescriptor *nested_request;
    /* Handles the denial of a message on a stream. NULL: the call fails. */
    void (*refuse)(struct api *a, struct grpc_call *call, struct slice message, enum status st);
    /* Ends a stream that has call data, because a later message was rejected. */
    void (*end)(struct grpc_call *call, enum status st);
    api_call_event *on_cancel;     /* NULL: the call data is a struct api_pending */
    api_call_event *on_writable;   /* NULL for a unary call: resumes a deferred read */
    api_call_event *on_half_close; /* NULL: the call continues */
};

/* Registers the table. Returns the parallel array for the grpc_server, which the caller fills. */
struct grpc_method *api_install_methods(const struct api_method *table);
const struct api_method *api_method_from_grpc(const struct grpc_method *method);
const struct api_method *api_method_of(const struct grpc_call *call);
/* Returns whether the method returns stored data while this member must not serve any. */
bool api_refuses_read(const struct api *a, const struct grpc_call *call);

#endif
