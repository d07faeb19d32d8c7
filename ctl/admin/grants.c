/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/grants.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "common/options.h"
#include "common/principal.h"
#include "ctl/admin/auth_requests.h"
#include "ctl/rollout/hosts/report.h"
#include "fskeys/ns.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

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
        return auth_send_names(c, RPC_USER_DELETE, s->name, "", ST_USER_NOT_FOUND, ret_error);
    if (s->kind == STEP_NEW_ROLE)
        return role_delete(c, s->name, ret_error);
    if (s->kind == STEP_NEW_RIGHT)
        return role_revoke_range(c, s->name, slice_of_field(p->key), slice_of_field(p->range_end), ret_error);
    return auth_grant_permission(c, s->name, p, ret_error);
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

/* A user that was deleted with etcdctl leaves its role behind, and a new user of that name must not inherit those rights. */
static enum status add_user(struct auth_change *a, const struct user_spec *spec, const char *role, struct error *ret_error)
{
    enum status st;

    RETURN_IF_ERROR(user_check_name(a->client, spec->name, ret_error));
    RETURN_IF_ERROR(role_delete(a->client, role, ret_error));
    if (spec->password)
        st = auth_send_names(a->client, RPC_USER_ADD, spec->name, spec->password, ST_OK, ret_error);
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
    return auth_call_with_name(a->client, RPC_ROLE_GET, role->name, &a->arena, &role->before, ret_error);
}

static enum status ensure_role(struct auth_change *a, struct role_target *role, struct error *ret_error)
{
    enum status st = auth_send_names(a->client, RPC_ROLE_ADD, role->name, "", ST_OK, ret_error);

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
    *right = auth_permission_of(arena_copy(&a->arena, prefix), arena_copy(&a->arena, buf_slice(&end)), is_read_only);
    RETURN_IF_ERROR(auth_grant_permission(a->client, role->name, right, ret_error));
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
    RETURN_IF_ERROR(auth_send_names(a->client, RPC_USER_GET, spec->name, "", ST_OK, ret_error));
    RETURN_IF_ERROR(user_check_length(a->client, spec, ret_error));
    RETURN_IF_ERROR(fill_role(a, (struct role_target){.name = buf_text(&role), .keeps_write = true}, spec, ret_error));
    return auth_send_names(a->client, RPC_USER_GRANT_ROLE, spec->name, buf_text(&role), ST_OK, ret_error);
}

enum status user_grant(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(auth_change_fini) struct auth_change a = {0};
    enum status st;

    auth_change_init(&a, c);
    if (spec->group)
        st = extend_group(&a, spec, ret_error);
    else
        st = user_explain_missing(extend_user(&a, spec, ret_error), spec->name, ret_error);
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
        RETURN_IF_ERROR(auth_send_names(a->client, RPC_ROLE_ADD, USER_ADMIN_ROLE, "", ST_ROLE_EXISTS, ret_error)); /* others may have it */
        return auth_send_names(a->client, RPC_USER_GRANT_ROLE, spec->name, USER_ADMIN_ROLE, ST_OK, ret_error);
    }
    if (spec->group)
        role_name_for_group(spec, &role);
    else if (spec->prefix.len)
        RETURN_IF_ERROR(fill_role(a, (struct role_target){.name = buf_text(&role)}, spec, ret_error));
    else
        return ST_OK;
    return auth_send_names(a->client, RPC_USER_GRANT_ROLE, spec->name, buf_text(&role), ST_OK, ret_error);
}

enum status user_ensure(struct client *c, const struct user_spec *spec, struct error *ret_error)
{
    CLEANUP(auth_change_fini) struct auth_change a = {0};

    auth_change_init(&a, c);
    return auth_change_finish(&a, ensure_user(&a, spec, ret_error), ret_error);
}
