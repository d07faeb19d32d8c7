/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/access/authorize.h"

#include "auth/auth.h"
#include "common/cleanup.h"
#include "proto/nesting.h"
#include "proto/auth.pb-c.h"
#include "proto/election.pb-c.h"
#include "proto/lock.pb-c.h"
#include "proto/reserved.h"
#include "proto/staging.h"
#include "raftd/api/access/denials.h"
#include "raftd/api/access/identity.h"
#include "raftd/api/access/parent_reads.h"
#include "raftd/state/commands/auth_commands.h"

enum status api_may_read_keys(struct api *a, struct access_request *q, const struct mvcc_span *span)
{
    enum status st = auth_authorize(node_auth(a->node), q->who, AUTH_READ, span);

    if (st == ST_PERMISSION_DENIED) {
        q->is_probe = denial_is_lookup(a, q->who, span, false);
        denial_note_keys(q, AUTH_READ, span);
    }
    return st;
}

static enum status may_use_lease(struct api *a, struct access_request *q, enum auth_right right, int64_t id)
{
    enum status st = state_authorize_lease(node_state(a->node), q->who, right, id);

    if (st == ST_PERMISSION_DENIED)
        denial_note_lease(q, right, id);
    return st;
}

/* ---- by the kind of caller ---- */

enum status api_may_anyone(struct api *a, struct access_request *q)
{
    (void)a;
    (void)q;
    return ST_OK;
}

enum status api_may_user(struct api *a, struct access_request *q)
{
    return auth_require_current_user(node_auth(a->node), q->who);
}

enum status api_may_root(struct api *a, struct access_request *q)
{
    RETURN_IF_ERROR(auth_authorize_admin(node_auth(a->node), q->who));
    return auth_require_current_user(node_auth(a->node), q->who);
}

/* ---- commands: the command table defines their permissions ---- */

static enum status may_command(struct api *a, struct access_request *q, enum command_kind kind)
{
    const struct command_row *row = command_row_of(kind);
    const ProtobufCMessage *request = decoded_get(&a->write, kind, q->message)->request;
    enum status st = auth_require_current_user(node_auth(a->node), q->who);

    if (st == ST_OK && !request && !proto_has_few_parts(row->request, q->message))
        return ST_TOO_MANY_OPS; /* not every handler would reject it */
    if (st == ST_OK && request)
        st = state_authorize_command(node_state(a->node), row, request, q->who);
    if (st == ST_PERMISSION_DENIED && request)
        denial_note_command(a, q, row, request);
    return st;
}

enum status api_may_put(struct api *a, struct access_request *q)
{
    return may_command(a, q, COMMAND_PUT);
}

enum status api_may_delete(struct api *a, struct access_request *q)
{
    return may_command(a, q, COMMAND_DELETE_RANGE);
}

enum status api_may_txn(struct api *a, struct access_request *q)
{
    const Etcdserverpb__TxnRequest *r = (const Etcdserverpb__TxnRequest *)decoded_get(&a->write, COMMAND_TXN, q->message)->request;
    bool is_serializable = false;
    enum status st;

    q->is_local = r && kv_txn_is_read_only(r, &is_serializable) && is_serializable;
    st = may_command(a, q, COMMAND_TXN);
    /* Reads in a branch that is never taken: a mount asks whether it may read all of its keys. */
    q->is_probe |= q->is_local && !r->n_compare && !r->n_success;
    return st;
}

enum status api_may_move(struct api *a, struct access_request *q)
{
    return may_command(a, q, COMMAND_MOVE);
}

enum status api_may_commit(struct api *a, struct access_request *q)
{
    return may_command(a, q, COMMAND_COMMIT);
}

enum status api_may_revoke_lease(struct api *a, struct access_request *q)
{
    return may_command(a, q, COMMAND_LEASE_REVOKE);
}

enum status api_may_grant_lease(struct api *a, struct access_request *q)
{
    return may_command(a, q, COMMAND_LEASE_GRANT);
}

/* Requires write permission on the lease's keys, because a keep-alive decides how long they exist. */
enum status api_may_renew_lease(struct api *a, struct access_request *q)
{
    const Etcdserverpb__LeaseKeepAliveRequest *r =
        etcdserverpb__lease_keep_alive_request__unpack(&a->arena.allocator, q->message.len, q->message.data);

    RETURN_IF_ERROR(auth_require_current_user(node_auth(a->node), q->who));
    if (r)
        RETURN_IF_ERROR(may_use_lease(a, q, AUTH_WRITE, r->id));
    return ST_OK;
}

/* ---- reads ---- */

/*
 * Returns whether the span is a page of the reserved keys of files that the caller may read. Transactions do not get this rule:
 * the state machine authorizes them, and it must decide as earlier releases do.
 */
static bool may_list_metadata(const struct api *a, const struct access_request *q, const struct mvcc_span *span)
{
    CLEANUP(buf_fini) struct buf from = {0}, to = {0};
    bool is_permitted = !span->point && !span->open && reserved_listing_subjects(span->from, span->to, &from, &to);

    if (is_permitted) {
        struct mvcc_span files = mvcc_span_of(buf_slice(&from), buf_slice(&to));
        is_permitted = auth_authorize(node_auth(a->node), q->who, AUTH_READ, &files) == ST_OK;
    }
    return is_permitted;
}

/* shows_digests: the response tells of the values, whatever the request says. */
static enum status may_range(struct api *a, struct access_request *q, bool shows_digests)
{
    const Etcdserverpb__RangeRequest *r = etcdserverpb__range_request__unpack(&a->arena.allocator, q->message.len, q->message.data);
    enum status st = ST_OK;

    if (r) {
        struct mvcc_span span = mvcc_span_of(bytes_of(&r->key), bytes_of(&r->range_end));
        q->is_local = r->serializable;
        if (!may_list_metadata(a, q, &span) && (shows_digests || !parent_read_is_permitted(node_auth(a->node), q->who, r)))
            st = api_may_read_keys(a, q, &span);
        if (st == ST_PERMISSION_DENIED && r->limit == 1)
            q->is_probe = denial_is_lookup(a, q->who, &span, true);
    }
    return st;
}

enum status api_may_range(struct api *a, struct access_request *q)
{
    return may_range(a, q, false);
}

enum status api_may_digest(struct api *a, struct access_request *q)
{
    return may_range(a, q, true);
}

/* Returns whether the lease has a name or holds a lock. Those keys sort first. */
static bool has_reserved_key(const struct leases *leases, int64_t id)
{
    struct chunk_table_cursor place = lease_keys(leases, id);
    struct slice key;

    return lease_next_key(leases, id, &place, &key) && family_of(key);
}

/* Requires read permission on the lease's keys if the request asks for them. */
enum status api_may_read_lease(struct api *a, struct access_request *q)
{
    const Etcdserverpb__LeaseTimeToLiveRequest *r =
        etcdserverpb__lease_time_to_live_request__unpack(&a->arena.allocator, q->message.len, q->message.data);
    enum status st = auth_require_current_user(node_auth(a->node), q->who);

    if (st == ST_OK && r && r->keys)
        st = may_use_lease(a, q, AUTH_READ, r->id);
    /* Every user sees the named leases, and a listing asks again without the keys. */
    if (st == ST_PERMISSION_DENIED && r && leases_find(node_leases(a->node), r->id))
        q->is_probe = has_reserved_key(node_leases(a->node), r->id);
    return st;
}

bool api_hides_lease(struct api *a, int64_t id)
{
    const struct leases *leases = node_leases(a->node);
    struct chunk_table_cursor place = lease_keys(leases, id);
    struct slice key;

    if (!lease_next_key(leases, id, &place, &key))
        return false;
    if (!family_of(key) || !staging_is_records(key))
        return false;
    return !lease_next_key(leases, id, &place, &key); /* it is the only key */
}

enum status api_may_list_leases(struct api *a, struct access_request *q)
{
    const struct leases *leases = node_leases(a->node);
    struct chunk_table_cursor place = {0};
    const struct lease *lease;

    RETURN_IF_ERROR(auth_require_current_user(node_auth(a->node), q->who));
    if (auth_authorize_admin(node_auth(a->node), q->who) == ST_OK)
        return ST_OK;
    q->is_probe = true; /* any lease of another user denies it, and clients then list only the named leases */
    while ((lease = leases_next_by_end(leases, &place)))
        if (!api_hides_lease(a, lease->id))
            RETURN_IF_ERROR(may_use_lease(a, q, AUTH_READ, lease->id));
    return ST_OK;
}

/*
 * Lets every user list alarms, and also a certificate name that is not a user: `etcdctl endpoint health` lists them, and /health is
 * public anyway.
 */
enum status api_may_alarm(struct api *a, struct access_request *q)
{
    const Etcdserverpb__AlarmRequest *r = etcdserverpb__alarm_request__unpack(&a->arena.allocator, q->message.len, q->message.data);
    bool is_list = r && r->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__GET;
    enum status st = is_list ? api_may_user(a, q) : api_may_root(a, q);

    return is_list && st == ST_PERMISSION_DENIED ? ST_OK : st;
}

/* ---- locks and elections: their writes are authorized command by command ---- */

struct mvcc_span wait_queue_span(struct slice name, struct buf *keys)
{
    buf_append_slice(keys, name);
    buf_append_byte(keys, '/');
    buf_append_slice(keys, name);
    buf_append_byte(keys, '/' + 1);
    return mvcc_span_of(slice_of(keys->data, name.len + 1), slice_of(keys->data + name.len + 1, name.len + 1));
}

static enum status may_read_queue(struct api *a, struct access_request *q, const ProtobufCBinaryData *name)
{
    CLEANUP(buf_fini) struct buf keys = {0};
    struct mvcc_span span = wait_queue_span(bytes_of(name), &keys);

    return api_may_read_keys(a, q, &span);
}

enum status api_may_lock(struct api *a, struct access_request *q)
{
    const V3lockpb__LockRequest *r = v3lockpb__lock_request__unpack(&a->arena.allocator, q->message.len, q->message.data);

    return r ? may_read_queue(a, q, &r->name) : ST_OK;
}

enum status api_may_campaign(struct api *a, struct access_request *q)
{
    const V3electionpb__CampaignRequest *r = v3electionpb__campaign_request__unpack(&a->arena.allocator, q->message.len, q->message.data);

    return r ? may_read_queue(a, q, &r->name) : ST_OK;
}

enum status api_may_read_leader(struct api *a, struct access_request *q)
{
    const V3electionpb__LeaderRequest *r = v3electionpb__leader_request__unpack(&a->arena.allocator, q->message.len, q->message.data);

    return r ? may_read_queue(a, q, &r->name) : ST_OK;
}

/* ---- users and roles: a user may read its own record and its own roles ---- */

enum status api_may_read_user(struct api *a, struct access_request *q)
{
    const Etcdserverpb__AuthUserGetRequest *r =
        etcdserverpb__auth_user_get_request__unpack(&a->arena.allocator, q->message.len, q->message.data);
    bool is_self = r && q->who->user.len && slice_equal(q->who->user, slice_of_text(r->name));
    enum status st = is_self ? api_may_user(a, q) : api_may_root(a, q);

    return is_self && st == ST_PERMISSION_DENIED ? ST_USER_NOT_FOUND : st; /* as in etcd */
}

enum status api_may_read_role(struct api *a, struct access_request *q)
{
    const Etcdserverpb__AuthRoleGetRequest *r =
        etcdserverpb__auth_role_get_request__unpack(&a->arena.allocator, q->message.len, q->message.data);
    const struct auth_user *user = auth_find_user(node_auth(a->node), q->who->user);
    bool has_role = r && user && auth_user_has_role(user, slice_of_text(r->role));

    return has_role ? api_may_user(a, q) : api_may_root(a, q);
}

/* ---- entry points ---- */

bool api_rechecks_denial(const struct api_method *row, bool is_local)
{
    bool is_long_lived = row->flags & METHOD_STREAMS || row->on_cancel;

    return !row->refuse && !is_local && !is_long_lived;
}

enum status api_identify_caller(struct api *a, struct grpc_call *call, bool is_new)
{
    return api_method_of(call)->may == api_may_anyone ? ST_OK : api_identify(a, call, is_new);
}

/* A probe expects to be denied, and a denial that will be checked again is not final. */
static bool should_log_denial(const struct api_method *row, const struct access_request *q, bool is_new)
{
    if (q->is_probe)
        return false;
    return !is_new || !api_rechecks_denial(row, q->is_local);
}

enum status api_authorize(struct api *a, struct grpc_call *call, struct slice message, bool is_new, bool *ret_is_local)
{
    const struct api_method *row = api_method_of(call);
    struct access_request q = {.who = grpc_call_principal(call), .message = message};
    enum status st;

    *ret_is_local = true;
    if (row->may == api_may_anyone || !auth_is_on(node_auth(a->node)))
        return ST_OK;
    st = row->may(a, &q);
    if (st == ST_PERMISSION_DENIED && should_log_denial(row, &q, is_new))
        denial_log(a, row, &q);
    buf_fini(&q.missing);
    arena_reset(&a->arena);
    *ret_is_local = q.is_local;
    return st;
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
