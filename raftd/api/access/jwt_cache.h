/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Verifies and caches the tokens of --auth-token jwt. A signature check takes up to a millisecond of CPU, and unauthenticated clients
 * can send any number of tokens. So the checks run on worker threads that serve addresses in rotation (common/workers.h).
 */
#ifndef RAFTD_API_ACCESS_JWT_CACHE_H
#define RAFTD_API_ACCESS_JWT_CACHE_H

#include <stdbool.h>

#include "common/slice.h"
#include "common/status.h"

struct api;
struct grpc_call;
struct jwt_cache;

struct jwt_cache *jwt_cache_new(struct api *a);
void jwt_cache_free(struct jwt_cache *t);

/* Sets the call's user, as api_identify does. Also fails with ST_TOO_MANY_REQUESTS if too many tokens await verification. */
enum status jwt_cache_identify(struct jwt_cache *t, struct grpc_call *call, struct slice token, bool is_new) MUST_CHECK;

#endif
