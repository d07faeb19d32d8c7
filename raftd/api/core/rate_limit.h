/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies the configured per-client rate limits to calls, and reports rejected requests to operators: in the log every 10 seconds
 * at most, and in `etcdctl endpoint status` for a minute.
 */
#ifndef RAFTD_API_CORE_RATE_LIMIT_H
#define RAFTD_API_CORE_RATE_LIMIT_H

#include "raftd/api/core/method.h"

/* Charges a request, or a message of a stream. Call it after api_identify. Returns false if the client is over its limit. */
bool api_limit_request(struct api *a, const struct grpc_call *call, struct slice message);
/* Charges work that a response does not show: further batches as requests, or bytes that were only read. */
void api_charge_work(struct api *a, const struct grpc_call *call, unsigned requests, size_t bytes);

/* The pure parts of api_on_apply_step and api_admit_commit, which the simulator runs too. */
void rate_limit_on_apply_step(struct limiter *l, struct applied_work *w, const struct node_apply_step *step, int64_t now_ns);
bool rate_limit_admit_commit(struct limiter *l, const struct command *c, int64_t now_ns);

/* `limit` names the limit in the log. The client gets only etcd's error text, because client libraries compare it. */
void api_count_rejection(struct api *a, const struct grpc_call *call, const char *limit);
/* Counts the rejection and fails the call with ST_TOO_MANY_REQUESTS. */
void api_reject(struct api *a, struct grpc_call *call, const char *limit);
/* Describes recent rejections for the Status response. Returns false if there were none. */
bool api_describe_rejections(const struct api *a, char *ret_text, size_t size);
bool api_describe_misuses(const struct api *a, char *ret_text, size_t size);

#endif
