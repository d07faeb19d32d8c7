/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The counters of a gRPC server, by method, and their export under the names of go-grpc-middleware, which etcd uses. Counting costs a few
 * additions per call. Durations come from the loop's clock, so they omit the part of the last loop iteration before the response.
 */
#ifndef NET_GRPC_GRPC_STATS_H
#define NET_GRPC_GRPC_STATS_H

#include "common/metrics.h"
#include "net/grpc/grpc_server.h"

#define GRPC_CODE_COUNT (GRPC_UNAUTHENTICATED + 1)

struct grpc_method_stats {
    uint64_t started, received, sent; /* calls; messages; messages */
    uint64_t handled[GRPC_CODE_COUNT];
    struct histogram duration; /* of unary calls */
};

struct grpc_stats {
    struct grpc_method_stats *methods;   /* in the order of grpc_server_options.methods */
    uint64_t received_bytes, sent_bytes; /* of messages, uncompressed */
};

/* Writes the families grpc_server_*. */
void grpc_stats_write(const struct grpc_server *s, struct metrics *m);
const struct grpc_stats *grpc_server_stats(const struct grpc_server *s);
/* Adds up the durations of the methods whose path starts with `prefix`. */
struct histogram grpc_stats_sum_durations(const struct grpc_server *s, const char *prefix);

/* ---- for the server's own files; calls without a method of the server's table are ignored ---- */

/* Counts the call as started, once. */
void call_count_start(struct grpc_call *call);
/* Counts the call as started and handled, once. */
void call_count_end(struct grpc_call *call, enum grpc_code code);
void call_count_received(struct grpc_call *call, size_t bytes);
void call_count_sent(struct grpc_call *call, size_t bytes);

#endif
