/* SPDX-License-Identifier: Apache-2.0 */
/* The table of methods, and what all of them go through. */
#include "raftd/api/api.h"

#include <stdlib.h>

#include "common/limits.h"
#include "common/mem.h"
#include "proto/auth.pb-c.h"
#include "proto/election.pb-c.h"
#include "proto/nesting.h"
#include "proto/tree.pb-c.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/access/identity.h"
#include "raftd/api/access/passwords.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/deferred.h"
#include "raftd/api/dispatch/long_range.h"
#include "raftd/api/locks/wait_queue.h"
#include "raftd/api/services/etcd_spool.h"
#include "raftd/api/services/services.h"
#include "raftd/api/watch/watch.h"

/* ---- the table ---- */

static const struct api_method rows[] = {
    {.path = "/etcdserverpb.KV/Range", .may = api_may_range, .handle = api_kv_range, .flags = METHOD_ON_LEARNERS | METHOD_READS | METHOD_NAMES_KEY},
    {.path = "/etcdserverpb.KV/RangeStream",
     .may = api_may_range,
     .handle = api_kv_range_stream,
     .flags = METHOD_SERVER_STREAMS | METHOD_READS,
     .on_writable = api_range_stream_on_writable},
    {.path = "/etcdserverpb.KV/Put", .may = api_may_put, .handle = api_kv_put, .flags = METHOD_NAMES_KEY},
    {.path = "/etcdserverpb.KV/Txn", .may = api_may_txn, .handle = api_kv_txn, .flags = METHOD_READS,
     .nested_request = &etcdserverpb__txn_request__descriptor},
    {.path = "/etcdserverpb.KV/DeleteRange", .may = api_may_delete, .handle = api_kv_delete},
    {.path = "/etcdserverpb.KV/Compact", .may = api_may_root, .handle = api_compact, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Watch/Watch",
     .may = api_may_watch,
     .refuse = api_watch_refuse,
     .handle = api_watch_message,
     .flags = METHOD_STREAMS | METHOD_READS,
     .end = api_watch_end,
     .on_cancel = api_watch_on_cancel,
     .on_writable = api_watch_on_writable,
     .on_half_close = api_watch_on_half_close,
     .nested_request = &etcdserverpb__watch_request__descriptor},
    {.path = "/etcdserverpb.Cluster/MemberList", .may = api_may_user, .handle = api_member_list,
     .flags = METHOD_PRIORITY | METHOD_RESTRICTED},
    {.path = "/etcdserverpb.Cluster/MemberAdd", .may = api_may_root, .handle = api_member_add, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Cluster/MemberRemove", .may = api_may_root, .handle = api_member_remove, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Cluster/MemberUpdate", .may = api_may_root, .handle = api_member_update, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Cluster/MemberPromote", .may = api_may_root, .handle = api_member_promote, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Maintenance/Status", .may = api_may_user, .handle = api_status, .flags = METHOD_WITHOUT_STATE | METHOD_ON_LEARNERS | METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Maintenance/Alarm", .may = api_may_alarm, .handle = api_alarm, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Maintenance/Hash", .may = api_may_root, .handle = api_hash},
    {.path = "/etcdserverpb.Maintenance/HashKV", .may = api_may_root, .handle = api_hash_kv},
    {.path = "/etcdserverpb.Maintenance/Snapshot",
     .may = api_may_root,
     .handle = api_snapshot,
     .flags = METHOD_SERVER_STREAMS | METHOD_READS | METHOD_ON_LEARNERS | METHOD_UNLIMITED,
     .on_writable = api_snapshot_on_writable},
    {.path = "/etcdserverpb.Maintenance/Defragment", .may = api_may_root, .handle = api_defragment, .flags = METHOD_PRIORITY | METHOD_UNLIMITED | METHOD_ON_LEARNERS},
    {.path = "/etcdserverpb.Maintenance/MoveLeader", .may = api_may_root, .handle = api_move_leader, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Maintenance/Downgrade", .may = api_may_root, .handle = api_downgrade, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Lease/LeaseGrant", .may = api_may_grant_lease, .handle = api_lease_grant},
    {.path = "/etcdserverpb.Lease/LeaseRevoke", .may = api_may_revoke_lease, .handle = api_lease_revoke, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Lease/LeaseKeepAlive",
     .may = api_may_renew_lease,
     .refuse = api_lease_refuse_keep_alive,
     .handle = api_lease_keep_alive,
     .flags = METHOD_STREAMS | METHOD_PRIORITY | METHOD_UNLIMITED,
     .end = api_lease_end_stream,
     .on_cancel = api_lease_on_cancel,
     .on_half_close = api_lease_on_half_close},
    {.path = "/etcdserverpb.Lease/LeaseTimeToLive", .may = api_may_read_lease, .handle = api_lease_time_to_live, .flags = METHOD_READS},
    {.path = "/etcdserverpb.Lease/LeaseLeases", .may = api_may_list_leases, .handle = api_lease_leases, .flags = METHOD_READS},
    {.path = "/raftfs.Page/Viewer", .may = api_may_user, .handle = api_page_viewer, .flags = METHOD_ON_LEARNERS},
    {.path = "/raftfs.Page/Load", .may = api_may_user, .handle = api_page_load, .flags = METHOD_ON_LEARNERS},
    {.path = "/etcdserverpb.Auth/AuthEnable", .may = api_may_root,
     .handle = api_auth_change, .command = COMMAND_AUTH_ENABLE, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/AuthDisable", .may = api_may_root,
     .handle = api_auth_change, .command = COMMAND_AUTH_DISABLE, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/AuthStatus", .may = api_may_anyone, .handle = api_auth_status, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Auth/UserAdd", .may = api_may_root, .handle = api_user_add, .flags = METHOD_PRIORITY | METHOD_SECRET,
     .nested_request = &etcdserverpb__auth_user_add_request__descriptor},
    {.path = "/etcdserverpb.Auth/UserGet", .may = api_may_read_user, .handle = api_user_get, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Auth/UserList", .may = api_may_root, .handle = api_user_list, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/UserDelete", .may = api_may_root,
     .handle = api_auth_change, .command = COMMAND_USER_DELETE, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/UserChangePassword", .may = api_may_root, .handle = api_user_change_password, .flags = METHOD_PRIORITY | METHOD_SECRET},
    {.path = "/etcdserverpb.Auth/UserGrantRole", .may = api_may_root,
     .handle = api_auth_change, .command = COMMAND_USER_GRANT_ROLE, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/UserRevokeRole", .may = api_may_root,
     .handle = api_auth_change, .command = COMMAND_USER_REVOKE_ROLE, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/RoleAdd", .may = api_may_root, .handle = api_role_add, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/RoleGet", .may = api_may_read_role, .handle = api_role_get, .flags = METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/etcdserverpb.Auth/RoleList", .may = api_may_root, .handle = api_role_list, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/RoleDelete", .may = api_may_root,
     .handle = api_auth_change, .command = COMMAND_ROLE_DELETE, .flags = METHOD_PRIORITY},
    {.path = "/etcdserverpb.Auth/RoleGrantPermission", .may = api_may_root,
     .handle = api_auth_change, .command = COMMAND_ROLE_GRANT_PERMISSION, .flags = METHOD_PRIORITY,
     .nested_request = &etcdserverpb__auth_role_grant_permission_request__descriptor},
    {.path = "/etcdserverpb.Auth/RoleRevokePermission", .may = api_may_root,
     .handle = api_auth_change, .command = COMMAND_ROLE_REVOKE_PERMISSION, .flags = METHOD_PRIORITY},
    {.path = "/v3lockpb.Lock/Lock", .may = api_may_lock, .handle = api_lock, .flags = METHOD_USES_NODE},
    {.path = "/v3lockpb.Lock/Unlock", .may = api_may_user, .handle = api_unlock, .flags = METHOD_USES_NODE},
    {.path = "/v3electionpb.Election/Campaign", .may = api_may_campaign, .handle = api_campaign, .flags = METHOD_USES_NODE},
    {.path = "/v3electionpb.Election/Proclaim", .may = api_may_user, .handle = api_proclaim, .flags = METHOD_USES_NODE,
     .nested_request = &v3electionpb__proclaim_request__descriptor},
    {.path = "/v3electionpb.Election/Resign", .may = api_may_user, .handle = api_resign, .flags = METHOD_USES_NODE,
     .nested_request = &v3electionpb__resign_request__descriptor},
    {.path = "/v3electionpb.Election/Leader", .may = api_may_read_leader, .handle = api_leader, .flags = METHOD_READS},
    {.path = "/v3electionpb.Election/Observe",
     .may = api_may_read_leader,
     .handle = api_observe,
     .flags = METHOD_SERVER_STREAMS | METHOD_ENDLESS | METHOD_READS,
     .on_cancel = api_observe_on_cancel,
     .on_writable = api_observe_on_writable},
    {.path = "/etcdserverpb.Auth/Authenticate", .may = api_may_anyone, .handle = api_authenticate, .flags = METHOD_PRIORITY | METHOD_UNLIMITED}, /* has turns of its own */
    {.path = "/raftfs.Tree/Move", .may = api_may_move, .handle = api_tree_move, .flags = METHOD_READS,
     .nested_request = &raftfs__move_request__descriptor},
    {.path = "/raftfs.Tree/Commit", .may = api_may_commit, .handle = api_tree_commit,
     .nested_request = &raftfs__commit_request__descriptor},
    {.path = "/raftfs.Tree/Digests", .may = api_may_digest, .handle = api_tree_digests, .flags = METHOD_READS | METHOD_NAMES_KEY},
    {.path = "/grpc.health.v1.Health/Check", .may = api_may_anyone, .handle = api_health_check, .flags = METHOD_WITHOUT_STATE | METHOD_PRIORITY | METHOD_UNLIMITED},
    {.path = "/grpc.health.v1.Health/Watch",
     .may = api_may_anyone,
     .handle = api_health_watch,
     .flags = METHOD_WITHOUT_STATE | METHOD_STREAMS | METHOD_PRIORITY | METHOD_UNLIMITED,
     .on_cancel = api_health_on_cancel},
    {.path = "/raftfs.Cluster/Report", .may = api_may_report, .handle = api_report, .flags = METHOD_ON_LEARNERS | METHOD_PRIORITY | METHOD_SECRET},
    {.path = "/raftfs.Certificates/Request", .may = api_may_anyone,
     .handle = api_relay_request, .flags = METHOD_ON_LEARNERS | METHOD_PRIORITY | METHOD_RESTRICTED},
    {.path = "/raftfs.Certificates/Watch", .may = api_may_user,
     .handle = api_watch_marks, .flags = METHOD_SERVER_STREAMS | METHOD_ENDLESS | METHOD_RESTRICTED},
    {.path = "/raftfs.Certificates/Next", .may = api_may_root,
     .handle = api_relay_next, .flags = METHOD_ON_LEARNERS | METHOD_PRIORITY | METHOD_UNLIMITED},
};
#define ROW_COUNT (sizeof rows / sizeof *rows)

/* What the client's metadata asks for: etcd's interceptor. */
static enum status admit(struct api *a, const struct api_method *row, struct grpc_call *call)
{
    enum status st;

    if (!(row->flags & METHOD_ON_LEARNERS) && node_is_plain_learner(a->node))
        return ST_NOT_FOR_LEARNER;
    if (api_refuses_read(a, call)) /* a watch may go on elsewhere */
        return row->flags & METHOD_STREAMS ? ST_DAMAGED_HERE : ST_CORRUPT_CLUSTER;
    if (!slice_is_utf8(grpc_call_metadata(call, "client-api-version")))
        return ST_BAD_CLIENT_VERSION;
    st = require_leader_admit(a, call);
    return st == ST_OK && !grpc_call_is_paused(call) ? catch_up_gate_admit(a, call) : st;
}

/* Says what its client may not. True: it was said, or is looked at again behind a read point, for this member may not know yet what he may. */
static bool refuse(struct api *a, struct grpc_call *call, const struct api_method *row, struct slice message, enum status st, bool is_local)
{
    if (row->refuse)
        row->refuse(a, call, message, st);
    else if (api_rechecks_denial(row, is_local))
        api_read(a, call, message, row->handle);
    else
        return false;
    if (row->flags & METHOD_SECRET)
        grpc_call_wipe(call, message);
    return true;
}

static void fail_request(struct grpc_call *call, enum status st)
{
    if (grpc_call_data(call))
        api_method_of(call)->end(call, st);
    else
        api_fail(call, st);
}

/* Decoding takes up to 100 times the size of a request. A request without inner messages is counted as one with only unknown fields. */
static bool has_too_many_parts(const struct api *a, const struct api_method *row, struct slice message)
{
    size_t max = node_memory_plan(a->node)->decoded_parts;
    const ProtobufCMessageDescriptor *type = row->nested_request ? row->nested_request : &etcdserverpb__status_request__descriptor;

    return message.len / 2 > max && proto_count_parts(type, message) > max;
}

/* `st` is the result of identifying the caller. */
static void authorize_and_handle(struct api *a, struct grpc_call *call, struct slice message, enum status st)
{
    const struct api_method *row = api_method_of(call);
    bool is_local = true;

    if (st == ST_OK)
        st = api_authorize(a, call, message, true, &is_local);
    if (st == ST_OK)
        row->handle(a, call, message);
    else if (!refuse(a, call, row, message, st, is_local))
        fail_request(call, st);
}

static void on_admitted(struct api *a, struct grpc_call *call, struct slice message)
{
    authorize_and_handle(a, call, message, ST_OK);
}

/*
 * Every request passes here, and so does each message of a stream. The caller is identified first, so that the rate limit and the
 * queues charge its user and not its address, even for a request that is then denied.
 */
static void pass_door(struct grpc_call *call, struct slice message, struct api *a)
{
    const struct api_method *row = api_method_of(call);
    enum status st = has_too_many_parts(a, row, message) ? ST_TOO_MANY_OPS : admit(a, row, call);

    progress_reports_note_request(a);
    if (grpc_call_is_paused(call))
        return;
    if (st != ST_OK) {
        fail_request(call, st);
        return;
    }
    st = api_identify_caller(a, call, true);
    if (grpc_call_is_put_off(call))
        return;
    if (api_limit_request(a, call, message)) {
        if (st != ST_OK || !api_defer_admission(a, call, message, on_admitted))
            authorize_and_handle(a, call, message, st);
    } else if (!(row->flags & METHOD_STREAMS) || !grpc_call_throttle(call)) {
        a->rate_limited_count++;
        api_reject(a, call, "requests or bytes per second");
    }
}

static void on_message(struct grpc_call *call, struct slice message, void *service_arg)
{
    struct api *a = service_arg;

    pass_door(call, message, a);
    decoded_fini(&a->write);
}

void api_expect(void *service_arg, const struct grpc_next *list, unsigned count)
{
    struct api *a = service_arg;
    struct slice keys[GRPC_NEXT_MAX];
    unsigned found = 0, flags = 0;

    if (prefetcher_is_active(&a->prefetcher))
        return; /* what is on the disk alone is fetched first, and not waited for here */
    for (unsigned i = 0; i < count; i++) {
        const struct api_method *row = api_method_from_grpc(list[i].method);
        found += row->flags & METHOD_NAMES_KEY && kv_first_key(list[i].message, &keys[found]);
        flags |= row->flags;
    }
    mvcc_expect(node_store(a->node), keys, found, flags & METHOD_READS); /* a put needs no old value */
}

const struct grpc_method *api_methods(unsigned *ret_count)
{
    struct grpc_method *methods = api_install_methods(rows);

    _Static_assert(ROW_COUNT <= API_METHODS_MAX, "raise API_METHODS_MAX");
    for (size_t i = 0; i < ROW_COUNT; i++) {
        INVARIANT(rows[i].may != NULL); /* what is not said is no right */
        methods[i] = (struct grpc_method){
            .path = rows[i].path,
            .client_streams = rows[i].flags & METHOD_STREAMS,
            .server_streams = rows[i].flags & METHOD_SERVER_STREAMS,
            .allows_restricted = rows[i].flags & METHOD_RESTRICTED,
            .on_message = on_message,
            .on_half_close = rows[i].on_half_close,
            .on_cancel = rows[i].on_cancel ? rows[i].on_cancel : api_on_pending_canceled,
            .on_writable = rows[i].on_writable || rows[i].flags & (METHOD_STREAMS | METHOD_SERVER_STREAMS) ? rows[i].on_writable : api_on_deferred_writable,
        };
    }
    *ret_count = ROW_COUNT;
    return methods;
}

/* ---- life ---- */

/* Prefetches what new log entries will read. It has its own threads, so that applying never waits for the reads of clients. */
struct log_prefetcher {
    struct prefetcher prefetcher;
    struct held_log {
        struct api *api;
    } holds[NODE_HOLDS_MAX]; /* indexed by the result of node_pause_applying */
};

struct api *api_new(struct loop *l, struct node *n)
{
    struct api *a = mem_zero(sizeof *a);
    size_t waiting_bytes = node_memory_plan(n)->clients_bytes / 5;

    a->loop = l;
    a->node = n;
    arena_init(&a->arena);
    api_counters_init(&a->counters);
    prefetcher_init(&a->prefetcher, l, n);
    a->log_prefetcher = mem_zero(sizeof *a->log_prefetcher);
    prefetcher_init(&a->log_prefetcher->prefetcher, l, n);
    a->limiter = limiter_new(waiting_bytes < WAITING_BYTES_MAX ? waiting_bytes : WAITING_BYTES_MAX, CLIENTS_IDLE_MAX);
    limiter_set_share(a->limiter, SHARE_WATCHES, WATCHES_MAX);
    limiter_set_share(a->limiter, SHARE_LEASE_REQUESTS, LEASE_QUESTIONS_MAX);
    limiter_set_share(a->limiter, SHARE_PRIORITY, FIRST_REQUESTS_MAX);
    limiter_set_share(a->limiter, SHARE_LOGINS, WORKERS_JOBS_MAX);
    limiter_set_share(a->limiter, SHARE_LONG_TXNS, LONG_TXNS_MAX);
    passwords_init(a);
    a->identity = identity_new(a);
    deferred_calls_init(a);
    long_ranges_init(a);
    api_hash_init(a);
    api_relay_init(a);
    api_watch_init(a);
    wait_queues_init(a);
    require_leader_init(a);
    catch_up_gate_init(a);
    progress_reports_init(a);
    return a;
}

void api_set_server(struct api *a, struct grpc_server *server)
{
    a->server = server;
}

static void let_log_go(void *arg)
{
    struct held_log *l = arg;

    node_resume_applying(l->api->node, (unsigned)(l - l->api->log_prefetcher->holds));
}

void api_on_logged(struct api *a, struct raft_entry *const *entries, size_t count)
{
    static const struct principal nobody;
    struct prefetcher *f = &a->log_prefetcher->prefetcher;
    struct mvcc_prefetch *missing = prefetcher_plan_entries(f, entries, count);
    unsigned hold = missing ? node_pause_applying(a->node, entries[0]->index) : NODE_HOLDS_MAX;

    if (hold == NODE_HOLDS_MAX) {
        mvcc_prefetch_free(missing);
        return;
    }
    a->log_prefetcher->holds[hold].api = a;
    (void)prefetcher_start(f, &nobody, missing, let_log_go, &a->log_prefetcher->holds[hold]);
}

void api_on_applied(struct api *a)
{
    grpc_server_limit_memory(a->server); /* the index may have grown */
    api_watch_on_applied(a);
    wait_queues_on_applied(a);
}

void api_on_members(struct api *a)
{
    catch_up_gate_update(a);
    api_watch_on_members(a);
}

void api_on_restored(struct api *a, struct mvcc *store)
{
    api_range_on_restored(a, store);
    api_watch_on_restored(a, store);
    wait_queues_on_restored(a, store);
}

void api_free(struct api *a)
{
    if (!a)
        return;
    long_ranges_fini(a);
    deferred_calls_fini(a);
    limiter_free(a->limiter);
    identity_free(a->identity);
    passwords_fini(a);
    prefetcher_fini(&a->prefetcher);
    prefetcher_fini(&a->log_prefetcher->prefetcher);
    free(a->log_prefetcher);
    etcd_spools_fini(a);
    api_hash_fini(a);
    api_relay_fini(a);
    progress_reports_fini(a);
    catch_up_gate_fini(a);
    require_leader_fini(a);
    wait_queues_fini(a);
    api_watch_fini(a);
    arena_fini(&a->arena);
    buf_fini(&a->answer);
    free(a);
}
