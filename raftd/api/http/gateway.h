/* SPDX-License-Identifier: Apache-2.0 */
/* The routes of etcd's JSON gateway below /v3/ (doc/reference/http.md). */
#ifndef RAFTD_API_HTTP_GATEWAY_H
#define RAFTD_API_HTTP_GATEWAY_H

#include "web/gateway.h"

/* gateway_routes.c */
extern const struct gateway_route gateway_routes[];
extern const size_t gateway_route_count;

#endif
