/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/access/authorize.h"

#include "auth/auth.h"
#include "proto/auth.pb-c.h"
#include "proto/election.pb-c.h"
#include "proto/lock.pb-c.h"
#include "raftd/api/access/identity.h"
#include "raftd/node/commands/auth_commands.h"

/* ---- by the kind of caller ---- */

enum status api_may_anyone(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    (void)a;
    (void)who;
    (void)message;
    (void)ret_is_local;
    return ST_OK;
}

enum status api_may_user(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    (void)message;
    (void)ret_is_local;
    return auth_require_current_user(node_auth(a->node), who);
}

enum status api_may_root(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    enum status st = auth_authorize_admin(node_auth(a->node), who);

    (void)message;
    (void)ret_is_local;
    return st == ST_OK ? auth_require_current_user(node_auth(a->node), who) : st;
}

/* ---- commands: the command table defines their permissions ---- */

static enum status may_command(struct api *a, const struct principal *who, enum command_kind kind, struct slice message)
{
    const struct command_row *row = command_row_of(kind);
    const ProtobufCMessage *request = decoded_get(&a->write, kind, message)->request;
    enum status st = auth_require_current_user(node_auth(a->node), who);

    if (st == ST_OK && request)
        st = command_judge(a->node, row, request, who);
    return st;
}

enum status api_may_put(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    (void)ret_is_local;
    return may_command(a, who, COMMAND_PUT, message);
}

enum status api_may_delete(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    (void)ret_is_local;
    return may_command(a, who, COMMAND_DELETE_RANGE, message);
}

enum status api_may_txn(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const Etcdserverpb__TxnRequest *r = (const Etcdserverpb__TxnRequest *)decoded_get(&a->write, COMMAND_TXN, message)->request;
    bool is_serializable = false;

    *ret_is_local = r && kv_txn_is_read_only(r, &is_serializable) && is_serializable;
    return may_command(a, who, COMMAND_TXN, message);
}

enum status api_may_move(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    (void)ret_is_local;
    return may_command(a, who, COMMAND_MOVE, message);
}

enum status api_may_revoke_lease(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    (void)ret_is_local;
    return may_command(a, who, COMMAND_LEASE_REVOKE, message);
}

enum status api_may_grant_lease(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    (void)ret_is_local;
    return may_command(a, who, COMMAND_LEASE_GRANT, message);
}

/* Requires write permission on the lease's keys, because a keep-alive decides how long they exist. */
enum status api_may_renew_lease(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const Etcdserverpb__LeaseKeepAliveRequest *r =
        etcdserverpb__lease_keep_alive_request__unpack(&a->arena.allocator, message.len, message.data);
    enum status st = auth_require_current_user(node_auth(a->node), who);

    (void)ret_is_local;
    if (st == ST_OK && r)
        st = auth_may_lease(a->node, who, AUTH_WRITE, r->id);
    arena_reset(&a->arena);
    return st;
}

/* ---- reads ---- */

enum status api_may_range(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const Etcdserverpb__RangeRequest *r = etcdserverpb__range_request__unpack(&a->arena.allocator, message.len, message.data);
    enum status st = ST_OK;

    if (r) {
        struct mvcc_span span = mvcc_span_of(bytes_of(&r->key), bytes_of(&r->range_end));
        *ret_is_local = r->serializable;
        st = auth_authorize(node_auth(a->node), who, AUTH_READ, &span);
    }
    arena_reset(&a->arena);
    return st;
}

/* Requires read permission on the lease's keys if the request asks for them. */
enum status api_may_read_lease(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const Etcdserverpb__LeaseTimeToLiveRequest *r =
        etcdserverpb__lease_time_to_live_request__unpack(&a->arena.allocator, message.len, message.data);
    enum status st = auth_require_current_user(node_auth(a->node), who);

    (void)ret_is_local;
    if (st == ST_OK && r && r->keys)
        st = auth_may_lease(a->node, who, AUTH_READ, r->id);
    arena_reset(&a->arena);
    return st;
}

enum status api_may_list_leases(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const struct leases *leases = node_leases(a->node);
    struct rows_cursor place = {0};
    const struct lease *lease;
    enum status st = auth_require_current_user(node_auth(a->node), who);

    (void)message;
    (void)ret_is_local;
    if (st == ST_OK && auth_authorize_admin(node_auth(a->node), who) == ST_OK)
        return ST_OK;
    while (st == ST_OK && (lease = leases_next_by_end(leases, &place)))
        st = auth_may_lease(a->node, who, AUTH_READ, lease->id);
    return st;
}

/*
 * Lets every user list alarms, and also a certificate name that is not a user: `etcdctl endpoint health` lists them, and /health is
 * public anyway.
 */
enum status api_may_alarm(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const Etcdserverpb__AlarmRequest *r = etcdserverpb__alarm_request__unpack(&a->arena.allocator, message.len, message.data);
    bool is_list = r && r->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET;
    enum status st = is_list ? api_may_user(a, who, message, ret_is_local) : api_may_root(a, who, message, ret_is_local);

    arena_reset(&a->arena);
    return is_list && st == ST_PERMISSION_DENIED ? ST_OK : st;
}

/* ---- locks and elections: their writes are authorized command by command ---- */

struct mvcc_span wait_queue_span(struct slice name, struct buf *from, struct buf *to)
{
    buf_append_slice(from, name);
    buf_append_byte(from, '/');
    buf_append_slice(to, name);
    buf_append_byte(to, '/' + 1);
    return mvcc_span_of(buf_slice(from), buf_slice(to));
}

static enum status may_read_queue(struct api *a, const struct principal *who, const ProtobufCBinaryData *name)
{
    struct buf from = {0}, to = {0};
    struct mvcc_span span = wait_queue_span(bytes_of(name), &from, &to);
    enum status st = auth_authorize(node_auth(a->node), who, AUTH_READ, &span);

    buf_fini(&from);
    buf_fini(&to);
    return st;
}

enum status api_may_lock(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const V3lockpb__LockRequest *r = v3lockpb__lock_request__unpack(&a->arena.allocator, message.len, message.data);
    enum status st = r ? may_read_queue(a, who, &r->name) : ST_OK;

    (void)ret_is_local;
    arena_reset(&a->arena);
    return st;
}

enum status api_may_campaign(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const V3electionpb__CampaignRequest *r = v3electionpb__campaign_request__unpack(&a->arena.allocator, message.len, message.data);
    enum status st = r ? may_read_queue(a, who, &r->name) : ST_OK;

    (void)ret_is_local;
    arena_reset(&a->arena);
    return st;
}

enum status api_may_read_leader(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const V3electionpb__LeaderRequest *r = v3electionpb__leader_request__unpack(&a->arena.allocator, message.len, message.data);
    enum status st = r ? may_read_queue(a, who, &r->name) : ST_OK;

    (void)ret_is_local;
    arena_reset(&a->arena);
    return st;
}

/* ---- users and roles: a user may read its own record and its own roles ---- */

enum status api_may_read_user(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const Etcdserverpb__AuthUserGetRequest *r = etcdserverpb__auth_user_get_request__unpack(&a->arena.allocator, message.len, message.data);
    bool is_self = r && who->user.len && slice_equal(who->user, slice_of_text(r->name));
    enum status st = is_self ? api_may_user(a, who, message, ret_is_local) : api_may_root(a, who, message, ret_is_local);

    arena_reset(&a->arena);
    return is_self && st == ST_PERMISSION_DENIED ? ST_USER_NOT_FOUND : st; /* as in etcd */
}

enum status api_may_read_role(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const Etcdserverpb__AuthRoleGetRequest *r = etcdserverpb__auth_role_get_request__unpack(&a->arena.allocator, message.len, message.data);
    const struct auth_user *user = auth_find_user(node_auth(a->node), who->user);
    bool has_role = r && user && auth_user_has_role(user, slice_of_text(r->role));

    arena_reset(&a->arena);
    return has_role ? api_may_user(a, who, message, ret_is_local) : api_may_root(a, who, message, ret_is_local);
}

/* ---- entry points ---- */

enum status api_authorize(struct api *a, struct grpc_call *call, struct slice message, bool is_new, bool *ret_is_local)
{
    const struct api_method *row = api_method_of(call);
    enum status st;

    *ret_is_local = true;
    if (row->may == api_may_anyone)
        return ST_OK; /* even with an expired token, so that the client can log in again */
    st = api_identify(a, call, is_new);
    if (st != ST_OK || !auth_is_on(node_auth(a->node)))
        return st;
    *ret_is_local = false;
    return row->may(a, grpc_call_principal(call), message, ret_is_local);
}

enum status api_reauthorize_read(const struct api *a, const struct grpc_call *call, uint64_t *password, const struct mvcc_span *span)
{
    const struct auth *auth = node_auth(a->node);
    struct principal who = *grpc_call_principal(call);

    if (!*password)
        *password = api_password_version(a, call);
    if (auth_is_on(auth) && *password && *password != auth_password_fingerprint(auth, who.user))
        return ST_PERMISSION_DENIED;
    if (who.user.len)
        who.auth_revision = auth_revision(auth);
    return auth_authorize(auth, &who, AUTH_READ, span);
}
