/* SPDX-License-Identifier: Apache-2.0 */
/* v3electionpb.Election. The first waiter in the wait queue is the leader, and observers receive the value of its key. */
#include <stdlib.h>

#include "common/mem.h"
#include "proto/election.pb-c.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/access/identity.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/deferred.h"
#include "raftd/api/locks/wait_queue.h"

#define NO_LEADER_FIELD "\"leader\" field must be provided"
#define NOT_LEADER "election: not leader"

/* ---- campaigning ---- */

static void reply_elected(struct waiter *l)
{
    V3electionpb__CampaignResponse response = V3ELECTIONPB__CAMPAIGN_RESPONSE__INIT;
    V3electionpb__LeaderKey leader = V3ELECTIONPB__LEADER_KEY__INIT;

    leader.name = proto_bytes_of_buf(&l->name);
    leader.key = proto_bytes_of_buf(&l->key);
    leader.rev = l->create_rev;
    leader.lease = l->lease;
    response.header = api_header(l->api);
    response.leader = &leader;
    waiter_reply(l, &response.base);
}

static void put_value(struct waiter *l, mvcc_rev create_rev, void (*then_fn)(struct waiter *l, enum status st, struct slice result))
{
    Etcdserverpb__PutRequest request = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;

    request.key = proto_bytes_of_buf(&l->key);
    request.value = proto_bytes_of_buf(&l->value);
    request.lease = l->lease;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &request;
    waiter_propose_if(l, create_rev, &op, then_fn);
}

static bool has_succeeded(struct waiter *l, struct slice result)
{
    struct arena *arena = &l->api->arena;
    const Etcdserverpb__TxnResponse *r = etcdserverpb__txn_response__unpack(&arena->allocator, result.len, result.data);
    bool succeeded = r && r->succeeded;

    arena_reset(arena);
    return succeeded;
}

/* The key may have been deleted since it became the first. */
static void on_value_put(struct waiter *l, enum status st, struct slice result)
{
    if (st != ST_OK)
        waiter_fail(l, st, NULL);
    else if (!has_succeeded(l, result))
        waiter_fail(l, ST_UNKNOWN_ERROR, NOT_LEADER);
    else
        reply_elected(l);
}

/* A candidate that was already queued may campaign again with a new value. */
static void on_elected(struct waiter *l)
{
    struct mvcc_kv kv;

    if (mvcc_get(node_store(l->api->node), buf_slice(&l->key), 0, true, &kv) == ST_OK && !slice_equal(kv.value, buf_slice(&l->value)))
        put_value(l, l->create_rev, on_value_put);
    else
        reply_elected(l);
}

void api_campaign(struct api *a, struct grpc_call *call, struct slice message)
{
    V3electionpb__CampaignRequest *r = v3electionpb__campaign_request__unpack(&a->arena.allocator, message.len, message.data);
    struct waiter *l;

    if (!r) {
        api_fail(call, ST_BAD_MESSAGE);
        return;
    }
    l = waiter_new(a, call);
    buf_append(&l->name, r->name.data, r->name.len);
    buf_append(&l->value, r->value.data, r->value.len);
    l->lease = r->lease;
    arena_reset(&a->arena);
    waiter_join(l, on_elected, "election: session is expired");
}

/* ---- Proclaim and Resign ---- */

static void on_proclaimed(struct waiter *l, enum status st, struct slice result)
{
    if (st == ST_OK && !has_succeeded(l, result))
        waiter_fail(l, ST_UNKNOWN_ERROR, NOT_LEADER);
    else
        waiter_finish(l, st, result);
}

/* Creates the waiter for a request's leader key. If `leader` is NULL (missing or malformed), fails the call and returns NULL. */
static struct waiter *waiter_of_leader(struct api *a, struct grpc_call *call, bool is_decoded, const V3electionpb__LeaderKey *leader)
{
    struct waiter *l;

    if (!leader) {
        grpc_call_finish(call, is_decoded ? ST_UNKNOWN_ERROR : ST_BAD_MESSAGE, is_decoded ? NO_LEADER_FIELD : NULL);
        arena_reset(&a->arena);
        return NULL;
    }
    l = waiter_new(a, call);
    buf_append(&l->key, leader->key.data, leader->key.len);
    l->lease = leader->lease;
    return l;
}

void api_proclaim(struct api *a, struct grpc_call *call, struct slice message)
{
    V3electionpb__ProclaimRequest *r = v3electionpb__proclaim_request__unpack(&a->arena.allocator, message.len, message.data);
    struct waiter *l = waiter_of_leader(a, call, r != NULL, r ? r->leader : NULL);
    int64_t rev;

    if (!l)
        return;
    buf_append(&l->value, r->value.data, r->value.len);
    rev = r->leader->rev;
    arena_reset(&a->arena);
    put_value(l, rev, on_proclaimed);
}

/* Succeeds even if the caller is no longer the leader. */
void api_resign(struct api *a, struct grpc_call *call, struct slice message)
{
    V3electionpb__ResignRequest *r = v3electionpb__resign_request__unpack(&a->arena.allocator, message.len, message.data);
    Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    Etcdserverpb__RequestOp op = ETCDSERVERPB__REQUEST_OP__INIT;
    struct waiter *l = waiter_of_leader(a, call, r != NULL, r ? r->leader : NULL);
    int64_t rev;

    if (!l)
        return;
    rev = r->leader->rev;
    arena_reset(&a->arena);
    request.key = proto_bytes_of_buf(&l->key);
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    op.request_delete_range = &request;
    waiter_propose_if(l, rev, &op, waiter_finish);
}

/* ---- Leader and Observe ---- */

static void reply_leader(struct api *a, struct grpc_call *call, struct slice message)
{
    V3electionpb__LeaderRequest *r = v3electionpb__leader_request__unpack(&a->arena.allocator, message.len, message.data);
    V3electionpb__LeaderResponse response = V3ELECTIONPB__LEADER_RESPONSE__INIT;

    response.header = api_header(a);
    response.kv = r ? wait_queue_first(a, slice_of(r->name.data, r->name.len)) : NULL;
    if (response.kv)
        api_reply_message(call, &response.base);
    else
        grpc_call_finish(call, r ? ST_UNKNOWN_ERROR : ST_BAD_MESSAGE, r ? "election: no leader" : NULL);
    arena_reset(&a->arena);
}

void api_leader(struct api *a, struct grpc_call *call, struct slice message)
{
    api_read(a, call, message, reply_leader);
}

/* An Observe stream reports each leader and each value that it proclaims. A slow client receives only the latest. */
struct observer { /* the call's data */
    struct key_watch watch;
    struct grpc_call *call;
    struct buf name;
    uint64_t password; /* api_password_version */
    mvcc_rev sent_rev; /* mod revision of the key that was sent last */
};

static void observer_end(struct api *a, struct observer *o, enum status st)
{
    struct grpc_call *call = o->call;

    key_watch_stop(a, &o->watch);
    buf_fini(&o->name);
    free(o);
    grpc_call_set_data(call, NULL);
    api_fail(call, st);
}

static void send_leader(struct api *a, struct key_watch *w)
{
    struct observer *o = (struct observer *)w;
    V3electionpb__LeaderResponse response = V3ELECTIONPB__LEADER_RESPONSE__INIT;
    enum status st;

    if (grpc_call_is_full(o->call))
        return;
    st = api_reauthorize_read(a, o->call, &o->password, watch_span(w->watcher));
    if (st != ST_OK) {
        observer_end(a, o, st);
        return;
    }
    response.header = api_header(a);
    response.kv = wait_queue_first(a, buf_slice(&o->name));
    if (response.kv && response.kv->mod_revision != o->sent_rev) {
        o->sent_rev = response.kv->mod_revision;
        api_send_message(o->call, &response.base);
    }
    arena_reset(&a->arena);
}

void api_observe(struct api *a, struct grpc_call *call, struct slice message)
{
    V3electionpb__LeaderRequest *r = v3electionpb__leader_request__unpack(&a->arena.allocator, message.len, message.data);
    struct buf keys = {0};
    struct mvcc_span span;
    struct observer *o;

    if (!r) {
        api_fail(call, ST_BAD_MESSAGE);
        return;
    }
    o = mem_zero(sizeof *o);
    o->call = call;
    o->password = api_password_version(a, call);
    buf_append(&o->name, r->name.data, r->name.len);
    arena_reset(&a->arena);
    o->watch.changed_fn = send_leader;
    span = wait_queue_span(buf_slice(&o->name), &keys);
    key_watch_start(a, &o->watch, &span);
    grpc_call_charge(call, sizeof *o + buf_len(&o->name) + watch_memory_bytes(&span));
    buf_fini(&keys);
    grpc_call_set_data(call, o);
    send_leader(a, &o->watch);
}

void api_observe_on_writable(struct grpc_call *call, void *service_arg)
{
    struct observer *o = grpc_call_data(call);

    send_leader(service_arg, &o->watch);
}

void api_observe_on_cancel(struct grpc_call *call, void *service_arg)
{
    observer_end(service_arg, grpc_call_data(call), ST_CANCELED);
}
