/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/users.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "common/principal.h"
#include "ctl/admin/auth_requests.h"
#include "ctl/certs/registry.h"
#include "ctl/client/rpc.h"
#include "proto/certificates.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define GROUP_ROLE_PREFIX "group:"
#define REMOVED_ROLE_PREFIX "removed-user:"

enum status user_defer_denial(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};

    buf_printf(&role, REMOVED_ROLE_PREFIX "%s", name);
    return auth_send_names(c, RPC_ROLE_ADD, buf_text(&role), "", ST_ROLE_EXISTS, ret_error);
}

static enum status check_deferred_denial(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};
    enum status st;

    buf_printf(&role, REMOVED_ROLE_PREFIX "%s", name);
    st = auth_send_names(c, RPC_ROLE_GET, buf_text(&role), "", ST_OK, ret_error);
    if (st == ST_OK)
        return error_set(ret_error, ST_USER_EXISTS, "%s: " CERT_DENIED_USER_TEXT, name);
    return st == ST_ROLE_NOT_FOUND ? ST_OK : st;
}

enum status users_finish_denials(struct client *c, struct error *ret_error)
{
    const Etcdserverpb__AuthRoleListResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(rpc_call(c, RPC_ROLE_LIST, slice_of(NULL, 0), &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_roles; i++) {
        CLEANUP(registry_fini) struct registry registry = {0};

        registry_init(&registry, c);
        if (!slice_has_prefix(slice_of_text(r->roles[i]), slice_of_text(REMOVED_ROLE_PREFIX)))
            continue;
        RETURN_IF_ERROR(registry_deny_user(&registry, r->roles[i] + strlen(REMOVED_ROLE_PREFIX), ret_error));
        RETURN_IF_ERROR(role_delete(c, r->roles[i], ret_error));
    }
    return ST_OK;
}

enum status user_check_name(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(registry_fini) struct registry r = {0};
    enum status st = check_deferred_denial(c, name, ret_error); /* first, because users_finish_denials deletes the role last */

    registry_init(&r, c);
    if (st == ST_OK)
        st = registry_check_user(&r, name, ret_error);
    return st == ST_CORRUPT_CLUSTER ? ST_OK : st; /* the member checks the name too */
}

enum status role_grant_range(struct client *c, const char *role, struct slice key, struct slice end, bool is_read_only,
                             struct error *ret_error)
{
    const Authpb__Permission p = auth_permission_of(key, end, is_read_only);

    return auth_grant_permission(c, role, &p, ret_error);
}

enum status role_revoke_range(struct client *c, const char *role, struct slice key, struct slice end, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};

    wire_text(&request, PB_AUTH_NAME, role);
    wire_bytes(&request, PB_ROLE_REVOKE_PERMISSION_KEY, key);
    wire_bytes(&request, PB_ROLE_REVOKE_PERMISSION_RANGE_END, end);
    return rpc_send(c, RPC_ROLE_REVOKE_PERMISSION, buf_slice(&request), ret_error);
}

enum status role_delete(struct client *c, const char *role, struct error *ret_error)
{
    return auth_send_names(c, RPC_ROLE_DELETE, role, "", ST_ROLE_NOT_FOUND, ret_error);
}

void role_name_for_group(const struct user_spec *spec, struct buf *role)
{
    buf_clear(role);
    buf_printf(role, GROUP_ROLE_PREFIX "%s:%s:", spec->group, spec->is_read_only ? "r" : "rw");
    buf_append_slice(role, spec->prefix);
}

enum status role_check_group_length(const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};

    role_name_for_group(spec, &role);
    if (buf_len(&role) <= PRINCIPAL_NAME_BYTES_MAX)
        return ST_OK;
    return error_set(ret_error, ST_NAME_TOO_LONG,
                     "the prefixes have %zu bytes together, and the maximum for this machine group is %zu; "
                     "give fewer, and add the others with raftctl user grant --group",
                     spec->prefix.len, PRINCIPAL_NAME_BYTES_MAX - (buf_len(&role) - spec->prefix.len));
}

/* `r` is NULL for the root role, and for a role that was deleted meanwhile. */
static void report_rights(const char *role, const Etcdserverpb__AuthRoleGetResponse *r, user_right_fn fn, void *arg)
{
    if (r ? !r->n_perm : strcmp(role, USER_ADMIN_ROLE) == 0)
        fn(arg, role, NULL);
    for (size_t i = 0; r && i < r->n_perm; i++)
        fn(arg, role, r->perm[i]);
}

enum status role_list_rights(struct client *c, const char *role, user_right_fn fn, void *arg, struct error *ret_error)
{
    const Etcdserverpb__AuthRoleGetResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};
    enum status st = ST_OK;

    arena_init(&arena);
    if (strcmp(role, USER_ADMIN_ROLE) != 0)
        st = auth_call_with_name(c, RPC_ROLE_GET, role, &arena, &r, ret_error);
    if (st != ST_OK && st != ST_ROLE_NOT_FOUND)
        return st;
    report_rights(role, r, fn, arg);
    return ST_OK;
}

enum status user_list_rights(struct client *c, const char *name, user_right_fn fn, void *arg, struct error *ret_error)
{
    const Etcdserverpb__AuthUserGetResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(auth_call_with_name(c, RPC_USER_GET, name, &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_roles; i++)
        RETURN_IF_ERROR(role_list_rights(c, r->roles[i], fn, arg, ret_error));
    if (!r->n_roles)
        fn(arg, NULL, NULL);
    return ST_OK;
}

/* The responses for a sorted list of users or roles. */
struct named_reads {
    struct slice *names;
    struct rpc_read *reads;
    size_t count, cap;
};

static void named_reads_fini(struct named_reads *n)
{
    free(n->names);
    free(n->reads);
}

static void named_reads_add(struct named_reads *n, const char *name)
{
    n->names = mem_grow(n->names, &n->cap, n->count + 1, sizeof *n->names);
    n->names[n->count++] = slice_of_text(name);
}

/* Requests each name once. */
static enum status named_reads_run(struct named_reads *n, struct client *c, enum rpc_method method, enum status not_found,
                                   struct arena *arena, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    size_t count = 0;

    if (!n->count)
        return ST_OK;
    qsort(n->names, n->count, sizeof *n->names, order_slices);
    n->reads = mem_zero(n->count * sizeof *n->reads);
    for (size_t i = 0; i < n->count; i++) {
        if (count && slice_equal(n->names[count - 1], n->names[i]))
            continue;
        buf_clear(&request);
        wire_bytes(&request, PB_AUTH_NAME, n->names[i]);
        n->names[count] = n->names[i];
        n->reads[count++].request = arena_copy(arena, buf_slice(&request));
    }
    n->count = count;
    return rpc_read_all(c, method, n->reads, count, not_found, arena, ret_error);
}

/* Returns NULL if the name was not requested, or was deleted meanwhile. */
static const void *named_reads_find(const struct named_reads *n, const char *name)
{
    struct slice wanted = slice_of_text(name);
    const struct slice *found = n->count ? bsearch(&wanted, n->names, n->count, sizeof wanted, order_slices) : NULL;

    return found ? n->reads[found - n->names].response : NULL;
}

enum status users_list_rights(struct client *c, const char **current_user, user_right_fn fn, void *arg, struct error *ret_error)
{
    const Etcdserverpb__AuthUserListResponse *r = NULL;
    CLEANUP(named_reads_fini) struct named_reads users = {0}, roles = {0};
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(rpc_call(c, RPC_USER_LIST, slice_of(NULL, 0), &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_users; i++)
        named_reads_add(&users, r->users[i]);
    RETURN_IF_ERROR(named_reads_run(&users, c, RPC_USER_GET, ST_USER_NOT_FOUND, &arena, ret_error));
    for (size_t i = 0; i < r->n_users; i++) {
        const Etcdserverpb__AuthUserGetResponse *user = named_reads_find(&users, r->users[i]);
        for (size_t k = 0; user && k < user->n_roles; k++)
            if (strcmp(user->roles[k], USER_ADMIN_ROLE) != 0)
                named_reads_add(&roles, user->roles[k]);
    }
    RETURN_IF_ERROR(named_reads_run(&roles, c, RPC_ROLE_GET, ST_ROLE_NOT_FOUND, &arena, ret_error));
    for (size_t i = 0; i < r->n_users; i++) {
        const Etcdserverpb__AuthUserGetResponse *user = named_reads_find(&users, r->users[i]);
        *current_user = r->users[i];
        for (size_t k = 0; user && k < user->n_roles; k++)
            report_rights(user->roles[k], named_reads_find(&roles, user->roles[k]), fn, arg);
        if (user && !user->n_roles)
            fn(arg, NULL, NULL);
    }
    return ST_OK;
}

enum status user_is_in_group(struct client *c, const struct user_spec *spec, bool *ret_is, struct error *ret_error)
{
    const Etcdserverpb__AuthUserGetResponse *r = NULL;
    CLEANUP(buf_fini) struct buf role = {0};
    CLEANUP(arena_fini) struct arena arena = {0};
    bool is_found = false;

    arena_init(&arena);
    role_name_for_group(spec, &role);
    RETURN_IF_ERROR(auth_call_with_name(c, RPC_USER_GET, spec->name, &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_roles; i++)
        is_found |= slice_is(buf_slice(&role), r->roles[i]);
    *ret_is = is_found;
    return ST_OK;
}

enum status role_list_for_group(struct client *c, const char *group, struct buf *roles, struct error *ret_error)
{
    const Etcdserverpb__AuthRoleListResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(auth_call_with_name(c, RPC_ROLE_LIST, "", &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_roles; i++) {
        struct slice rest = slice_of_text(r->roles[i]);
        if (slice_strip_prefix(&rest, slice_of_text(GROUP_ROLE_PREFIX)) && slice_is(slice_cut_at(&rest, ':'), group) && rest.len)
            buf_append(roles, r->roles[i], strlen(r->roles[i]) + 1);
    }
    return ST_OK;
}

enum status user_explain_missing(enum status st, const char *name, struct error *ret_error)
{
    return st == ST_USER_NOT_FOUND ? error_set(ret_error, st, USER_MISSING_FORMAT, name) : st;
}

enum status user_exists(struct client *c, const char *name, bool *ret_exists, struct error *ret_error)
{
    enum status st = auth_send_names(c, RPC_USER_GET, name, "", ST_OK, ret_error);

    if (st != ST_OK && st != ST_USER_NOT_FOUND)
        return st;
    *ret_exists = st == ST_OK;
    return ST_OK;
}

enum status user_set_password(struct client *c, const char *name, const char *password, struct error *ret_error)
{
    enum status st = auth_send_names(c, RPC_USER_CHANGE_PASSWORD, name, password, ST_OK, ret_error);

    if (st != ST_OK)
        return user_explain_missing(st, name, ret_error);
    if (slice_is(c->user, name)) /* the change has ended this client's token */
        return ST_OK;
    /* The store reports success even if the user cannot have a password. Only a login shows that. */
    if (auth_send_names(c, RPC_AUTHENTICATE, name, password, ST_OK, ret_error) == ST_NO_PASSWORD_USER)
        return error_set(ret_error, ST_NO_PASSWORD_USER, "user \"%s\" was added without a password; add another user", name);
    return ST_OK;
}

enum status user_remove(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};
    enum status st;

    if (slice_is(c->user, name))
        return error_set(ret_error, ST_BAD_ARGUMENT, "user \"%s\" cannot remove itself; log in as another administrator", name);
    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s", name);
    st = auth_send_names(c, RPC_USER_DELETE, name, "", ST_OK, ret_error);
    if (st == ST_OK)
        st = role_delete(c, buf_text(&role), ret_error);
    else if (st == ST_BAD_AUTH_MANAGEMENT)
        error_set(ret_error, st, "user \"%s\" cannot be removed while authentication is enabled", name);
    return user_explain_missing(st, name, ret_error);
}

enum status users_are_enforced(struct client *c, bool *ret_enforced, struct error *ret_error)
{
    const Etcdserverpb__AuthStatusResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(rpc_call(c, RPC_AUTH_STATUS, slice_of(NULL, 0), &arena, &r, ret_error));
    *ret_enforced = r->enabled;
    return ST_OK;
}

enum status users_enforce(struct client *c, struct error *ret_error)
{
    return rpc_send(c, RPC_AUTH_ENABLE, slice_of(NULL, 0), ret_error);
}
