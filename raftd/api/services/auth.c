/* SPDX-License-Identifier: Apache-2.0 */
/* etcdserverpb.Auth: users, roles and permissions. Changes go through the log. Reads are linearizable, as in etcd. */
#include <string.h>

#include "auth/auth.h"
#include "auth/password.h"
#include "common/cleanup.h"
#include "proto/auth.pb-c.h"
#include "proto/certificates.h"
#include "proto/strings.h"
#include "proto/wire.h"
#include "raftd/api/access/passwords.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/deferred.h"
#include "raftd/api/services/services.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/members/machines.h"

/* ---- reads ---- */

static void reply_status(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__AuthStatusResponse response = ETCDSERVERPB__AUTH_STATUS_RESPONSE__INIT;

    (void)message;
    response.header = api_header(a);
    response.enabled = auth_is_on(node_auth(a->node));
    response.authrevision = auth_revision(node_auth(a->node));
    api_reply_message(call, &response.base);
}

/* Starts a linearizable read for a request type without fields. The message must still be well-formed. */
static void read_if_message(struct api *a, struct grpc_call *call, struct slice message, const ProtobufCMessageDescriptor *type,
                            api_handler *then_fn)
{
    bool is_message = protobuf_c_message_unpack(type, &a->arena.allocator, message.len, message.data) != NULL;

    arena_reset(&a->arena);
    if (is_message)
        api_read(a, call, message, then_fn);
    else
        api_fail(call, ST_BAD_MESSAGE);
}

void api_auth_status(struct api *a, struct grpc_call *call, struct slice message)
{
    read_if_message(a, call, message, &etcdserverpb__auth_status_request__descriptor, reply_status);
}

static void reply_user(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__AuthUserGetRequest *r = proto_unpack_masked(&etcdserverpb__auth_user_get_request__descriptor, message, &a->arena);
    const struct auth_user *user = r ? auth_find_user(node_auth(a->node), slice_of_text(r->name)) : NULL;
    Etcdserverpb__AuthUserGetResponse response;

    arena_reset(&a->arena);
    if (!user) {
        api_fail(call, r ? ST_USER_NOT_FOUND : ST_BAD_MESSAGE);
        return;
    }
    etcdserverpb__auth_user_get_response__init(&response);
    response.header = api_header(a);
    response.n_roles = user->role_count;
    response.roles = user->roles;
    api_reply_message(call, &response.base);
}

void api_user_get(struct api *a, struct grpc_call *call, struct slice message)
{
    api_read(a, call, message, reply_user);
}

static void reply_users(struct api *a, struct grpc_call *call, struct slice message)
{
    const struct auth *auth = node_auth(a->node);
    Etcdserverpb__AuthUserListResponse response = ETCDSERVERPB__AUTH_USER_LIST_RESPONSE__INIT;

    (void)message;
    response.header = api_header(a);
    response.n_users = auth->user_count;
    response.users = arena_alloc(&a->arena, (auth->user_count + 1) * sizeof *response.users);
    for (size_t i = 0; i < auth->user_count; i++)
        response.users[i] = auth->users[i]->name;
    api_reply_message(call, &response.base);
    arena_reset(&a->arena);
}

void api_user_list(struct api *a, struct grpc_call *call, struct slice message)
{
    read_if_message(a, call, message, &etcdserverpb__auth_user_list_request__descriptor, reply_users);
}

static void fill_permission(Authpb__Permission *to, const struct auth_permission *p)
{
    authpb__permission__init(to);
    to->permtype = (Authpb__Permission__Type)p->right;
    to->key = (ProtobufCBinaryData){p->key.len, (uint8_t *)(uintptr_t)p->key.data};
    to->range_end = (ProtobufCBinaryData){p->range_end.len, (uint8_t *)(uintptr_t)p->range_end.data};
}

/* The root role is reported with full access, whatever was granted to it. */
static void fill_permissions(struct api *a, const struct auth_role *role, Etcdserverpb__AuthRoleGetResponse *response)
{
    static const struct auth_permission everything[] = {{AUTH_READ_WRITE, {.len = 0}, {(const uint8_t *)"", 1}}};
    bool is_root = slice_equal(slice_of_text(role->name), slice_of_text(AUTH_ROOT));
    const struct auth_permission *permissions = is_root ? everything : role->permissions;
    size_t count = is_root ? 1 : role->count;
    Authpb__Permission *rows = arena_alloc(&a->arena, (count + 1) * sizeof *rows);

    response->n_perm = count;
    response->perm = arena_alloc(&a->arena, (count + 1) * sizeof *response->perm);
    for (size_t i = 0; i < count; i++) {
        fill_permission(&rows[i], &permissions[i]);
        response->perm[i] = &rows[i];
    }
}

static void reply_role(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__AuthRoleGetRequest *r = proto_unpack_masked(&etcdserverpb__auth_role_get_request__descriptor, message, &a->arena);
    const struct auth_role *role = r ? auth_find_role(node_auth(a->node), slice_of_text(r->role)) : NULL;
    Etcdserverpb__AuthRoleGetResponse response = ETCDSERVERPB__AUTH_ROLE_GET_RESPONSE__INIT;

    if (role) {
        response.header = api_header(a);
        fill_permissions(a, role, &response);
        api_reply_message(call, &response.base);
    } else {
        api_fail(call, r ? ST_ROLE_NOT_FOUND : ST_BAD_MESSAGE);
    }
    arena_reset(&a->arena);
}

void api_role_get(struct api *a, struct grpc_call *call, struct slice message)
{
    api_read(a, call, message, reply_role);
}

static void reply_roles(struct api *a, struct grpc_call *call, struct slice message)
{
    const struct auth *auth = node_auth(a->node);
    Etcdserverpb__AuthRoleListResponse response = ETCDSERVERPB__AUTH_ROLE_LIST_RESPONSE__INIT;

    (void)message;
    response.header = api_header(a);
    response.n_roles = auth->role_count;
    response.roles = arena_alloc(&a->arena, (auth->role_count + 1) * sizeof *response.roles);
    for (size_t i = 0; i < auth->role_count; i++)
        response.roles[i] = auth->roles[i]->name;
    api_reply_message(call, &response.base);
    arena_reset(&a->arena);
}

void api_role_list(struct api *a, struct grpc_call *call, struct slice message)
{
    read_if_message(a, call, message, &etcdserverpb__auth_role_list_request__descriptor, reply_roles);
}

/* ---- changes ---- */

/* Field numbers of AuthUserAddRequest and AuthUserChangePasswordRequest. */
enum { USER_ADD_HASH = 4, CHANGE_PASSWORD_HASH = 3 };

#define BAD_NAME_TEXT "the name of a user or role must be UTF-8 without NUL bytes"

static char nothing[] = "";

/* Wipes the password, which is in the arena with the request, and resets the arena. */
static void wipe_password(struct api *a, struct slice password)
{
    if (password.len)
        explicit_bzero((void *)(uintptr_t)password.data, password.len);
    arena_reset(&a->arena);
}

/* Members apply a name only up to its first NUL, so the log gets the masked name, which no user or role can have. */
static void propose(struct api *a, struct grpc_call *call, enum command_kind kind, struct slice message)
{
    const struct command_row *row = command_row_of(kind);
    CLEANUP(buf_fini) struct buf copy = {0};
    struct slice masked = proto_mask_nul(row->request, message, &copy);
    bool is_valid = command_decode(row, &a->arena, masked);

    arena_reset(&a->arena);
    if (is_valid) {
        api_log_admin_call(call);
        api_propose(a, call, kind, masked);
    } else {
        api_fail(call, ST_BAD_MESSAGE);
    }
}

/* Decodes a request without its password, and wipes the message. The request and the password are in the arena. NULL: it is invalid. */
static void *split_password(struct api *a, struct grpc_call *call, const ProtobufCMessageDescriptor *type, struct slice message,
                            struct slice *ret_password)
{
    Etcdserverpb__Credentials *credentials = etcdserverpb__credentials__unpack(&a->arena.allocator, message.len, message.data);
    CLEANUP(buf_fini) struct buf rest = {0};

    grpc_call_wipe(call, message);
    if (!credentials)
        return NULL;
    *ret_password = bytes_of(&credentials->password);
    credentials->password = (ProtobufCBinaryData){0};
    api_pack(&credentials->base, &rest); /* the other fields survive as unknown fields */
    return proto_unpack_masked(type, buf_slice(&rest), &a->arena);
}

/* Only the hash of a password enters the log. The request has waited without its password, and gets the hash field here. */
static void propose_hashed(struct api *a, struct grpc_call *call, enum command_kind kind, struct slice message, uint32_t field,
                           const char *hash)
{
    CLEANUP(buf_fini) struct buf payload = {0};

    buf_append_slice(&payload, message);
    wire_text(&payload, field, hash);
    propose(a, call, kind, buf_slice(&payload));
}

static void add_user(struct api *a, struct grpc_call *call, struct slice message, const char *hash)
{
    propose_hashed(a, call, COMMAND_USER_ADD, message, USER_ADD_HASH, hash);
}

void api_user_add(struct api *a, struct grpc_call *call, struct slice message)
{
    struct slice password = {0};
    Etcdserverpb__AuthUserAddRequest *r = split_password(a, call, &etcdserverpb__auth_user_add_request__descriptor, message, &password);
    bool has_password = r && (!r->options || !r->options->no_password);
    CLEANUP(buf_fini) struct buf rest = {0};

    if (r) {
        r->hashedpassword = nothing;
        api_pack(&r->base, &rest);
    }
    if (!r)
        api_fail(call, ST_BAD_MESSAGE);
    else if (!slice_is_utf8(slice_of_text(r->name)))
        grpc_call_finish(call, ST_BAD_ARGUMENT, BAD_NAME_TEXT);
    else if (machines_is_user_denied(node_store(a->node), r->name))
        grpc_call_finish(call, ST_BAD_ARGUMENT, CERT_DENIED_USER_TEXT);
    else if (has_password)
        api_hash_password(a, call, password, buf_slice(&rest), add_user);
    else
        propose(a, call, COMMAND_USER_ADD, buf_slice(&rest));
    wipe_password(a, password);
}

static void change_password(struct api *a, struct grpc_call *call, struct slice message, const char *hash)
{
    propose_hashed(a, call, COMMAND_USER_CHANGE_PASSWORD, message, CHANGE_PASSWORD_HASH, hash);
}

/* As in etcd, a request without a password sets the hash that it carries. Without a hash it locks the user. */
void api_user_change_password(struct api *a, struct grpc_call *call, struct slice message)
{
    struct slice password = {0};
    Etcdserverpb__AuthUserChangePasswordRequest *r =
        split_password(a, call, &etcdserverpb__auth_user_change_password_request__descriptor, message, &password);
    struct slice given_hash = slice_of_text(r ? r->hashedpassword : "");
    char hash[PASSWORD_HASH_BYTES];
    CLEANUP(buf_fini) struct buf rest = {0};

    if (r) {
        r->hashedpassword = nothing;
        api_pack(&r->base, &rest);
    }
    if (!r)
        api_fail(call, ST_BAD_MESSAGE);
    else if (password.len)
        api_hash_password(a, call, password, buf_slice(&rest), change_password);
    else if (password_import(given_hash, hash))
        change_password(a, call, buf_slice(&rest), hash);
    else
        api_fail(call, ST_NO_PASSWORD_USER); /* etcd's error for invalid base64 */
    wipe_password(a, password);
}

void api_role_add(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__AuthRoleAddRequest *r = proto_unpack_masked(&etcdserverpb__auth_role_add_request__descriptor, message, &a->arena);
    bool is_bad_name = r && !slice_is_utf8(slice_of_text(r->name));

    arena_reset(&a->arena);
    if (is_bad_name)
        grpc_call_finish(call, ST_BAD_ARGUMENT, BAD_NAME_TEXT);
    else
        propose(a, call, COMMAND_ROLE_ADD, message);
}

void api_auth_change(struct api *a, struct grpc_call *call, struct slice message)
{
    propose(a, call, api_method_of(call)->command, message);
}
