/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Unary calls that cannot finish at once. A deferred call waits for the node (a proposal or a read index), for a prefetch from
 * disk, or in one of the limiter's fair queues while a resource is exhausted (enum limiter_queue).
 *
 * A deferred call is canceled when its client goes away, and fails when the node reports an error or the client exceeds its share
 * of WAITING_BYTES_MAX. The caller is authorized again before then_fn runs.
 */
#ifndef RAFTD_API_DISPATCH_DEFERRED_H
#define RAFTD_API_DISPATCH_DEFERRED_H

#include "raftd/api/core/method.h"

void deferred_calls_init(struct api *a);
void deferred_calls_fini(struct api *a);

/* Proposes a command, and responds with the result of applying it. */
void api_propose(struct api *a, struct grpc_call *call, enum command_kind kind, struct slice payload);
/* Proposes a command. If then_fn is not NULL, it is called with an empty message on success, and responds. */
void api_propose_then(struct api *a, struct grpc_call *call, const struct proposal *p, api_handler *then_fn);
/* Proposes and clears api.write. Only this function keeps a request decoded until it is applied (proposal.lasts). */
void api_propose_decoded(struct api *a, struct grpc_call *call);
/* Calls then_fn with a copy of the message once a read is linearizable. */
void api_read(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn);
/* Calls then_fn with an empty message once node_hold_version has completed. */
void api_hold_cluster_version(struct api *a, struct grpc_call *call, bool is_on, api_handler *then_fn);
/* Responds with an empty message once member `to` is the leader. */
void api_transfer_leader(struct api *a, struct grpc_call *call, uint64_t to);

/* ---- Each api_defer function returns true if it has taken over the call. It then passes the message to then_fn later. ---- */

/*
 * Defers a request that is not authorized yet, because authorizing and validating it can be costly too. That happens while this loop
 * iteration has used up its time, or the node is too busy for a METHOD_USES_NODE. then_fn must authorize the request.
 */
bool api_defer_admission(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn);
/* Defers a local read while this loop iteration has used up its time. */
bool api_defer_if_loop_busy(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn);
/* Returns whether the request being handled should look for records that are not in memory. */
bool api_should_prefetch(struct api *a);
/* Defers a read until the records in `missing` (taken; NULL: none) are in memory. */
bool api_defer_for_prefetch(struct api *a, struct grpc_call *call, struct slice message, struct mvcc_prefetch *missing,
                            api_handler *then_fn);
/* Defers a request with a large response while the response budget is used up. The caller discards what it has encoded. */
bool api_defer_large_response(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn, size_t response_bytes);
/* Defers a read-only transaction of several batches while LONG_TXNS_MAX are running and the client has its share of them. */
bool api_defer_long_txn(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn);

/* Resumes a read that was held because its client was not reading responses. */
api_call_event api_on_deferred_writable;

#endif
