/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/auth_requests.h"

#include "common/cleanup.h"
#include "common/secret.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

enum status auth_send_names(struct client *c, enum rpc_method method, const char *first, const char *second, enum status tolerated,
                            struct error *ret_error)
{
    CLEANUP(secret_fini) struct buf request = {0}; /* `second` may be a password */
    enum status st;

    wire_text(&request, PB_AUTH_NAME, first);
    wire_text(&request, PB_AUTH_PASSWORD_OR_ROLE, second);
    st = rpc_send(c, method, buf_slice(&request), ret_error);
    return st == tolerated ? ST_OK : st;
}

enum status auth_call_with_name(struct client *c, enum rpc_method method, const char *name, struct arena *arena, void *ret_response,
                                struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};

    wire_text(&request, PB_AUTH_NAME, name);
    return rpc_call(c, method, buf_slice(&request), arena, ret_response, ret_error);
}

Authpb__Permission auth_permission_of(struct slice key, struct slice end, bool is_read_only)
{
    return (Authpb__Permission){.permtype = is_read_only ? AUTHPB__PERMISSION__TYPE__READ : AUTHPB__PERMISSION__TYPE__READWRITE,
                                .key = field_of_slice(key),
                                .range_end = field_of_slice(end)};
}

enum status auth_grant_permission(struct client *c, const char *role, const Authpb__Permission *p, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    size_t permission;

    wire_text(&request, PB_AUTH_NAME, role);
    permission = wire_open(&request, PB_ROLE_GRANT_PERMISSION_PERM);
    wire_uint(&request, PB_PERMISSION_TYPE, p->permtype);
    wire_bytes(&request, PB_PERMISSION_KEY, slice_of_field(p->key));
    wire_bytes(&request, PB_PERMISSION_RANGE_END, slice_of_field(p->range_end));
    wire_close(&request, permission);
    return rpc_send(c, RPC_ROLE_GRANT_PERMISSION, buf_slice(&request), ret_error);
}
