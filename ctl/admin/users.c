/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/users.h"

#include "common/cleanup.h"
#include "common/options.h"
#include "common/secret.h"
#include "ctl/certs/registry.h"
#include "ctl/client/rpc.h"
#include "ctl/rollout/hosts/report.h"
#include "fskeys/ns.h"
#include "proto/certificates.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define GROUP_ROLE_PREFIX "group:"
#define REMOVED_ROLE_PREFIX "removed-user:"

/* Sends a request with one or two strings. The status `tolerated` means that there was nothing to do. */
static enum status send_names(struct client *c, enum rpc_method method, const char *first, const char *second, enum status tolerated,
                              struct error *ret_error)
{
    CLEANUP(secret_fini) struct buf request = {0}; /* `second` may be a password */
    enum status st;

    wire_text(&request, PB_AUTH_NAME, first);
    wire_text(&request, PB_AUTH_PASSWORD_OR_ROLE, second);
    st = rpc_send(c, method, buf_slice(&request), ret_error);
    return st == tolerated ? ST_OK : st;
}

static enum status add_without_password(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    size_t options;
    enum status st;

    wire_text(&request, PB_AUTH_NAME, name);
    options = wire_open(&request, PB_USER_ADD_OPTIONS);
    wire_bool(&request, PB_USER_ADD_OPTIONS_NO_PASSWORD, true);
    wire_close(&request, options);
    st = rpc_send(c, RPC_USER_ADD, buf_slice(&request), ret_error);
    return st == ST_USER_EXISTS ? ST_OK : st;
}

enum status user_defer_denial(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};

    buf_printf(&role, REMOVED_ROLE_PREFIX "%s", name);
    return send_names(c, RPC_ROLE_ADD, buf_text(&role), "", ST_ROLE_EXISTS, ret_error);
}

static enum status check_deferred_denial(struct client *c, const char *name, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};
    enum status st;

    buf_printf(&role, REMOVED_ROLE_PREFIX "%s", name);
    st = send_names(c, RPC_ROLE_GET, buf_text(&role), "", ST_OK, ret_error);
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

/* A user that was deleted with etcdctl leaves its role behind, and a new user of that name must not inherit those rights. */
static enum status add_user(struct client *c, const struct user_spec *spec, const char *role, struct error *ret_error)
{
    RETURN_IF_ERROR(user_check_name(c, spec->name, ret_error));
    RETURN_IF_ERROR(role_delete(c, role, ret_error));
    if (!spec->password)
        return add_without_password(c, spec->name, ret_error);
    return send_names(c, RPC_USER_ADD, spec->name, spec->password, ST_USER_EXISTS, ret_error);
}

enum status role_grant_range(struct client *c, const char *role, struct slice key, struct slice end, bool is_read_only,
                             struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};
    size_t permission;

    wire_text(&request, PB_AUTH_NAME, role);
    permission = wire_open(&request, PB_ROLE_GRANT_PERMISSION_PERM);
    wire_uint(&request, PB_PERMISSION_TYPE, is_read_only ? AUTHPB__PERMISSION__TYPE__READ : AUTHPB__PERMISSION__TYPE__READWRITE);
    wire_bytes(&request, PB_PERMISSION_KEY, key);
    wire_bytes(&request, PB_PERMISSION_RANGE_END, end);
    wire_close(&request, permission);
    return rpc_send(c, RPC_ROLE_GRANT_PERMISSION, buf_slice(&request), ret_error);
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
    return send_names(c, RPC_ROLE_DELETE, role, "", ST_ROLE_NOT_FOUND, ret_error);
}

static enum status grant_prefix(struct client *c, const char *role, struct slice prefix, bool is_read_only, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf end = {0};

    ns_prefix_end(prefix, &end);
    return role_grant_range(c, role, prefix, buf_slice(&end), is_read_only, ret_error);
}

static enum status grant_role(struct client *c, const char *name, const char *role, struct error *ret_error)
{
    RETURN_IF_ERROR(send_names(c, RPC_ROLE_ADD, role, "", ST_ROLE_EXISTS, ret_error));
    return send_names(c, RPC_USER_GRANT_ROLE, name, role, ST_OK, ret_error);
}

static enum status grant_directory(struct client *c, const char *role, struct slice prefix, bool is_read_only, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf reports = {0};

    RETURN_IF_ERROR(grant_prefix(c, role, prefix, is_read_only, ret_error));
    buf_append_text(&reports, ROLLOUT_KEY_BEGIN); /* raftctl sync reports there, even for a prefix that it only reads */
    buf_append_slice(&reports, prefix);
    return grant_prefix(c, role, buf_slice(&reports), false, ret_error);
}

static enum status grant_rights(struct client *c, const struct user_spec *spec, const char *role, struct error *ret_error)
{
    RETURN_IF_ERROR(grant_role(c, spec->name, role, ret_error));
    if (!spec->has_commas)
        return grant_directory(c, role, spec->prefix, spec->is_read_only, ret_error);
    for (struct slice rest = spec->prefix; rest.len;)
        RETURN_IF_ERROR(grant_directory(c, role, slice_cut_at(&rest, ','), spec->is_read_only, ret_error));
    return ST_OK;
}

void role_name_for_group(const struct user_spec *spec, struct buf *role)
{
    buf_clear(role);
    buf_printf(role, GROUP_ROLE_PREFIX "%s:%s:", spec->group, spec->is_read_only ? "r" : "rw");
    buf_append_slice(role, spec->prefix);
}

static enum status call_with_name(struct client *c, enum rpc_method method, const char *name, struct arena *arena, void *ret_response,
                                  struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};

    wire_text(&request, PB_AUTH_NAME, name);
    return rpc_call(c, method, buf_slice(&request), arena, ret_response, ret_error);
}

enum status role_list_rights(struct client *c, const char *role, user_right_fn fn, void *arg, struct error *ret_error)
{
    const Etcdserverpb__AuthRoleGetResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};
    enum status st;

    if (strcmp(role, USER_ADMIN_ROLE) == 0) {
        fn(arg, role, NULL);
        return ST_OK;
    }
    arena_init(&arena);
    st = call_with_name(c, RPC_ROLE_GET, role, &arena, &r, ret_error);
    if (st == ST_ROLE_NOT_FOUND) /* it was deleted meanwhile */
        return ST_OK;
    RETURN_IF_ERROR(st);
    for (size_t i = 0; i < r->n_perm; i++)
        fn(arg, role, r->perm[i]);
    if (!r->n_perm)
        fn(arg, role, NULL);
    return ST_OK;
}

enum status user_list_rights(struct client *c, const char *name, user_right_fn fn, void *arg, struct error *ret_error)
{
    const Etcdserverpb__AuthUserGetResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(call_with_name(c, RPC_USER_GET, name, &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_roles; i++)
        RETURN_IF_ERROR(role_list_rights(c, r->roles[i], fn, arg, ret_error));
    if (!r->n_roles)
        fn(arg, NULL, NULL);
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
    RETURN_IF_ERROR(call_with_name(c, RPC_USER_GET, spec->name, &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_roles; i++)
        is_found |= slice_is(buf_slice(&role), r->roles[i]);
    *ret_is = is_found;
    return ST_OK;
}

struct write_search {
    struct slice prefix;
    bool is_found;
};

static void find_write(void *arg, const char *role, const Authpb__Permission *p)
{
    struct write_search *s = arg;

    (void)role;
    s->is_found |= p && p->permtype != AUTHPB__PERMISSION__TYPE__READ && p->range_end.len && slice_equal(slice_of_field(p->key), s->prefix);
}

/* A grant replaces the role's right on the same prefix, so it must not be the weaker one. */
static enum status extend_role(struct client *c, const char *role, struct slice prefix, bool is_read_only, struct error *ret_error)
{
    struct write_search write = {.prefix = prefix};

    RETURN_IF_ERROR(role_list_rights(c, role, find_write, &write, ret_error));
    return grant_directory(c, role, prefix, is_read_only && !write.is_found, ret_error);
}

enum status user_ensure_group(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};

    role_name_for_group(spec, &role);
    RETURN_IF_ERROR(send_names(c, RPC_ROLE_ADD, buf_text(&role), "", ST_ROLE_EXISTS, ret_error));
    for (struct slice rest = spec->prefix; rest.len;)
        RETURN_IF_ERROR(extend_role(c, buf_text(&role), slice_cut_at(&rest, ','), spec->is_read_only, ret_error));
    return ST_OK;
}

enum status role_list_for_group(struct client *c, const char *group, struct buf *roles, struct error *ret_error)
{
    const Etcdserverpb__AuthRoleListResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(call_with_name(c, RPC_ROLE_LIST, "", &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_roles; i++) {
        struct slice rest = slice_of_text(r->roles[i]);
        if (slice_strip_prefix(&rest, slice_of_text(GROUP_ROLE_PREFIX)) && slice_is(slice_cut_at(&rest, ':'), group) && rest.len)
            buf_append(roles, r->roles[i], strlen(r->roles[i]) + 1);
    }
    return ST_OK;
}

static enum status extend_group(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf roles = {0};

    RETURN_IF_ERROR(role_list_for_group(c, spec->group, &roles, ret_error));
    if (!buf_len(&roles))
        return error_set(ret_error, ST_USER_NOT_FOUND, GROUP_MISSING_FORMAT, spec->group);
    for (struct slice rest = buf_slice(&roles); rest.len;)
        RETURN_IF_ERROR(extend_role(c, options_next_value(&rest), spec->prefix, spec->is_read_only, ret_error));
    return ST_OK;
}

static enum status explain_missing(enum status st, const char *name, struct error *ret_error)
{
    return st == ST_USER_NOT_FOUND ? error_set(ret_error, st, USER_MISSING_FORMAT, name) : st;
}

static enum status extend_user(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};

    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s", spec->name);
    RETURN_IF_ERROR(send_names(c, RPC_USER_GET, spec->name, "", ST_OK, ret_error));
    RETURN_IF_ERROR(grant_role(c, spec->name, buf_text(&role), ret_error));
    return extend_role(c, buf_text(&role), spec->prefix, spec->is_read_only, ret_error);
}

enum status user_grant(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    if (spec->group)
        return extend_group(c, spec, ret_error);
    return explain_missing(extend_user(c, spec, ret_error), spec->name, ret_error);
}

enum status user_exists(struct client *c, const char *name, bool *ret_exists, struct error *ret_error)
{
    enum status st = send_names(c, RPC_USER_GET, name, "", ST_OK, ret_error);

    if (st != ST_OK && st != ST_USER_NOT_FOUND)
        return st;
    *ret_exists = st == ST_OK;
    return ST_OK;
}

enum status user_ensure(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};
    bool exists = false;

    RETURN_IF_ERROR(user_exists(c, spec->name, &exists, ret_error));
    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s", spec->name);
    if (!exists)
        RETURN_IF_ERROR(add_user(c, spec, buf_text(&role), ret_error));
    if (spec->is_admin)
        RETURN_IF_ERROR(grant_role(c, spec->name, USER_ADMIN_ROLE, ret_error));
    if (spec->group) {
        role_name_for_group(spec, &role);
        RETURN_IF_ERROR(send_names(c, RPC_USER_GRANT_ROLE, spec->name, buf_text(&role), ST_OK, ret_error));
    } else if (spec->prefix.len) {
        RETURN_IF_ERROR(grant_rights(c, spec, buf_text(&role), ret_error));
    }
    return ST_OK;
}

enum status user_set_password(struct client *c, const char *name, const char *password, struct error *ret_error)
{
    enum status st = send_names(c, RPC_USER_CHANGE_PASSWORD, name, password, ST_OK, ret_error);

    if (st != ST_OK)
        return explain_missing(st, name, ret_error);
    if (slice_is(c->user, name)) /* the change has ended this client's token */
        return ST_OK;
    /* The store reports success even if the user cannot have a password. Only a login shows that. */
    if (send_names(c, RPC_AUTHENTICATE, name, password, ST_OK, ret_error) == ST_NO_PASSWORD_USER)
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
    st = send_names(c, RPC_USER_DELETE, name, "", ST_OK, ret_error);
    if (st == ST_OK)
        st = role_delete(c, buf_text(&role), ret_error);
    else if (st == ST_BAD_AUTH_MANAGEMENT)
        error_set(ret_error, st, "user \"%s\" cannot be removed while authentication is enabled", name);
    return explain_missing(st, name, ret_error);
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
