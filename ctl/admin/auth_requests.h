/* SPDX-License-Identifier: Apache-2.0 */
/* Single blocking requests of etcd's Auth service, for users.c and grants.c. */
#ifndef CTL_ADMIN_AUTH_REQUESTS_H
#define CTL_ADMIN_AUTH_REQUESTS_H

#include "ctl/client/rpc.h"
#include "proto/auth.pb-c.h"

/* Sends a request with one or two strings. The status `tolerated` means that there was nothing to do. */
enum status auth_send_names(struct client *c, enum rpc_method method, const char *first, const char *second, enum status tolerated,
                            struct error *ret_error) MUST_CHECK;
/* Sends a request with one name, and decodes the response into the arena. */
enum status auth_call_with_name(struct client *c, enum rpc_method method, const char *name, struct arena *arena, void *ret_response,
                                struct error *ret_error) MUST_CHECK;
/* The result borrows both keys. */
Authpb__Permission auth_permission_of(struct slice key, struct slice end, bool is_read_only);
enum status auth_grant_permission(struct client *c, const char *role, const Authpb__Permission *p, struct error *ret_error) MUST_CHECK;

#endif
