/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/users.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "common/options.h"
#include "common/order.h"
#include "common/principal.h"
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

    wire_text(&request, PB_AUTH_NAME, name);
    options = wire_open(&request, PB_USER_ADD_OPTIONS);
    wire_bool(&request, PB_USER_ADD_OPTIONS_NO_PASSWORD, true);
    wire_close(&request, options);
    return rpc_send(c, RPC_USER_ADD, buf_slice(&request), ret_error);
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

static Authpb__Permission permission_of(struct slice key, struct slice end, bool is_read_only)
{
    return (Authpb__Permission){.permtype = is_read_only ? AUTHPB__PERMISSION__TYPE__READ : AUTHPB__PERMISSION__TYPE__READWRITE,
                                .key = field_of_slice(key),
                                .range_end = field_of_slice(end)};
}

static enum status grant_permission(struct client *c, const char *role, const Authpb__Permission *p, struct error *ret_error)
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

enum status role_grant_range(struct client *c, const char *role, struct slice key, struct slice end, bool is_read_only,
                             struct error *ret_error)
{
    const Authpb__Permission p = permission_of(key, end, is_read_only);

    return grant_permission(c, role, &p, ret_error);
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

static enum status call_with_name(struct client *c, enum rpc_method method, const char *name, struct arena *arena, void *ret_response,
                                  struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};

    wire_text(&request, PB_AUTH_NAME, name);
    return rpc_call(c, method, buf_slice(&request), arena, ret_response, ret_error);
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
        st = call_with_name(c, RPC_ROLE_GET, role, &arena, &r, ret_error);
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
    RETURN_IF_ERROR(call_with_name(c, RPC_USER_GET, name, &arena, &r, ret_error));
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
    RETURN_IF_ERROR(call_with_name(c, RPC_USER_GET, spec->name, &arena, &r, ret_error));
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
    RETURN_IF_ERROR(call_with_name(c, RPC_ROLE_LIST, "", &arena, &r, ret_error));
    for (size_t i = 0; i < r->n_roles; i++) {
        struct slice rest = slice_of_text(r->roles[i]);
        if (slice_strip_prefix(&rest, slice_of_text(GROUP_ROLE_PREFIX)) && slice_is(slice_cut_at(&rest, ':'), group) && rest.len)
            buf_append(roles, r->roles[i], strlen(r->roles[i]) + 1);
    }
    return ST_OK;
}

static enum status explain_missing(enum status st, const char *name, struct error *ret_error)
{
    return st == ST_USER_NOT_FOUND ? error_set(ret_error, st, USER_MISSING_FORMAT, name) : st;
}

enum status user_exists(struct client *c, const char *name, bool *ret_exists, struct error *ret_error)
{
    enum status st = send_names(c, RPC_USER_GET, name, "", ST_OK, ret_error);

    if (st != ST_OK && st != ST_USER_NOT_FOUND)
        return st;
    *ret_exists = st == ST_OK;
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

/* ---- adding users and rights ---- */

enum status user_check_length(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    size_t len = strlen(spec->name), max = PRINCIPAL_NAME_BYTES_MAX - (spec->is_admin ? 0 : strlen(USER_OWN_ROLE_PREFIX));
    Etcdserverpb__StatusResponse status = {0};

    if (len <= max)
        return ST_OK;
    RETURN_IF_ERROR(rpc_get_status(c, &status, ret_error));
    if (!status.level) /* etcd has no such limit */
        return ST_OK;
    return error_set(ret_error, ST_NAME_TOO_LONG, "NAME has %zu bytes, and the maximum%s is %zu; choose a shorter name", len,
                     spec->is_admin ? "" : " for a user with rights on a PATH", max);
}

enum step_kind { STEP_NEW_USER, STEP_NEW_ROLE, STEP_NEW_RIGHT, STEP_CHANGED_RIGHT };

struct step {
    enum step_kind kind;
    const char *name;                /* of the user or the role */
    const Authpb__Permission *right; /* a changed one as it was before */
};

/* The Auth service has no transactions. If one request exceeds a limit, the steps before it are rolled back. */
struct auth_change {
    struct client *client;
    struct arena arena;
    struct step *steps;
    size_t count, cap;
};

static void auth_change_init(struct auth_change *a, struct client *c)
{
    *a = (struct auth_change){.client = c};
    arena_init(&a->arena);
}

static void auth_change_fini(struct auth_change *a)
{
    arena_fini(&a->arena);
    free(a->steps);
}

static void add_step(struct auth_change *a, enum step_kind kind, const char *name, const Authpb__Permission *right)
{
    a->steps = mem_grow(a->steps, &a->cap, a->count + 1, sizeof *a->steps);
    a->steps[a->count++] = (struct step){kind, (const char *)arena_copy(&a->arena, slice_of(name, strlen(name) + 1)).data, right};
}

static enum status roll_back_step(struct client *c, const struct step *s, struct error *ret_error)
{
    const Authpb__Permission *p = s->right;

    if (s->kind == STEP_NEW_USER)
        return send_names(c, RPC_USER_DELETE, s->name, "", ST_USER_NOT_FOUND, ret_error);
    if (s->kind == STEP_NEW_ROLE)
        return role_delete(c, s->name, ret_error);
    if (s->kind == STEP_NEW_RIGHT)
        return role_revoke_range(c, s->name, slice_of_field(p->key), slice_of_field(p->range_end), ret_error);
    return grant_permission(c, s->name, p, ret_error);
}

/* Takes the result of the change. After a failure other than a limit, the steps stay, because repeating the command completes them. */
static enum status auth_change_finish(struct auth_change *a, enum status st, struct error *ret_error)
{
    struct error refusal, failure;

    if (st != ST_LIMIT && st != ST_NAME_TOO_LONG && st != ST_REQUEST_TOO_LARGE && st != ST_MESSAGE_TOO_LARGE)
        return st;
    refusal = *ret_error;
    if (strstr(refusal.text, status_text(ST_LIMIT))) /* and not a proxy's own limit */
        error_set(&refusal, st, "%s: users, roles and permissions can take %u MiB together; remove unused ones (see raftctl user list)",
                  ret_error->text, AUTH_BYTES_MAX >> 20);
    while (a->count)
        if (roll_back_step(a->client, &a->steps[--a->count], &failure) != ST_OK)
            return error_set(ret_error, st, "%s. A part of the change remains, because its rollback failed: %s", refusal.text,
                             failure.text);
    *ret_error = refusal;
    return st;
}

/* A user that was deleted with etcdctl leaves its role behind, and a new user of that name must not inherit those rights. */
static enum status add_user(struct auth_change *a, const struct user_spec *spec, const char *role, struct error *ret_error)
{
    enum status st;

    RETURN_IF_ERROR(user_check_name(a->client, spec->name, ret_error));
    RETURN_IF_ERROR(role_delete(a->client, role, ret_error));
    if (spec->password)
        st = send_names(a->client, RPC_USER_ADD, spec->name, spec->password, ST_OK, ret_error);
    else
        st = add_without_password(a->client, spec->name, ret_error);
    if (st == ST_OK)
        add_step(a, STEP_NEW_USER, spec->name, NULL);
    return st == ST_USER_EXISTS ? ST_OK : st;
}

/* A role, and the rights that it had before the change. */
struct role_target {
    const char *name;
    const Etcdserverpb__AuthRoleGetResponse *before; /* NULL if the role is new */
    bool keeps_write;                                /* a right to read does not replace one to write */
};

static enum status read_role(struct auth_change *a, struct role_target *role, struct error *ret_error)
{
    return call_with_name(a->client, RPC_ROLE_GET, role->name, &a->arena, &role->before, ret_error);
}

static enum status ensure_role(struct auth_change *a, struct role_target *role, struct error *ret_error)
{
    enum status st = send_names(a->client, RPC_ROLE_ADD, role->name, "", ST_OK, ret_error);

    if (st == ST_OK)
        add_step(a, STEP_NEW_ROLE, role->name, NULL);
    return st == ST_ROLE_EXISTS ? read_role(a, role, ret_error) : st;
}

static const Authpb__Permission *find_right(const struct role_target *role, struct slice key, struct slice end)
{
    for (size_t i = 0; role->before && i < role->before->n_perm; i++) {
        const Authpb__Permission *p = role->before->perm[i];
        if (slice_equal(slice_of_field(p->key), key) && slice_equal(slice_of_field(p->range_end), end))
            return p;
    }
    return NULL;
}

static enum status grant_prefix(struct auth_change *a, const struct role_target *role, struct slice prefix, bool is_read_only,
                                struct error *ret_error)
{
    Authpb__Permission *right = arena_alloc(&a->arena, sizeof *right);
    CLEANUP(buf_fini) struct buf end = {0};
    const Authpb__Permission *old;

    ns_prefix_end(prefix, &end);
    old = find_right(role, prefix, buf_slice(&end));
    if (role->keeps_write && old && old->permtype != AUTHPB__PERMISSION__TYPE__READ)
        is_read_only = false;
    *right = permission_of(arena_copy(&a->arena, prefix), arena_copy(&a->arena, buf_slice(&end)), is_read_only);
    RETURN_IF_ERROR(grant_permission(a->client, role->name, right, ret_error));
    if (role->before) /* a new role is deleted with its rights */
        add_step(a, old ? STEP_CHANGED_RIGHT : STEP_NEW_RIGHT, role->name, old ? old : right);
    return ST_OK;
}

static enum status grant_directory(struct auth_change *a, const struct role_target *role, struct slice prefix, bool is_read_only,
                                   struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf reports = {0};

    RETURN_IF_ERROR(grant_prefix(a, role, prefix, is_read_only, ret_error));
    buf_append_text(&reports, ROLLOUT_KEY_BEGIN); /* raftctl sync reports there, even for a prefix that it only reads */
    buf_append_slice(&reports, prefix);
    return grant_prefix(a, role, buf_slice(&reports), false, ret_error);
}

/* Creates the role if it is missing. */
static enum status fill_role(struct auth_change *a, struct role_target role, const struct user_spec *spec, struct error *ret_error)
{
    RETURN_IF_ERROR(ensure_role(a, &role, ret_error));
    if (!spec->has_commas)
        return grant_directory(a, &role, spec->prefix, spec->is_read_only, ret_error);
    for (struct slice rest = spec->prefix; rest.len;)
        RETURN_IF_ERROR(grant_directory(a, &role, slice_cut_at(&rest, ','), spec->is_read_only, ret_error));
    return ST_OK;
}

enum status user_ensure_group(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(auth_change_fini) struct auth_change a = {0};
    CLEANUP(buf_fini) struct buf role = {0};
    enum status st;

    auth_change_init(&a, c);
    role_name_for_group(spec, &role);
    st = fill_role(&a, (struct role_target){.name = buf_text(&role), .keeps_write = true}, spec, ret_error);
    return auth_change_finish(&a, st, ret_error);
}

static enum status extend_group(struct auth_change *a, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf roles = {0};

    RETURN_IF_ERROR(role_list_for_group(a->client, spec->group, &roles, ret_error));
    if (!buf_len(&roles))
        return error_set(ret_error, ST_USER_NOT_FOUND, GROUP_MISSING_FORMAT, spec->group);
    for (struct slice rest = buf_slice(&roles); rest.len;) {
        struct role_target role = {.name = options_next_value(&rest), .keeps_write = true};

        RETURN_IF_ERROR(read_role(a, &role, ret_error));
        RETURN_IF_ERROR(grant_directory(a, &role, spec->prefix, spec->is_read_only, ret_error));
    }
    return ST_OK;
}

static enum status extend_user(struct auth_change *a, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};

    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s", spec->name);
    RETURN_IF_ERROR(send_names(a->client, RPC_USER_GET, spec->name, "", ST_OK, ret_error));
    RETURN_IF_ERROR(user_check_length(a->client, spec, ret_error));
    RETURN_IF_ERROR(fill_role(a, (struct role_target){.name = buf_text(&role), .keeps_write = true}, spec, ret_error));
    return send_names(a->client, RPC_USER_GRANT_ROLE, spec->name, buf_text(&role), ST_OK, ret_error);
}

enum status user_grant(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(auth_change_fini) struct auth_change a = {0};
    enum status st;

    auth_change_init(&a, c);
    if (spec->group)
        st = extend_group(&a, spec, ret_error);
    else
        st = explain_missing(extend_user(&a, spec, ret_error), spec->name, ret_error);
    return auth_change_finish(&a, st, ret_error);
}

/* The user gets its role last, so that step needs no rollback. */
static enum status ensure_user(struct auth_change *a, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf role = {0};
    bool exists = false;

    RETURN_IF_ERROR(user_exists(a->client, spec->name, &exists, ret_error));
    buf_printf(&role, USER_OWN_ROLE_PREFIX "%s", spec->name);
    if (!exists)
        RETURN_IF_ERROR(add_user(a, spec, buf_text(&role), ret_error));
    if (spec->is_admin) {
        RETURN_IF_ERROR(send_names(a->client, RPC_ROLE_ADD, USER_ADMIN_ROLE, "", ST_ROLE_EXISTS, ret_error)); /* others may have it */
        return send_names(a->client, RPC_USER_GRANT_ROLE, spec->name, USER_ADMIN_ROLE, ST_OK, ret_error);
    }
    if (spec->group)
        role_name_for_group(spec, &role);
    else if (spec->prefix.len)
        RETURN_IF_ERROR(fill_role(a, (struct role_target){.name = buf_text(&role)}, spec, ret_error));
    else
        return ST_OK;
    return send_names(a->client, RPC_USER_GRANT_ROLE, spec->name, buf_text(&role), ST_OK, ret_error);
}

enum status user_ensure(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(auth_change_fini) struct auth_change a = {0};

    auth_change_init(&a, c);
    return auth_change_finish(&a, ensure_user(&a, spec, ret_error), ret_error);
}
