/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tokens of --auth-token jwt. A signature takes a processor up to a millisecond, and anybody can send as many as they like: they are verified beside the
 * loop, each address in its turn (common/workers.h), and the good ones are remembered.
 */
#ifndef RAFTD_API_ACCESS_JWT_CACHE_H
#define RAFTD_API_ACCESS_JWT_CACHE_H

#include <stdbool.h>

#include "common/slice.h"
#include "common/status.h"

struct api;
struct grpc_call;
struct signed_tokens;

struct signed_tokens *signed_tokens_new(struct api *a);
void signed_tokens_free(struct signed_tokens *t);

/* Says to the call whose it is. As api_identify; ST_TOO_MANY_REQUESTS: too many are being verified. */
enum status signed_tokens_identify(struct signed_tokens *t, struct grpc_call *call, struct slice token, bool is_new) MUST_CHECK;

#endif
