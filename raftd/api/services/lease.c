/* SPDX-License-Identifier: Apache-2.0 */
/* etcdserverpb.Lease. Grants and revocations go through the log. Renewals and the remaining TTL are requests to the leader. */
#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/mem.h"
#include "proto/wire.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/deferred.h"
#include "raftd/api/services/services.h"
#include "raftd/state/lease/leases.h"
#include "raftd/state/kv/author.h"

#define TTL_SECONDS_MAX 9000000000 /* etcd's limit */

static void propose(struct api *a, struct grpc_call *call, enum command_kind kind, const ProtobufCMessage *request)
{
    CLEANUP(buf_fini) struct buf payload = {0};

    api_pack(request, &payload);
    api_propose(a, call, kind, buf_slice(&payload));
}

void api_lease_grant(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__LeaseGrantRequest *r = etcdserverpb__lease_grant_request__unpack(&a->arena.allocator, message.len, message.data);

    if (!r) {
        api_fail(call, ST_BAD_MESSAGE);
    } else if (r->ttl > TTL_SECONDS_MAX) {
        api_fail(call, ST_LEASE_TTL_TOO_LARGE);
    } else {
        if (r->ttl < node_lease_ttl_min(a->node))
            r->ttl = node_lease_ttl_min(a->node);
        if (!r->id)
            r->id = node_new_lease_id(a->node);
        propose(a, call, COMMAND_LEASE_GRANT, &r->base);
    }
    arena_reset(&a->arena);
}

/* During a CORRUPT alarm the request is proposed anyway, because applying it returns a different error. */
static void revoke_if_exists(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__LeaseRevokeRequest *r = etcdserverpb__lease_revoke_request__unpack(&a->arena.allocator, message.len, message.data);
    bool exists;

    INVARIANT(r != NULL); /* it was decoded before */
    exists = leases_find(node_leases(a->node), r->id) || members_is_corrupt(node_members(a->node));
    arena_reset(&a->arena);
    if (exists)
        api_propose(a, call, COMMAND_LEASE_REVOKE, message);
    else
        api_fail(call, ST_LEASE_NOT_FOUND);
}

/* Revoking an unknown lease needs no log entry. It needs a read index, because this member may not have applied the grant yet. */
void api_lease_revoke(struct api *a, struct grpc_call *call, struct slice message)
{
    const Etcdserverpb__LeaseRevokeRequest *r = etcdserverpb__lease_revoke_request__unpack(&a->arena.allocator, message.len, message.data);
    bool exists = r && leases_find(node_leases(a->node), r->id);

    arena_reset(&a->arena);
    if (!r)
        api_fail(call, ST_BAD_MESSAGE);
    else if (exists)
        api_propose(a, call, COMMAND_LEASE_REVOKE, message);
    else
        api_read(a, call, message, revoke_if_exists);
}

/* ---- TimeToLive ---- */

static void fill_keys(struct api *a, const struct lease *lease, Etcdserverpb__LeaseTimeToLiveResponse *response)
{
    struct chunk_table_cursor place = lease_keys(node_leases(a->node), lease->id);
    struct slice key;

    response->keys = arena_alloc(&a->arena, (lease->key_count + 1) * sizeof *response->keys);
    while (lease_next_key(node_leases(a->node), lease->id, &place, &key)) {
        ProtobufCBinaryData *row = &response->keys[response->n_keys++];
        row->len = key.len;
        row->data = memcpy(arena_alloc(&a->arena, key.len), key.data, key.len);
    }
}

/*
 * The remaining seconds from the leader are appended to the request as an unknown field. The message thus stays valid, which it must
 * be because api_read authorizes it again.
 */
#define LEFT_TAG (15u << 3 | 1u) /* fixed64 */
#define LEFT_BYTES 9u

static void reply_time_to_live(struct api *a, struct grpc_call *call, struct slice both)
{
    struct slice message = slice_of(both.data, both.len - LEFT_BYTES);
    int64_t left_s = (int64_t)get_le64(both.data + message.len + 1);
    Etcdserverpb__LeaseTimeToLiveRequest *r =
        etcdserverpb__lease_time_to_live_request__unpack(&a->arena.allocator, message.len, message.data);
    Etcdserverpb__LeaseTimeToLiveResponse response = ETCDSERVERPB__LEASE_TIME_TO_LIVE_RESPONSE__INIT;
    const struct lease *lease = r && left_s >= 0 ? leases_find(node_leases(a->node), r->id) : NULL;

    if (!r) {
        api_fail(call, ST_BAD_MESSAGE);
        return;
    }
    response.header = api_header(a);
    response.id = r->id;
    response.ttl = lease ? left_s : -1;
    response.grantedttl = lease ? lease->ttl_s : 0;
    if (lease && r->keys)
        fill_keys(a, lease, &response);
    api_reply_message(call, &response.base);
    arena_reset(&a->arena);
}

/* ---- requests to the leader: they skip the queues, so each client is limited to its share ---- */

/* Sends the request, or fails, for example with ST_TOO_MANY_REQUESTS. Always pass *ret_client to release_share afterwards. */
static enum status request_from_leader(struct api *a, struct grpc_call *call, enum lease_question question, int64_t lease,
                                       int64_t deadline_ns, node_done_fn done_fn, void *arg, struct node_request **ret_request,
                                       struct limiter_client **ret_client)
{
    enum status st = ST_TOO_MANY_REQUESTS;

    *ret_client = limiter_add(a->limiter, SHARE_LEASE_REQUESTS, grpc_call_principal(call), loop_now_ns(a->loop));
    if (*ret_client)
        st = node_request_lease(a->node, question, lease, deadline_ns, done_fn, arg, ret_request);
    if (st == ST_TOO_MANY_REQUESTS)
        api_count_rejection(a, call, "unanswered lease requests");
    return st;
}

static void release_share(struct api *a, struct limiter_client *client)
{
    if (client)
        limiter_remove(a->limiter, SHARE_LEASE_REQUESTS, client, loop_now_ns(a->loop));
}

/* A TimeToLive call that waits for the leader. */
struct ttl_call {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct node_request *request;
    struct limiter_client *client;
    struct buf message;
};

static void ttl_call_free(struct ttl_call *l)
{
    release_share(l->api, l->client);
    buf_fini(&l->message);
    free(l);
}

static void ttl_call_cancel(struct api *a, struct api_pending *p)
{
    struct ttl_call *l = (struct ttl_call *)p;

    node_cancel(a->node, l->request);
    ttl_call_free(l);
}

static void on_ttl(void *arg, enum status st, struct slice answer)
{
    struct ttl_call *l = arg;

    grpc_call_set_data(l->call, NULL);
    buf_append_byte(&l->message, LEFT_TAG);
    buf_append_slice(&l->message, answer);
    if (st == ST_OK)
        api_read(l->api, l->call, buf_slice(&l->message), reply_time_to_live);
    else
        api_fail(l->call, st);
    ttl_call_free(l);
}

void api_lease_time_to_live(struct api *a, struct grpc_call *call, struct slice message)
{
    Etcdserverpb__LeaseTimeToLiveRequest *r =
        etcdserverpb__lease_time_to_live_request__unpack(&a->arena.allocator, message.len, message.data);
    struct ttl_call *l = mem_zero(sizeof *l);
    enum status st = ST_BAD_MESSAGE;

    *l = (struct ttl_call){.pending = {ttl_call_cancel}, .api = a, .call = call};
    buf_append_slice(&l->message, message);
    if (r)
        st = request_from_leader(a, call, LEASE_TIME_TO_LIVE, r->id, grpc_call_deadline_ns(call), on_ttl, l, &l->request, &l->client);
    arena_reset(&a->arena);
    if (st == ST_OK) {
        grpc_call_set_data(call, l);
    } else {
        ttl_call_free(l);
        api_fail(call, st);
    }
}

/* ---- Leases: listed in batches, because there may be a million ---- */

enum { ANSWER_LEASES = 2, STATUS_ID = 1 };
#define LIST_BATCH 10000u
#define LIST_ROW_BYTES 14u /* upper bound for one lease in the response */

struct listing {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct chunk_table order; /* a copy, taken when the request arrived */
    struct chunk_table_cursor place;
    uint64_t user; /* list only the leases of the user with this ID; 0: all */
    struct buf answer;
    size_t bytes_max;
    struct task task;
};

static void listing_free(struct listing *l)
{
    task_cancel(&l->task);
    l->api->budget.building_bytes -= l->bytes_max;
    chunk_table_fini(&l->order);
    buf_fini(&l->answer);
    free(l);
}

static void listing_cancel(struct api *a, struct api_pending *p)
{
    (void)a;
    listing_free((struct listing *)p);
}

static bool is_listed(const struct listing *l, int64_t id)
{
    const struct lease *lease = l->user ? leases_find(node_leases(l->api->node), id) : NULL;

    if (l->user)
        return lease && lease->user == l->user;
    return !api_hides_lease(l->api, id);
}

static void list_batch(void *arg)
{
    struct listing *l = arg;
    int64_t id;

    for (unsigned i = 0; i < LIST_BATCH; i++) {
        if (!leases_next_id(&l->order, &l->place, &id)) {
            grpc_call_set_data(l->call, NULL);
            api_reply(l->call, buf_slice(&l->answer));
            listing_free(l);
            return;
        }
        if (!is_listed(l, id))
            continue;
        wire_message(&l->answer, ANSWER_LEASES, wire_uint_len(STATUS_ID, (uint64_t)id));
        wire_int(&l->answer, STATUS_ID, id);
    }
    task_queue(&l->task);
}

/* Lists the leases in this member's state, in order of expiry. */
void api_lease_leases(struct api *a, struct grpc_call *call, struct slice message)
{
    const struct leases *leases = node_leases(a->node);
    Etcdserverpb__LeaseLeasesResponse response = ETCDSERVERPB__LEASE_LEASES_RESPONSE__INIT;
    const Etcdserverpb__LeaseLeasesRequest *r = etcdserverpb__lease_leases_request__unpack(&a->arena.allocator, message.len, message.data);
    uint64_t user = r ? author_id_of_name(bytes_of(&r->user)) : 0;
    bool is_valid = r != NULL;
    struct listing *l;

    arena_reset(&a->arena);
    if (!is_valid)
        api_fail(call, ST_BAD_MESSAGE);
    if (!is_valid || api_defer_large_response(a, call, message, api_lease_leases, leases_count(leases) * LIST_ROW_BYTES))
        return;
    l = mem_zero(sizeof *l);
    *l = (struct listing){.pending = {listing_cancel}, .api = a, .call = call, .order = leases_copy_order(leases), .user = user};
    l->bytes_max = leases_count(leases) * LIST_ROW_BYTES;
    a->budget.building_bytes += l->bytes_max;
    task_init(&l->task, node_scheduler(a->node), TASK_RESPONSE, list_batch, l);
    response.header = api_header(a);
    response.is_filtered = user != 0;
    api_pack(&response.base, &l->answer);
    grpc_call_set_data(call, l);
    list_batch(l);
}

/* ---- KeepAlive ---- */

enum { KEEP_ALIVE_ID = 1 };

struct renewal {
    TAILQ_ENTRY(renewal) link;
    struct keep_alive_stream *stream;
    struct node_request *request;
    struct limiter_client *client;
    int64_t lease;
};

struct keep_alive_stream { /* the call's data */
    struct api *api;
    struct grpc_call *call;
    bool is_half_closed; /* the client has half-closed the stream */
    TAILQ_HEAD(, renewal) pending;
};

static void renewal_free(struct renewal *r)
{
    release_share(r->stream->api, r->client);
    free(r);
}

static void end_stream(struct keep_alive_stream *s, enum status st)
{
    struct grpc_call *call = s->call;
    struct renewal *r;

    while ((r = TAILQ_FIRST(&s->pending))) {
        TAILQ_REMOVE(&s->pending, r, link);
        node_cancel(s->api->node, r->request);
        renewal_free(r);
    }
    grpc_call_set_data(call, NULL);
    free(s);
    grpc_call_finish(call, st, NULL);
}

static void send_renewed(struct keep_alive_stream *s, int64_t lease, int64_t ttl_s)
{
    Etcdserverpb__LeaseKeepAliveResponse response = ETCDSERVERPB__LEASE_KEEP_ALIVE_RESPONSE__INIT;

    response.header = api_header(s->api);
    response.id = lease;
    response.ttl = ttl_s;
    api_send_message(s->call, &response.base);
}

static void on_renewed(void *arg, enum status st, struct slice answer)
{
    struct renewal *r = arg;
    struct keep_alive_stream *s = r->stream;

    TAILQ_REMOVE(&s->pending, r, link);
    s->api->counters.leases_renewed += st == ST_OK && get_le64(answer.data);
    if (st == ST_OK)
        send_renewed(s, r->lease, (int64_t)get_le64(answer.data));
    renewal_free(r);
    if (st != ST_OK || (s->is_half_closed && TAILQ_EMPTY(&s->pending)))
        end_stream(s, st);
}

static void start_renewal(struct api *a, struct grpc_call *call, struct slice message, enum lease_question question, node_done_fn done_fn)
{
    struct keep_alive_stream *s = grpc_call_data(call);
    const Etcdserverpb__LeaseKeepAliveRequest *request;
    struct renewal *r = mem_zero(sizeof *r);
    enum status st;

    if (!s) {
        s = mem_zero(sizeof *s);
        s->api = a;
        s->call = call;
        TAILQ_INIT(&s->pending);
        grpc_call_set_data(call, s);
    }
    r->stream = s;
    request = etcdserverpb__lease_keep_alive_request__unpack(&a->arena.allocator, message.len, message.data);
    st = request ? ST_OK : ST_BAD_MESSAGE;
    r->lease = request ? request->id : 0;
    arena_reset(&a->arena);
    if (st == ST_OK)
        st = request_from_leader(a, call, question, r->lease, INT64_MAX, done_fn, r, &r->request, &r->client);
    if (st == ST_OK) {
        TAILQ_INSERT_TAIL(&s->pending, r, link);
    } else {
        renewal_free(r);
        end_stream(s, st);
    }
}

void api_lease_keep_alive(struct api *a, struct grpc_call *call, struct slice message)
{
    start_renewal(a, call, message, LEASE_RENEW, on_renewed);
}

static void on_caught_up(void *arg, enum status st, struct slice answer)
{
    struct renewal *r = arg;
    struct keep_alive_stream *s = r->stream;
    CLEANUP(buf_fini) struct buf message = {0};
    bool is_local;

    (void)answer;
    wire_int(&message, KEEP_ALIVE_ID, r->lease);
    TAILQ_REMOVE(&s->pending, r, link);
    renewal_free(r);
    if (st == ST_OK)
        st = api_identify_caller(s->api, s->call, false);
    if (st == ST_OK)
        st = api_authorize(s->api, s->call, buf_slice(&message), false, &is_local);
    if (st == ST_OK)
        api_lease_keep_alive(s->api, s->call, buf_slice(&message));
    else
        end_stream(s, st);
}

/*
 * An offered write may have deleted the key that denies this keep-alive. A request for the remaining TTL waits for that write, renews
 * nothing, and counts against the client's share.
 */
void api_lease_refuse_keep_alive(struct api *a, struct grpc_call *call, struct slice message, enum status st)
{
    if (st == ST_PERMISSION_DENIED && node_lags_behind_offer(a->node))
        start_renewal(a, call, message, LEASE_TIME_TO_LIVE, on_caught_up);
    else if (grpc_call_data(call))
        end_stream(grpc_call_data(call), st);
    else
        api_fail(call, st);
}

void api_lease_end_stream(struct grpc_call *call, enum status st)
{
    end_stream(grpc_call_data(call), st);
}

void api_lease_on_half_close(struct grpc_call *call, void *service_arg)
{
    struct keep_alive_stream *s = grpc_call_data(call);

    (void)service_arg;
    if (!s)
        grpc_call_finish(call, ST_OK, NULL);
    else if (TAILQ_EMPTY(&s->pending))
        end_stream(s, ST_OK);
    else
        s->is_half_closed = true;
}

void api_lease_on_cancel(struct grpc_call *call, void *service_arg)
{
    (void)service_arg;
    if (grpc_call_data(call))
        end_stream(grpc_call_data(call), ST_CANCELED);
    else
        grpc_call_finish(call, ST_CANCELED, NULL);
}
