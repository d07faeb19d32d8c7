/* SPDX-License-Identifier: Apache-2.0 */
/* Ranges and transactions whose response is built in several batches, one batch per loop iteration. */
#ifndef RAFTD_API_DISPATCH_LONG_RANGE_H
#define RAFTD_API_DISPATCH_LONG_RANGE_H

#include "raftd/api/core/method.h"
#include "raftd/state/kv/kv_range.h"

void long_ranges_init(struct api *a);
void long_ranges_fini(struct api *a);
void api_range_on_restored(struct api *a, struct mvcc *store);
/* Returns whether every long range, if there is any, waits for its client or for the disk. */
bool long_ranges_are_idle(const struct api *a);
unsigned long_ranges_txn_count(const struct api *a);

/* Takes x, whose first batch is in the response buffer, and finishes the call after the last batch. */
void api_range_continue(struct api *a, struct grpc_call *call, struct kv_range *x);
/* Completes and sends a write's response that has gaps (kv_deferred.h); false if it has none. Call it from a node_done_fn. */
bool api_range_fill_gaps(struct api *a, struct grpc_call *call, struct slice response);
/*
 * Takes x and sends one message per batch, as fast as the client reads them. It reads the first batch at once, which fixes the revision
 * at the state that authorized the call.
 */
void api_range_stream(struct api *a, struct grpc_call *call, struct kv_range *x);
api_call_event api_range_stream_on_writable;

#endif
