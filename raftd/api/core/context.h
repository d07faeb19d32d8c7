/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The context that every request handler receives. It holds what all services use: the node, scratch memory and the shared limits.
 * The state of each higher layer is behind a pointer to a type that only that layer defines.
 */
#ifndef RAFTD_API_CORE_CONTEXT_H
#define RAFTD_API_CORE_CONTEXT_H

#include "common/buf.h"
#include "common/log_limit.h"
#include "proto/arena.h"
#include "proto/problem_set.h"
#include "proto/rpc.pb-c.h"
#include "raftd/api/api.h"
#include "raftd/api/core/counters.h"
#include "raftd/api/core/decoded.h"
#include "raftd/api/core/limiter.h"
#include "raftd/api/core/prefetcher.h"
#include "raftd/api/core/catch_up_gate.h"
#include "raftd/api/core/progress_reports.h"
#include "raftd/api/core/require_leader.h"

struct response_budget {
    uint64_t building_bytes; /* of responses that are being built in batches */
    size_t event_bytes;      /* of encoded events, which the watches of all connections share */
    int64_t exempted_ns;     /* when a large response was last allowed to exceed the budget */
    bool is_granted;         /* the request being handled has already waited for the budget, and is not queued again */
};

struct api_rejections {
    uint64_t count, logged_count;
    int64_t last_ns, logged_ns;
};

/* The time that the current log entry has taken to apply. */
struct applied_work {
    raft_index index;
    int64_t work_ns;
};

struct api {
    struct loop *loop;
    struct node *node;
    struct grpc_server *server;
    struct api_http_options http;

    struct arena arena;                  /* for decoding the request being handled */
    struct buf answer;                   /* for encoding its response */
    struct decoded write;                /* the request, if it is a write or a transaction */
    Etcdserverpb__ResponseHeader header; /* api_header */

    struct limiter *limiter;
    struct response_budget budget;
    struct applied_work applied_work;
    struct api_rejections refusals; /* "too many requests" */
    struct api_rejections misuses;  /* by the flood protection of the grpc_server, whose owner logs them */
    uint64_t rate_limited_count;    /* the refusals that a rate limit caused */
    struct log_limit denial_log;
    struct prefetcher prefetcher;
    struct require_leader require_leader;
    struct catch_up_gate catch_up_gate;
    struct progress_reports progress_reports;

    struct identity *identity;
    struct api_credentials *credentials;
    struct deferred_calls *deferred;
    struct long_ranges *ranges;
    struct hashes *hashes;
    struct signer_relay *relay;
    struct watch_service *watches;
    struct wait_queues *wait_queues;
    struct log_prefetcher *log_prefetcher;
    struct etcd_spools *etcd_spools; /* NULL: the Snapshot call returns raftd's format */
    unsigned backup_count; /* Snapshot calls in progress */
    const char *complaint; /* api_set_complaint */
    void (*write_metrics_fn)(void *arg, struct metrics *m);
    void *write_metrics_arg;
    LIST_HEAD(, report_call) report_calls; /* they wait for api_on_report */
    LIST_HEAD(, probe) scrapes;            /* requests for /metrics that wait for it */
    struct problem_set problems;           /* of the last report */
    int64_t problems_ns;                   /* when that arrived; 0: never */
    void (*request_report_fn)(void *arg);
    void *request_report_arg;
    struct api_counters counters;
};

#endif
