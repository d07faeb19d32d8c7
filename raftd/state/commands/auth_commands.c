/* SPDX-License-Identifier: Apache-2.0 */
/* Applies auth commands and authorizes all commands. etcd: server/etcdserver/apply/auth.go */
#include "raftd/state/commands/auth_commands.h"

#include "auth/token.h"
#include "common/cleanup.h"
#include "common/codec.h"
#include "common/planted.h"
#include "proto/auth.pb-c.h"
#include "proto/state.pb-c.h"
#include "raftd/state/auth/shared_locks.h"
#include "raftd/state/members/membership.h"
#include "raftd/state/state.h"

enum { ANSWER_HEADER = 1 };

/* ---- changes ---- */

#define REQUEST_AS(type) ((const Etcdserverpb__Auth##type##Request *)request)

/* Drops a user's tokens if st is ST_OK, so that clients have to authenticate again. Returns st. */
static enum status end_tokens(struct state *s, const char *user, enum status st)
{
    if (st == ST_OK)
        tokens_drop_user(s->tokens, slice_of_text(user));
    return st;
}

static enum status add_user(struct auth *a, const Etcdserverpb__AuthUserAddRequest *r)
{
    return auth_add_user(a, slice_of_text(r->name), slice_of_text(r->options && r->options->no_password ? "" : r->hashedpassword));
}

static enum status set_password(struct state *s, const Etcdserverpb__AuthUserChangePasswordRequest *r)
{
    return end_tokens(s, r->name, auth_set_password(&s->auth, slice_of_text(r->name), slice_of_text(r->hashedpassword)));
}

static enum status grant_permission(struct auth *a, const Etcdserverpb__AuthRoleGrantPermissionRequest *r)
{
    struct auth_permission p;

    if (!r->perm)
        return ST_PERMISSION_NOT_GIVEN;
    p = (struct auth_permission){(enum auth_right)r->perm->permtype, bytes_of(&r->perm->key), bytes_of(&r->perm->range_end)};
    return auth_grant(a, slice_of_text(r->name), &p);
}

static enum status revoke_permission(struct auth *a, const Etcdserverpb__AuthRoleRevokePermissionRequest *r)
{
    return auth_revoke(a, slice_of_text(r->role), bytes_of(&r->key), bytes_of(&r->range_end));
}

static enum status change_auth(struct state *s, const ProtobufCMessage *request)
{
    struct auth *a = &s->auth;

    if (s->members.level >= LEVEL_0_5)
        auth_keep_logins(a);
    switch (s->kind) {
    case COMMAND_AUTH_ENABLE:
        return auth_enable(a);
    case COMMAND_AUTH_DISABLE:
        auth_disable(a);
        tokens_drop_all(s->tokens);
        return ST_OK;
    case COMMAND_USER_ADD:
        return add_user(a, REQUEST_AS(UserAdd));
    case COMMAND_USER_DELETE:
        return end_tokens(s, REQUEST_AS(UserDelete)->name, auth_delete_user(a, slice_of_text(REQUEST_AS(UserDelete)->name)));
    case COMMAND_USER_CHANGE_PASSWORD:
        return set_password(s, REQUEST_AS(UserChangePassword));
    case COMMAND_USER_GRANT_ROLE:
        return auth_grant_role(a, slice_of_text(REQUEST_AS(UserGrantRole)->user), slice_of_text(REQUEST_AS(UserGrantRole)->role));
    case COMMAND_USER_REVOKE_ROLE:
        return auth_revoke_role(a, slice_of_text(REQUEST_AS(UserRevokeRole)->name), slice_of_text(REQUEST_AS(UserRevokeRole)->role));
    case COMMAND_ROLE_ADD:
        return auth_add_role(a, slice_of_text(REQUEST_AS(RoleAdd)->name));
    case COMMAND_ROLE_DELETE:
        return auth_delete_role(a, slice_of_text(REQUEST_AS(RoleDelete)->role));
    case COMMAND_ROLE_GRANT_PERMISSION:
        return grant_permission(a, REQUEST_AS(RoleGrantPermission));
    case COMMAND_ROLE_REVOKE_PERMISSION:
        return revoke_permission(a, REQUEST_AS(RoleRevokePermission));
    default:
        return ST_UNKNOWN_METHOD;
    }
}

enum status auth_apply_change(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    RETURN_IF_ERROR(change_auth(s, request));
    s->cluster_changed = true; /* a watcher may have lost its permission */
    if (out)
        kv_encode_header(out, ANSWER_HEADER, h, mvcc_revision(s->store));
    return ST_OK;
}

enum status tokens_apply(struct state *s, const struct kv_header *h, const ProtobufCMessage *request, struct buf *out)
{
    const Raftfs__State__Tokens *r = (const Raftfs__State__Tokens *)request;

    (void)h;
    if (!auth_is_on(&s->auth))
        return ST_AUTH_NOT_ENABLED;
    if (r->auth_revision > auth_revision(&s->auth))
        return ST_AUTH_OLD_REVISION;
    for (size_t i = 0; i < r->n_tokens; i++)
        if (auth_login_has_ended(&s->auth, slice_of_text(r->tokens[i]->user), r->auth_revision))
            return ST_AUTH_OLD_REVISION;
    for (size_t i = 0; i < r->n_tokens; i++)
        if (r->tokens[i]->digest.len == TOKEN_DIGEST_BYTES)
            tokens_add(s->tokens, r->tokens[i]->digest.data, slice_of_text(r->tokens[i]->user), s->input->token_used_ns);
    if (out) {
        put_le64(buf_reserve(out, 8), s->index);
        buf_commit(out, 8);
    }
    return ST_OK;
}

/* ---- authorization ---- */

struct authorization {
    const struct state *s;
    const struct principal *who;
    enum status st; /* the first failure */
    const ProtobufCMessage *request;
    int64_t lease; /* the last one that passed: that check walks over its keys, and many puts may name it */
};

static void authorize_use(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    struct authorization *j = arg;
    bool repeats_lease = use == KEYS_OF_LEASE && lease && lease == j->lease;

    if (j->st != ST_OK || repeats_lease)
        return;
    if (use == KEYS_OF_LEASE)
        j->lease = lease;
    if (use == KEYS_NAMED_WITH_OWNER)
        use = j->s->members.level >= LEVEL_0_3 ? KEYS_NAMED : KEYS_PUT;
    if (use == KEYS_OF_LEASE)
        j->st = state_authorize_lease(j->s, j->who, AUTH_WRITE, lease);
    else /* to claim a name, read permission suffices */
        j->st = auth_authorize_at(&j->s->auth, j->who, use == KEYS_READ || use == KEYS_NAMED ? AUTH_READ : AUTH_WRITE, span,
                                  j->s->members.level);
    if (j->st == ST_PERMISSION_DENIED && use == KEYS_PUT)
        j->st = shared_lock_may_put(j->s, j->who, j->request);
    else if (j->st == ST_PERMISSION_DENIED && use == KEYS_DELETED && span->point)
        j->st = shared_lock_may_release(j->s, j->who, span->from);
    if (j->st == ST_OK && (use == KEYS_PUT || use == KEYS_DELETED))
        j->st = lease_access_check_keys(j->s, j->who, span);
}

enum status state_authorize_command(const struct state *s, const struct command_row *row, const ProtobufCMessage *request,
                                    const struct principal *who)
{
    struct authorization j = {s, who, ST_OK, request, 0};

    if (!auth_is_on(&s->auth) || row->needs == NEEDS_NOTHING)
        return ST_OK;
    if (row->needs == NEEDS_ROOT)
        return auth_authorize_admin(&s->auth, who);
    j.st = auth_require_identity(&s->auth, who);
    if (row->spans_fn && !PLANTED(keys_not_authorized))
        row->spans_fn(request, authorize_use, &j);
    return j.st;
}

struct denial_search {
    struct authorization authorization;
    kv_span_fn fn;
    void *arg;
};

static void report_denied_use(void *arg, enum key_use use, const struct mvcc_span *span, int64_t lease)
{
    struct denial_search *search = arg;

    if (search->authorization.st != ST_OK)
        return;
    authorize_use(&search->authorization, use, span, lease);
    if (search->authorization.st == ST_PERMISSION_DENIED)
        search->fn(search->arg, use, span, lease);
}

void state_find_denied_use(const struct state *s, const struct command_row *row, const ProtobufCMessage *request,
                           const struct principal *who, kv_span_fn fn, void *arg)
{
    struct denial_search search = {{s, who, ST_OK, request, 0}, fn, arg};

    if (row->spans_fn)
        row->spans_fn(request, report_denied_use, &search);
}

/* An entry without a principal and an origin comes from --force-new-cluster. */
enum status state_authorize_membership(const struct state *s, const struct membership_entry *e)
{
    struct principal who = {0};

    if (!auth_is_on(&s->auth) || (!e->principal.len && !e->origin))
        return ST_OK;
    return principal_decode(e->principal, &who) ? auth_authorize_admin(&s->auth, &who) : ST_USER_EMPTY;
}

/*
 * Commands of members have no principal and always pass. Below COMMAND_PRINCIPAL_LEVEL they look like those of clients, so a member
 * that lags that far is rejected, and retries once it has caught up.
 */
enum status state_authorize_entry(const struct state *s, const struct command_row *row, const ProtobufCMessage *request,
                                  const struct command *c)
{
    struct principal who;

    /* A command that takes several turns was authorized in the first one, and may have deleted its lease's owner key since. */
    if (!auth_is_on(&s->auth) || state_is_applying(s))
        return ST_OK;
    if (c->level < COMMAND_PRINCIPAL_LEVEL)
        return ST_USER_EMPTY;
    if (!c->principal.len || s->who.rollback_rev) /* a rollback is authorized write by write (rollback_rules.h) */
        return ST_OK;
    return principal_decode(c->principal, &who) ? state_authorize_command(s, row, request, &who) : ST_USER_EMPTY;
}
