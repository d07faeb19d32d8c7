/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/locks/wait_queue.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/access/identity.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"

#define OWN_LEASE_SECONDS 60 /* etcd's TTL for a request without a lease */
#define RENEW_NS (OWN_LEASE_SECONDS / 3 * NS_PER_S)
#define PUBLISH_EVENTS 1000
#define WAITER_BYTES 256u /* of the buffers of a waiter with a short name */
#define REMOVAL_PARTS 16u /* pending removals may take one of these parts of the clients' memory */

struct wait_queues {
    struct watch_hub *hub; /* NULL while there is no watch */
    size_t watch_count;
    TAILQ_HEAD(, key_watch) changed;
    struct loop_task publish;
    TAILQ_HEAD(, removal) removals;
    size_t removal_bytes;
};

ProtobufCBinaryData proto_bytes_of_buf(const struct buf *b)
{
    struct slice bytes = buf_slice(b); /* an empty buffer may have no memory */

    return (ProtobufCBinaryData){.len = bytes.len, .data = (uint8_t *)(uintptr_t)bytes.data};
}

static void ignore(void *arg, enum status st, struct slice result)
{
    (void)arg;
    (void)st;
    (void)result;
}

static enum status propose_message(struct api *a, const struct principal *who, enum command_kind kind, const ProtobufCMessage *request,
                                   node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    CLEANUP(buf_fini) struct buf payload = {0};

    api_pack(request, &payload);
    return node_propose(a->node, who, kind, buf_slice(&payload), INT64_MAX, done_fn, arg, ret_request);
}

/*
 * ---- leaving ----
 * The removal is retried until it succeeds, can never succeed, or the lease has expired. A client that cancels its call may keep its lease
 * alive, and its key would then block all other waiters. The client has chosen the key, so the removal has only the client's permissions.
 *
 * Removals outlive their connections, so closing one does not free them. Instead, no waiter joins while too many are pending.
 */

struct removal {
    TAILQ_ENTRY(removal) link;
    struct api *api;
    int64_t lease;
    struct buf key;       /* empty: revoke the lease instead */
    struct buf principal; /* encoded */
    struct node_request *request;
    struct loop_timer retry;
};

static size_t removal_bytes(const struct removal *l)
{
    return sizeof *l + l->key.cap + l->principal.cap;
}

static void removal_free(struct removal *l)
{
    l->api->wait_queues->removal_bytes -= removal_bytes(l);
    if (l->request)
        node_cancel(l->api->node, l->request);
    loop_timer_cancel(l->api->loop, &l->retry);
    TAILQ_REMOVE(&l->api->wait_queues->removals, l, link);
    buf_fini(&l->key);
    buf_fini(&l->principal);
    free(l);
}

/* An invalid request, such as one with too long a key, stays invalid. Only the auth revision is new in each attempt. */
static bool is_final(enum status st)
{
    if (st == ST_OK || st == ST_PERMISSION_DENIED)
        return true;
    return status_grpc_code(st) == GRPC_INVALID_ARGUMENT && st != ST_AUTH_OLD_REVISION;
}

static void on_removed(void *arg, enum status st, struct slice result)
{
    struct removal *l = arg;
    struct api *a = l->api;

    (void)result;
    l->request = NULL;
    if (is_final(st) || !leases_find(node_leases(a->node), l->lease))
        removal_free(l);
    else
        loop_timer_set(a->loop, &l->retry, loop_now_ns(a->loop) + NS_PER_S);
}

static void propose_removal(void *arg)
{
    struct removal *l = arg;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Etcdserverpb__DeleteRangeRequest delete = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    bool is_key = buf_len(&l->key);
    struct principal who;
    enum status st;

    INVARIANT(principal_decode(buf_slice(&l->principal), &who));
    who.auth_revision = auth_revision(node_auth(l->api->node));
    revoke.id = l->lease;
    delete.key = proto_bytes_of_buf(&l->key);
    st = propose_message(l->api, &who, is_key ? COMMAND_DELETE_RANGE : COMMAND_LEASE_REVOKE, is_key ? &delete.base : &revoke.base,
                         on_removed, l, &l->request);
    if (st != ST_OK)
        on_removed(l, st, slice_of(NULL, 0));
}

static void start_removal(struct api *a, struct slice principal, int64_t lease, struct slice key)
{
    struct removal *l = mem_zero(sizeof *l);

    l->api = a;
    l->lease = lease;
    buf_append_slice(&l->key, key);
    buf_append_slice(&l->principal, principal);
    loop_timer_init(&l->retry, propose_removal, l);
    TAILQ_INSERT_TAIL(&a->wait_queues->removals, l, link);
    a->wait_queues->removal_bytes += removal_bytes(l);
    propose_removal(l);
}

/* ---- calls ---- */

static void waiter_free(struct waiter *l)
{
    key_watch_stop(l->api, &l->predecessor);
    if (l->request)
        node_cancel(l->api->node, l->request);
    loop_timer_cancel(l->api->loop, &l->renewal);
    buf_fini(&l->name);
    buf_fini(&l->key);
    buf_fini(&l->value);
    buf_fini(&l->principal);
    free(l);
}

/* Deletes the waiter's key, or revokes the lease if it was granted for this call. */
static void leave(struct waiter *l)
{
    if (l->is_joined && buf_len(&l->key) && buf_len(&l->principal))
        start_removal(l->api, buf_slice(&l->principal), l->lease, l->is_own_lease ? slice_of(NULL, 0) : buf_slice(&l->key));
}

static void on_client_gone(struct api *a, struct api_pending *p)
{
    struct waiter *l = (struct waiter *)p;

    (void)a;
    leave(l);
    waiter_free(l);
}

struct waiter *waiter_new(struct api *a, struct grpc_call *call)
{
    struct waiter *l = mem_zero(sizeof *l);

    l->pending.cancel_fn = on_client_gone;
    l->api = a;
    l->call = call;
    loop_timer_init(&l->renewal, NULL, l);
    grpc_call_set_data(call, l);
    return l;
}

void waiter_reply(struct waiter *l, const ProtobufCMessage *result)
{
    struct grpc_call *call = l->call;

    grpc_call_set_data(call, NULL);
    api_reply_message(call, result);
    waiter_free(l);
}

void waiter_fail(struct waiter *l, enum status st, const char *text)
{
    struct grpc_call *call = l->call;

    leave(l);
    grpc_call_set_data(call, NULL);
    if (text)
        grpc_call_finish(call, st, text);
    else
        api_fail(call, st);
    waiter_free(l);
}

void waiter_finish(struct waiter *l, enum status st, struct slice result)
{
    Etcdserverpb__CompactionResponse response = ETCDSERVERPB__COMPACTION_RESPONSE__INIT; /* any message with only a header */

    (void)result;
    response.header = api_header(l->api);
    if (st == ST_OK)
        waiter_reply(l, &response.base);
    else
        waiter_fail(l, st, NULL);
}

/* ---- steps ---- */

static void on_done(void *arg, enum status st, struct slice result)
{
    struct waiter *l = arg;

    l->request = NULL;
    l->then_fn(l, st, result);
}

void waiter_propose(struct waiter *l, enum command_kind kind, const ProtobufCMessage *request,
                    void (*then_fn)(struct waiter *l, enum status st, struct slice result))
{
    uint8_t principal[PRINCIPAL_BYTES_MAX];
    enum status st = ST_OK;

    l->then_fn = then_fn;
    if (auth_is_on(node_auth(l->api->node))) /* each step is a request, and users may have changed meanwhile */
        st = api_identify(l->api, l->call, false);
    if (st == ST_OK) {
        buf_clear(&l->principal);
        buf_append(&l->principal, principal, principal_encode(grpc_call_principal(l->call), principal));
        st = propose_message(l->api, grpc_call_principal(l->call), kind, request, on_done, l, &l->request);
    }
    if (st != ST_OK)
        waiter_fail(l, st, NULL);
}

static void propose_txn(struct waiter *l, mvcc_rev create_rev, Etcdserverpb__RequestOp *then_op, Etcdserverpb__RequestOp *else_op,
                        void (*then_fn)(struct waiter *l, enum status st, struct slice result))
{
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT, *compares[] = {&compare};

    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
    compare.key = proto_bytes_of_buf(&l->key);
    compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
    compare.create_revision = create_rev;
    txn.n_compare = txn.n_success = 1;
    txn.compare = compares;
    txn.success = &then_op;
    txn.n_failure = else_op != NULL;
    txn.failure = &else_op;
    waiter_propose(l, COMMAND_TXN, &txn.base, then_fn);
}

void waiter_propose_if(struct waiter *l, mvcc_rev create_rev, Etcdserverpb__RequestOp *op,
                       void (*then_fn)(struct waiter *l, enum status st, struct slice result))
{
    propose_txn(l, create_rev, op, NULL, then_fn);
}

/* ---- queue order ---- */

struct search {
    mvcc_rev below; /* unless `oldest`: only keys created before this revision */
    mvcc_rev found; /* create revision of the newest such key, or of the oldest key */
    struct buf key;
    bool oldest;
};

static bool visit_key(const struct mvcc_kv *kv, void *arg)
{
    struct search *s = arg;
    bool is_oldest = !s->found || kv->create_rev < s->found;
    bool is_nearest_below = kv->create_rev < s->below && kv->create_rev > s->found;
    bool better = s->oldest ? is_oldest : is_nearest_below;

    if (better) {
        s->found = kv->create_rev;
        buf_clear(&s->key);
        buf_append_slice(&s->key, kv->key);
    }
    return true;
}

static enum status search(struct api *a, struct slice name, struct search *s)
{
    CLEANUP(buf_fini) struct buf keys = {0};
    struct mvcc_query q = {.span = wait_queue_span(name, &keys)};
    struct mvcc_range_result result;

    return mvcc_range(node_store(a->node), &q, visit_key, s, &result);
}

Mvccpb__KeyValue *wait_queue_first(struct api *a, struct slice name)
{
    struct search s = {.oldest = true};
    Mvccpb__KeyValue *found = NULL;
    struct mvcc_kv kv;

    if (search(a, name, &s) == ST_OK && s.found && mvcc_get(node_store(a->node), buf_slice(&s.key), 0, true, &kv) == ST_OK) {
        found = arena_alloc(&a->arena, sizeof *found);
        mvccpb__key_value__init(found);
        found->create_revision = kv.create_rev;
        found->mod_revision = kv.mod_rev;
        found->version = kv.version;
        found->lease = kv.lease;
        found->key.len = kv.key.len;
        found->key.data = arena_alloc(&a->arena, kv.key.len + 1);
        memcpy(found->key.data, kv.key.data, kv.key.len);
        found->value.len = kv.value.len;
        found->value.data = arena_alloc(&a->arena, kv.value.len + 1);
        if (kv.value.len)
            memcpy(found->value.data, kv.value.data, kv.value.len);
    }
    buf_fini(&s.key);
    return found;
}

/* ---- waiting ---- */

/* Checks that the waiter's own key still exists. After the read index, an expired lease has lost its keys. */
static void on_read(void *arg, enum status st, struct slice result)
{
    struct waiter *l = arg;
    mvcc_rev created, modified;

    (void)result;
    l->request = NULL;
    if (st != ST_OK)
        waiter_fail(l, st, NULL);
    else if (!mvcc_revisions(node_store(l->api->node), buf_slice(&l->key), &created, &modified) || created != l->create_rev)
        waiter_fail(l, ST_UNKNOWN_ERROR, l->expired_text);
    else
        l->first_fn(l);
}

static void on_predecessor_changed(struct api *a, struct key_watch *w);

static void await_predecessor(struct waiter *l)
{
    struct api *a = l->api;
    struct search s = {.below = l->create_rev};
    struct mvcc_span span;
    enum status st = search(a, buf_slice(&l->name), &s);

    if (st == ST_OK && !s.found) {
        st = node_read(a->node, INT64_MAX, on_read, l, &l->request);
    } else if (st == ST_OK) {
        span = mvcc_span_of(buf_slice(&s.key), slice_of(NULL, 0));
        l->predecessor.changed_fn = on_predecessor_changed;
        key_watch_start(a, &l->predecessor, &span);
    }
    buf_fini(&s.key);
    if (st != ST_OK)
        waiter_fail(l, st, NULL);
}

static void on_predecessor_changed(struct api *a, struct key_watch *w)
{
    struct waiter *l = (struct waiter *)((char *)w - offsetof(struct waiter, predecessor));

    key_watch_stop(a, w);
    await_predecessor(l);
}

/* ---- key watches: they cost nothing while there is none ---- */

/* Only marks the watch, because watchers must not be added or removed during publishing. */
static bool on_event(void *watcher_arg, const struct mvcc_event *event)
{
    struct key_watch *w = watcher_arg;

    (void)event;
    if (!w->has_changed)
        TAILQ_INSERT_TAIL(&w->queues->changed, w, link);
    w->has_changed = true;
    return true;
}

void key_watch_start(struct api *a, struct key_watch *w, const struct mvcc_span *span)
{
    if (!a->wait_queues->hub)
        a->wait_queues->hub = watch_hub_new(node_store(a->node), on_event);
    INVARIANT(watch_add(a->wait_queues->hub, span, 0, w, &w->watcher) == ST_OK);
    w->queues = a->wait_queues;
    a->wait_queues->watch_count++;
}

void key_watch_stop(struct api *a, struct key_watch *w)
{
    if (!w->watcher)
        return;
    watch_remove(a->wait_queues->hub, w->watcher);
    a->wait_queues->watch_count--;
    if (w->has_changed)
        TAILQ_REMOVE(&a->wait_queues->changed, w, link);
    w->watcher = NULL;
    w->has_changed = false;
}

static void on_applied(void *arg)
{
    struct api *a = arg;
    struct key_watch *w;
    bool more = false;
    enum status st = watch_publish(a->wait_queues->hub, PUBLISH_EVENTS, &more);

    if (st == ST_OK && !more)
        st = watch_catch_up(a->wait_queues->hub, PUBLISH_EVENTS, &more);
    while ((w = watch_gone(a->wait_queues->hub))) { /* a snapshot lacked its history, so any of its keys may have changed */
        struct watcher *gone = w->watcher;
        INVARIANT(watch_add(a->wait_queues->hub, watch_span(gone), 0, w, &w->watcher) == ST_OK);
        watch_remove(a->wait_queues->hub, gone);
        on_event(w, NULL);
    }
    while ((w = TAILQ_FIRST(&a->wait_queues->changed))) {
        TAILQ_REMOVE(&a->wait_queues->changed, w, link);
        w->has_changed = false;
        w->changed_fn(a, w);
    }
    if (!a->wait_queues->watch_count) {
        watch_hub_free(a->wait_queues->hub);
        a->wait_queues->hub = NULL;
    } else if (st == ST_OK && more) {
        loop_task_queue(a->loop, &a->wait_queues->publish);
    }
}

void wait_queues_on_applied(struct api *a)
{
    if (a->wait_queues->hub)
        loop_task_queue(a->loop, &a->wait_queues->publish);
}

void wait_queues_on_restored(struct api *a, struct mvcc *store)
{
    if (a->wait_queues->hub)
        watch_restore(a->wait_queues->hub, store);
    wait_queues_on_applied(a);
}

void wait_queues_init(struct api *a)
{
    a->wait_queues = mem_zero(sizeof *a->wait_queues);
    TAILQ_INIT(&a->wait_queues->changed);
    TAILQ_INIT(&a->wait_queues->removals);
    loop_task_init(&a->wait_queues->publish, LOOP_WORK, on_applied, a);
}

void wait_queues_fini(struct api *a)
{
    while (!TAILQ_EMPTY(&a->wait_queues->removals))
        removal_free(TAILQ_FIRST(&a->wait_queues->removals));
    loop_task_cancel(a->loop, &a->wait_queues->publish);
    if (a->wait_queues->hub)
        watch_hub_free(a->wait_queues->hub);
    free(a->wait_queues);
}

/* ---- joining ---- */

/* The key already exists if the client has joined before with the same lease. */
static void on_joined(struct waiter *l, enum status st, struct slice result)
{
    struct arena *arena = &l->api->arena;
    Etcdserverpb__TxnResponse *r = st == ST_OK ? etcdserverpb__txn_response__unpack(&arena->allocator, result.len, result.data) : NULL;
    const Etcdserverpb__RangeResponse *there = r && !r->succeeded && r->n_responses ? r->responses[0]->response_range : NULL;

    if (r && r->succeeded)
        l->create_rev = r->header->revision;
    else if (there && there->n_kvs)
        l->create_rev = there->kvs[0]->create_revision;
    arena_reset(arena);
    if (l->create_rev)
        await_predecessor(l);
    else
        waiter_fail(l, st == ST_OK ? ST_UNKNOWN_ERROR : st, NULL);
}

static void join(struct waiter *l)
{
    Etcdserverpb__RequestOp put = ETCDSERVERPB__REQUEST_OP__INIT, get = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__PutRequest put_request = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RangeRequest get_request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    char lease[24];

    snprintf(lease, sizeof lease, "/%" PRIx64, (uint64_t)l->lease);
    buf_append_slice(&l->key, buf_slice(&l->name));
    buf_append_text(&l->key, lease);
    put_request.key = get_request.key = proto_bytes_of_buf(&l->key);
    put_request.value = proto_bytes_of_buf(&l->value);
    put_request.lease = l->lease;
    put.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    put.request_put = &put_request;
    get.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    get.request_range = &get_request;
    propose_txn(l, 0, &put, &get, on_joined);
}

static void on_renewal(void *arg)
{
    struct waiter *l = arg;
    enum status st = node_request_lease(l->api->node, LEASE_RENEW, l->lease, INT64_MAX, ignore, NULL, NULL);

    loop_timer_set(l->api->loop, &l->renewal, loop_now_ns(l->api->loop) + (st == ST_OK ? RENEW_NS : NS_PER_S));
}

static void on_granted(struct waiter *l, enum status st, struct slice result)
{
    (void)result;
    if (st != ST_OK) {
        waiter_fail(l, st, NULL);
        return;
    }
    l->is_own_lease = true;
    loop_timer_init(&l->renewal, on_renewal, l);
    loop_timer_set(l->api->loop, &l->renewal, loop_now_ns(l->api->loop) + RENEW_NS);
    join(l);
}

/* The key and the predecessor's key are as long as the name, and a lease ID. */
static size_t waiter_bytes(const struct waiter *l)
{
    struct mvcc_span predecessor = mvcc_span_of(buf_slice(&l->name), slice_of(NULL, 0));

    return sizeof *l + WAITER_BYTES + 2 * buf_len(&l->name) + buf_len(&l->value) + watch_memory_bytes(&predecessor);
}

void waiter_join(struct waiter *l, void (*first_fn)(struct waiter *l), const char *expired_text)
{
    Etcdserverpb__LeaseGrantRequest r = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

    if (l->api->wait_queues->removal_bytes > node_client_bytes(l->api->node) / REMOVAL_PARTS) {
        api_count_rejection(l->api, l->call, "canceled locks and campaigns");
        waiter_fail(l, ST_TOO_MANY_REQUESTS, NULL);
        return;
    }
    grpc_call_charge(l->call, waiter_bytes(l));
    l->first_fn = first_fn;
    l->expired_text = expired_text;
    l->is_joined = true;
    if (l->lease) {
        join(l);
        return;
    }
    r.id = l->lease = node_new_lease_id(l->api->node);
    r.ttl = OWN_LEASE_SECONDS;
    waiter_propose(l, COMMAND_LEASE_GRANT, &r.base, on_granted);
}
