/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/users.h"

#include "common/options.h"
#include "ctl/client/rpc.h"
#include "ctl/rollout/hosts/report.h"
#include "fskeys/ns.h"
#include "proto/wire.h"

#define GROUP_ROLE_PREFIX "group:"

/* Sends a request with one or two strings. The status `tolerated` means that there was nothing to do. */
static enum status send_names(struct client *c, enum rpc_method method, const char *first, const char *second, enum status tolerated,
                              struct error *ret_error)
{
    struct buf request = {0};
    enum status st;

    wire_text(&request, 1, first);
    wire_text(&request, 2, second);
    st = rpc_send(c, method, buf_slice(&request), ret_error);
    explicit_bzero(request.data, request.cap); /* `second` may be a password */
    buf_fini(&request);
    return st == tolerated ? ST_OK : st;
}

static enum status add_without_password(struct client *c, const char *name, struct error *ret_error)
{
    struct buf request = {0};
    size_t options;
    enum status st;

    wire_text(&request, 1, name);
    options = wire_open(&request, 3);
    wire_bool(&request, 1, true); /* no_password */
    wire_close(&request, options);
    st = rpc_send(c, RPC_USER_ADD, buf_slice(&request), ret_error);
    buf_fini(&request);
    return st == ST_USER_EXISTS ? ST_OK : st;
}

/* A user that was deleted with etcdctl leaves its role behind, and a new user of that name must not inherit those rights. */
static enum status add_user(struct client *c, const struct user_spec *spec, const char *role, struct error *ret_error)
{
    enum status st = role_delete(c, role, ret_error);

    if (st != ST_OK)
        return st;
    if (!spec->password)
        return add_without_password(c, spec->name, ret_error);
    return send_names(c, RPC_USER_ADD, spec->name, spec->password, ST_USER_EXISTS, ret_error);
}

enum status role_grant_range(struct client *c, const char *role, struct slice key, struct slice end, bool is_read_only,
                             struct error *ret_error)
{
    struct buf request = {0};
    size_t permission;
    enum status st;

    wire_text(&request, 1, role);
    permission = wire_open(&request, 2);
    wire_uint(&request, 1, is_read_only ? AUTHPB__PERMISSION__TYPE__READ : AUTHPB__PERMISSION__TYPE__READWRITE);
    wire_bytes(&request, 2, key);
    wire_bytes(&request, 3, end);
    wire_close(&request, permission);
    st = rpc_send(c, RPC_ROLE_GRANT_PERMISSION, buf_slice(&request), ret_error);
    buf_fini(&request);
    return st;
}

enum status role_revoke_range(struct client *c, const char *role, struct slice key, struct slice end, struct error *ret_error)
{
    struct buf request = {0};
    enum status st;

    wire_text(&request, 1, role);
    wire_bytes(&request, 2, key);
    wire_bytes(&request, 3, end);
    st = rpc_send(c, RPC_ROLE_REVOKE_PERMISSION, buf_slice(&request), ret_error);
    buf_fini(&request);
    return st;
}

enum status role_delete(struct client *c, const char *role, struct error *ret_error)
{
    return send_names(c, RPC_ROLE_DELETE, role, "", ST_ROLE_NOT_FOUND, ret_error);
}

static enum status grant_prefix(struct client *c, const char *role, struct slice prefix, bool is_read_only, struct error *ret_error)
{
    struct buf end = {0};
    enum status st;

    ns_prefix_end(prefix, &end);
    st = role_grant_range(c, role, prefix, buf_slice(&end), is_read_only, ret_error);
    buf_fini(&end);
    return st;
}

static enum status grant_role(struct client *c, const char *name, const char *role, struct error *ret_error)
{
    enum status st = send_names(c, RPC_ROLE_ADD, role, "", ST_ROLE_EXISTS, ret_error);

    return st == ST_OK ? send_names(c, RPC_USER_GRANT_ROLE, name, role, ST_OK, ret_error) : st;
}

static enum status grant_directory(struct client *c, const char *role, struct slice prefix, bool is_read_only, struct error *ret_error)
{
    struct buf reports = {0};
    enum status st = grant_prefix(c, role, prefix, is_read_only, ret_error);

    buf_append_text(&reports, ROLLOUT_KEY_BEGIN); /* raftctl sync reports there, even for a prefix that it only reads */
    buf_append_slice(&reports, prefix);
    if (st == ST_OK)
        st = grant_prefix(c, role, buf_slice(&reports), false, ret_error);
    buf_fini(&reports);
    return st;
}

static enum status grant_rights(struct client *c, const struct user_spec *spec, const char *role, struct error *ret_error)
{
    enum status st = grant_role(c, spec->name, role, ret_error);

    if (!spec->has_commas)
        return st == ST_OK ? grant_directory(c, role, spec->prefix, spec->is_read_only, ret_error) : st;
    for (struct slice rest = spec->prefix; st == ST_OK && rest.len;)
        st = grant_directory(c, role, slice_cut_at(&rest, ','), spec->is_read_only, ret_error);
    return st;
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
    struct buf request = {0};
    enum status st;

    wire_text(&request, 1, name);
    st = rpc_call(c, method, buf_slice(&request), arena, ret_response, ret_error);
    buf_fini(&request);
    return st;
}

enum status role_list_rights(struct client *c, const char *role, user_right_fn fn, void *arg, struct error *ret_error)
{
    const Etcdserverpb__AuthRoleGetResponse *r = NULL;
    struct arena arena;
    enum status st = ST_OK;

    arena_init(&arena);
    if (strcmp(role, USER_ADMIN_ROLE) != 0)
        st = call_with_name(c, RPC_ROLE_GET, role, &arena, &r, ret_error);
    for (size_t i = 0; r && i < r->n_perm; i++)
        fn(arg, role, r->perm[i]);
    if (st == ST_OK && !(r && r->n_perm))
        fn(arg, role, NULL);
    arena_fini(&arena);
    return st == ST_ROLE_NOT_FOUND ? ST_OK : st; /* it was deleted meanwhile */
}

enum status user_list_rights(struct client *c, const char *name, user_right_fn fn, void *arg, struct error *ret_error)
{
    const Etcdserverpb__AuthUserGetResponse *r = NULL;
    struct arena arena;
    enum status st;

    arena_init(&arena);
    st = call_with_name(c, RPC_USER_GET, name, &arena, &r, ret_error);
    for (size_t i = 0; st == ST_OK && i < r->n_roles; i++)
        st = role_list_rights(c, r->roles[i], fn, arg, ret_error);
    if (st == ST_OK && !r->n_roles)
        fn(arg, NULL, NULL);
    arena_fini(&arena);
    return st;
}

enum status user_is_in_group(struct client *c, const struct user_spec *spec, bool *ret_is, struct error *ret_error)
{
    const Etcdserverpb__AuthUserGetResponse *r = NULL;
    struct buf role = {0};
    struct arena arena;
    bool is_found = false;
    enum status st;

    arena_init(&arena);
    role_name_for_group(spec, &role);
    st = call_with_name(c, RPC_USER_GET, spec->name, &arena, &r, ret_error);
    for (size_t i = 0; st == ST_OK && i < r->n_roles; i++)
        is_found |= slice_is(buf_slice(&role), r->roles[i]);
    if (st == ST_OK)
        *ret_is = is_found;
    arena_fini(&arena);
    buf_fini(&role);
    return st;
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
    enum status st = role_list_rights(c, role, find_write, &write, ret_error);

    return st == ST_OK ? grant_directory(c, role, prefix, is_read_only && !write.is_found, ret_error) : st;
}

enum status user_ensure_group(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    struct buf role = {0};
    enum status st;

    role_name_for_group(spec, &role);
    st = send_names(c, RPC_ROLE_ADD, buf_text(&role), "", ST_ROLE_EXISTS, ret_error);
    for (struct slice rest = spec->prefix; st == ST_OK && rest.len;)
        st = extend_role(c, buf_text(&role), slice_cut_at(&rest, ','), spec->is_read_only, ret_error);
    buf_fini(&role);
    return st;
}

enum status role_list_for_group(struct client *c, const char *group, struct buf *roles, struct error *ret_error)
{
    const Etcdserverpb__AuthRoleListResponse *r = NULL;
    struct arena arena;
    enum status st;

    arena_init(&arena);
    st = call_with_name(c, RPC_ROLE_LIST, "", &arena, &r, ret_error);
    for (size_t i = 0; st == ST_OK && i < r->n_roles; i++) {
        struct slice rest = slice_of_text(r->roles[i]);
        if (slice_strip_prefix(&rest, slice_of_text(GROUP_ROLE_PREFIX)) && slice_is(slice_cut_at(&rest, ':'), group) && rest.len)
            buf_append(roles, r->roles[i], strlen(r->roles[i]) + 1);
    }
    arena_fini(&arena);
    return st;
}

static enum status extend_group(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    struct buf roles = {0};
    enum status st = role_list_for_group(c, spec->group, &roles, ret_error);

    if (st == ST_OK && !buf_len(&roles))
        st = error_set(ret_error, ST_USER_NOT_FOUND, GROUP_MISSING_FORMAT, spec->group);
    for (struct slice rest = buf_slice(&roles); st == ST_OK && rest.len;)
        st = extend_role(c, options_next_value(&rest), spec->prefix, spec->is_read_only, ret_error);
    buf_fini(&roles);
    return st;
}

static enum status explain_missing(enum status st, const char *name, struct error *ret_error)
{
    return st == ST_USER_NOT_FOUND ? error_set(ret_error, st, USER_MISSING_FORMAT, name) : st;
}

enum status user_grant(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    struct buf role = {0};
    enum status st;

    if (spec->group)
        return extend_group(c, spec, ret_error);
    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s", spec->name);
    st = send_names(c, RPC_USER_GET, spec->name, "", ST_OK, ret_error);
    if (st == ST_OK)
        st = grant_role(c, spec->name, buf_text(&role), ret_error);
    if (st == ST_OK)
        st = extend_role(c, buf_text(&role), spec->prefix, spec->is_read_only, ret_error);
    buf_fini(&role);
    return explain_missing(st, spec->name, ret_error);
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
    struct buf role = {0};
    bool exists = false;
    enum status st = user_exists(c, spec->name, &exists, ret_error);

    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s", spec->name);
    if (st == ST_OK && !exists)
        st = add_user(c, spec, buf_text(&role), ret_error);
    if (st == ST_OK && spec->is_admin)
        st = grant_role(c, spec->name, USER_ADMIN_ROLE, ret_error);
    if (st == ST_OK && spec->group) {
        role_name_for_group(spec, &role);
        st = send_names(c, RPC_USER_GRANT_ROLE, spec->name, buf_text(&role), ST_OK, ret_error);
    } else if (st == ST_OK && spec->prefix.len) {
        st = grant_rights(c, spec, buf_text(&role), ret_error);
    }
    buf_fini(&role);
    return st;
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
        return error_set(ret_error, ST_NO_PASSWORD_USER, "user \"%s\" was added without a password; remove it and add it again", name);
    return ST_OK;
}

enum status user_remove(struct client *c, const char *name, struct error *ret_error)
{
    struct buf role = {0};
    enum status st;

    if (slice_is(c->user, name))
        return error_set(ret_error, ST_BAD_ARGUMENT, "user \"%s\" cannot remove itself; log in as another administrator", name);
    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s", name);
    st = send_names(c, RPC_USER_DELETE, name, "", ST_OK, ret_error);
    if (st == ST_OK)
        st = role_delete(c, buf_text(&role), ret_error);
    else if (st == ST_BAD_AUTH_MANAGEMENT)
        error_set(ret_error, st, "user \"%s\" cannot be removed while authentication is enabled", name);
    buf_fini(&role);
    return explain_missing(st, name, ret_error);
}

enum status users_are_enforced(struct client *c, bool *ret_enforced, struct error *ret_error)
{
    const Etcdserverpb__AuthStatusResponse *r = NULL;
    struct arena arena;
    enum status st;

    arena_init(&arena);
    st = rpc_call(c, RPC_AUTH_STATUS, slice_of(NULL, 0), &arena, &r, ret_error);
    if (st == ST_OK)
        *ret_enforced = r->enabled;
    arena_fini(&arena);
    return st;
}

enum status users_enforce(struct client *c, struct error *ret_error)
{
    return rpc_send(c, RPC_AUTH_ENABLE, slice_of(NULL, 0), ret_error);
}
