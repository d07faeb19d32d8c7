/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies the configured per-client rate limits to calls, and reports rejected requests to operators: in the log every 10 seconds
 * at most, and in `etcdctl endpoint status` for a minute.
 */
#ifndef RAFTD_API_CORE_RATE_LIMIT_H
#define RAFTD_API_CORE_RATE_LIMIT_H

#include "raftd/api/core/method.h"

/* Charges a request to its client. Call it after api_identify. Returns ST_OK or ST_TOO_MANY_REQUESTS. */
enum status api_limit_request(struct api *a, const struct grpc_call *call, const struct api_method *row, struct slice message);
void api_charge_response(struct api *a, const struct grpc_call *call, size_t bytes);
/* Charges a further batch of a long response as one more request. */
void api_charge_batch(struct api *a, const struct grpc_call *call);

/* `limit` names the limit in the log. The client gets only etcd's error text, because client libraries compare it. */
void api_count_rejection(struct api *a, const struct grpc_call *call, const char *limit);
/* Counts the rejection and fails the call with ST_TOO_MANY_REQUESTS. */
void api_reject(struct api *a, struct grpc_call *call, const char *limit);
/* Describes recent rejections for the Status response. Returns false if there were none. */
bool api_describe_rejections(const struct api *a, char *ret_text, size_t size);
bool api_describe_misuses(const struct api *a, char *ret_text, size_t size);

#endif
