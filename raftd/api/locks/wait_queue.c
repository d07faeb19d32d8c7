/* SPDX-License-Identifier: Apache-2.0 */
/* Lines: joining, waiting for who stands before, and leaving. */
#include "raftd/api/locks/wait_queue.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "common/clock.h"
#include "common/mem.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/access/identity.h"
#include "raftd/api/core/reply.h"

#define OWN_LEASE_SECONDS 60 /* etcd's, for who comes without one */
#define RENEW_NS (OWN_LEASE_SECONDS / 3 * NS_PER_S)
#define PUBLISH_EVENTS 1000

struct wait_queues {
    struct watch_hub *hub; /* NULL while there is no watch */
    TAILQ_HEAD(, line_watch) watches;
    struct loop_task publish;
    TAILQ_HEAD(, leaver) leavers;
};

ProtobufCBinaryData line_bytes(const struct buf *b)
{
    struct slice bytes = buf_slice(b); /* an empty one may have no memory */

    return (ProtobufCBinaryData){.len = bytes.len, .data = (uint8_t *)(uintptr_t)bytes.data};
}

static void ignore(void *arg, enum status st, struct slice answer)
{
    (void)arg;
    (void)st;
    (void)answer;
}

/* Proposes as `who`, or as this member if that is NULL. */
static enum status line_propose(struct api *a, const struct principal *who, enum command_kind kind, const ProtobufCMessage *request,
                         node_done_fn done_fn, void *arg, struct node_request **ret_request)
{
    struct buf payload = {0};
    enum status st;

    buf_commit(&payload, protobuf_c_message_pack(request, buf_reserve(&payload, protobuf_c_message_get_packed_size(request))));
    st = node_propose(a->node, who, kind, buf_slice(&payload), INT64_MAX, done_fn, arg, ret_request);
    buf_fini(&payload);
    return st;
}

/*
 * ---- leaving ----
 * The removal is retried until it succeeds or the lease has expired. A client that cancels its call may keep its lease alive, and
 * its key would then block all other waiters.
 */

struct leaver {
    TAILQ_ENTRY(leaver) link;
    struct api *api;
    int64_t lease;
    struct buf key; /* empty: the lease goes */
    struct node_request *request;
    struct loop_timer again;
};

static void leaver_free(struct leaver *l)
{
    if (l->request)
        node_cancel(l->api->node, l->request);
    loop_timer_cancel(l->api->loop, &l->again);
    TAILQ_REMOVE(&l->api->wait_queues->leavers, l, link);
    buf_fini(&l->key);
    free(l);
}

static void on_left(void *arg, enum status st, struct slice answer)
{
    struct leaver *l = arg;
    struct api *a = l->api;

    (void)answer;
    l->request = NULL;
    if (st == ST_OK || !leases_find(node_leases(a->node), l->lease))
        leaver_free(l);
    else
        loop_timer_set(a->loop, &l->again, loop_now_ns(a->loop) + NS_PER_S);
}

static void propose_leave(void *arg)
{
    struct leaver *l = arg;
    Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    Etcdserverpb__DeleteRangeRequest delete = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    bool is_key = buf_len(&l->key);
    enum status st;

    revoke.id = l->lease;
    delete.key = line_bytes(&l->key);
    st = line_propose(l->api, NULL, is_key ? COMMAND_DELETE_RANGE : COMMAND_LEASE_REVOKE, is_key ? &delete.base : &revoke.base, on_left, l,
                      &l->request);
    if (st != ST_OK)
        on_left(l, st, slice_of(NULL, 0));
}

static void line_leave(struct api *a, int64_t lease, struct slice key)
{
    struct leaver *l = mem_zero(sizeof *l);

    l->api = a;
    l->lease = lease;
    buf_append_slice(&l->key, key);
    loop_timer_init(&l->again, propose_leave, l);
    TAILQ_INSERT_TAIL(&a->wait_queues->leavers, l, link);
    propose_leave(l);
}

/* ---- calls ---- */

static void line_free(struct in_line *l)
{
    line_watch_end(l->api, &l->before);
    if (l->request)
        node_cancel(l->api->node, l->request);
    loop_timer_cancel(l->api->loop, &l->renewal);
    buf_fini(&l->name);
    buf_fini(&l->key);
    buf_fini(&l->value);
    free(l);
}

/* Whoever leaves the line makes room: with his key, or with the lease that was made for him. */
static void leave(struct in_line *l)
{
    if (l->is_joined && buf_len(&l->key))
        line_leave(l->api, l->lease, l->is_own_lease ? slice_of(NULL, 0) : buf_slice(&l->key));
}

static void on_client_gone(struct api *a, struct api_pending *p)
{
    struct in_line *l = (struct in_line *)p;

    (void)a;
    leave(l);
    line_free(l);
}

struct in_line *line_new(struct api *a, struct grpc_call *call)
{
    struct in_line *l = mem_zero(sizeof *l);

    l->pending.cancel_fn = on_client_gone;
    l->api = a;
    l->call = call;
    loop_timer_init(&l->renewal, NULL, l);
    grpc_call_set_data(call, l);
    return l;
}

/* He keeps his place. */
void line_reply(struct in_line *l, const ProtobufCMessage *answer)
{
    struct grpc_call *call = l->call;

    grpc_call_set_data(call, NULL);
    api_reply_message(call, answer);
    line_free(l);
}

void line_fail(struct in_line *l, enum status st, const char *text)
{
    struct grpc_call *call = l->call;

    leave(l);
    grpc_call_set_data(call, NULL);
    if (text)
        grpc_call_finish(call, st, text);
    else
        api_fail(call, st);
    line_free(l);
}

/* ---- steps ---- */

static void on_done(void *arg, enum status st, struct slice answer)
{
    struct in_line *l = arg;

    l->request = NULL;
    l->then_fn(l, st, answer);
}

void line_ask(struct in_line *l, enum command_kind kind, const ProtobufCMessage *request,
              void (*then_fn)(struct in_line *l, enum status st, struct slice answer))
{
    enum status st = ST_OK;

    l->then_fn = then_fn;
    if (auth_is_on(node_auth(l->api->node))) /* it may have changed while he waited: each step is a request */
        st = api_identify(l->api, l->call, false);
    if (st == ST_OK)
        st = line_propose(l->api, grpc_call_principal(l->call), kind, request, on_done, l, &l->request);
    if (st != ST_OK)
        line_fail(l, st, NULL);
}

static void ask_txn(struct in_line *l, mvcc_rev create_rev, Etcdserverpb__RequestOp *then_op, Etcdserverpb__RequestOp *else_op,
                    void (*then_fn)(struct in_line *l, enum status st, struct slice answer))
{
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__Compare compare = ETCDSERVERPB__COMPARE__INIT, *compares[] = {&compare};

    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
    compare.key = line_bytes(&l->key);
    compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_CREATE_REVISION;
    compare.create_revision = create_rev;
    txn.n_compare = txn.n_success = 1;
    txn.compare = compares;
    txn.success = &then_op;
    txn.n_failure = else_op != NULL;
    txn.failure = &else_op;
    line_ask(l, COMMAND_TXN, &txn.base, then_fn);
}

void line_ask_if(struct in_line *l, mvcc_rev create_rev, Etcdserverpb__RequestOp *op,
                 void (*then_fn)(struct in_line *l, enum status st, struct slice answer))
{
    ask_txn(l, create_rev, op, NULL, then_fn);
}

/* ---- who stands where ---- */

struct search {
    mvcc_rev below; /* only those that were made before */
    mvcc_rev found; /* the newest of them, or of all the oldest */
    struct buf key;
    bool oldest;
};

static bool look_at(const struct mvcc_kv *kv, void *arg)
{
    struct search *s = arg;
    bool better = s->oldest ? !s->found || kv->create_rev < s->found : kv->create_rev < s->below && kv->create_rev > s->found;

    if (better) {
        s->found = kv->create_rev;
        buf_clear(&s->key);
        buf_append_slice(&s->key, kv->key);
    }
    return true;
}

static enum status search(struct api *a, struct slice name, struct search *s)
{
    struct buf from = {0}, to = {0};
    struct mvcc_query q = {.span = line_span(name, &from, &to)};
    struct mvcc_range_result result;
    enum status st;

    st = mvcc_range(node_store(a->node), &q, look_at, s, &result);
    buf_fini(&from);
    buf_fini(&to);
    return st;
}

Mvccpb__KeyValue *line_first(struct api *a, struct slice name)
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

/* Has his own place outlasted the others'? A read point says so: a lease that is over has taken its keys by then. */
static void on_read(void *arg, enum status st, struct slice answer)
{
    struct in_line *l = arg;
    mvcc_rev created, modified;

    (void)answer;
    l->request = NULL;
    if (st != ST_OK)
        line_fail(l, st, NULL);
    else if (!mvcc_revisions(node_store(l->api->node), buf_slice(&l->key), &created, &modified) || created != l->create_rev)
        line_fail(l, ST_UNKNOWN_ERROR, l->expired);
    else
        l->first_fn(l);
}

static void on_gone(struct api *a, struct line_watch *w);

static void wait_or_go_on(struct in_line *l)
{
    struct api *a = l->api;
    struct search s = {.below = l->create_rev};
    struct mvcc_span span;
    enum status st = search(a, buf_slice(&l->name), &s);

    if (st == ST_OK && !s.found) {
        st = node_read(a->node, INT64_MAX, on_read, l, &l->request);
    } else if (st == ST_OK) {
        span = mvcc_span_of(buf_slice(&s.key), slice_of(NULL, 0));
        l->before.called_fn = on_gone;
        st = line_watch_begin(a, &l->before, &span);
    }
    buf_fini(&s.key);
    if (st != ST_OK)
        line_fail(l, st, NULL);
}

static void on_gone(struct api *a, struct line_watch *w)
{
    struct in_line *l = (struct in_line *)((char *)w - offsetof(struct in_line, before));

    line_watch_end(a, w);
    wait_or_go_on(l);
}

/* ---- hearing of it: nothing is done for it while nobody waits ---- */

/* Nobody is added or removed here. */
static bool on_event(void *watcher_arg, const struct mvcc_event *event)
{
    struct line_watch *w = watcher_arg;

    (void)event;
    w->is_called = true;
    return true;
}

enum status line_watch_begin(struct api *a, struct line_watch *w, const struct mvcc_span *span)
{
    enum status st;

    if (!a->wait_queues->hub)
        a->wait_queues->hub = watch_hub_new(node_store(a->node), on_event);
    st = watch_add(a->wait_queues->hub, span, mvcc_revision(node_store(a->node)) + 1, w, &w->watcher);
    if (st == ST_OK)
        TAILQ_INSERT_TAIL(&a->wait_queues->watches, w, link);
    return st;
}

void line_watch_end(struct api *a, struct line_watch *w)
{
    if (!w->watcher)
        return;
    watch_remove(a->wait_queues->hub, w->watcher);
    TAILQ_REMOVE(&a->wait_queues->watches, w, link);
    w->watcher = NULL;
    w->is_called = false;
}

/* Those that are called may end, and begin others, which stand behind them. */
static void call_all(struct api *a)
{
    struct line_watch *w = TAILQ_FIRST(&a->wait_queues->watches), *next;

    for (; w; w = next) {
        next = TAILQ_NEXT(w, link);
        if (!w->is_called)
            continue;
        w->is_called = false;
        w->called_fn(a, w);
    }
}

static void on_applied(void *arg)
{
    struct api *a = arg;
    bool more = false;
    enum status st = watch_publish(a->wait_queues->hub, PUBLISH_EVENTS, &more);

    if (st == ST_OK && !more)
        st = watch_catch_up(a->wait_queues->hub, PUBLISH_EVENTS, &more);
    call_all(a);
    if (TAILQ_EMPTY(&a->wait_queues->watches)) {
        watch_hub_free(a->wait_queues->hub);
        a->wait_queues->hub = NULL;
    } else if (st == ST_OK && more) {
        loop_task_queue(a->loop, &a->wait_queues->publish);
    }
}

void api_line_on_applied(struct api *a)
{
    if (a->wait_queues->hub)
        loop_task_queue(a->loop, &a->wait_queues->publish);
}

void api_line_on_restored(struct api *a, struct mvcc *store)
{
    if (a->wait_queues->hub)
        watch_restore(a->wait_queues->hub, store);
    api_line_on_applied(a);
}

void api_line_init(struct api *a)
{
    a->wait_queues = mem_zero(sizeof *a->wait_queues);
    TAILQ_INIT(&a->wait_queues->watches);
    TAILQ_INIT(&a->wait_queues->leavers);
    loop_task_init(&a->wait_queues->publish, LOOP_WORK, on_applied, a);
}

void api_line_fini(struct api *a)
{
    while (!TAILQ_EMPTY(&a->wait_queues->leavers))
        leaver_free(TAILQ_FIRST(&a->wait_queues->leavers));
    loop_task_cancel(a->loop, &a->wait_queues->publish);
    if (a->wait_queues->hub)
        watch_hub_free(a->wait_queues->hub);
    free(a->wait_queues);
}

/* ---- joining ---- */

/* He stands there already if he asks twice with one lease. */
static void on_joined(struct in_line *l, enum status st, struct slice answer)
{
    struct arena *arena = &l->api->arena;
    Etcdserverpb__TxnResponse *r = st == ST_OK ? etcdserverpb__txn_response__unpack(&arena->allocator, answer.len, answer.data) : NULL;
    const Etcdserverpb__RangeResponse *there = r && !r->succeeded && r->n_responses ? r->responses[0]->response_range : NULL;

    if (r && r->succeeded)
        l->create_rev = r->header->revision;
    else if (there && there->n_kvs)
        l->create_rev = there->kvs[0]->create_revision;
    arena_reset(arena);
    if (l->create_rev)
        wait_or_go_on(l);
    else
        line_fail(l, st == ST_OK ? ST_UNKNOWN_ERROR : st, NULL);
}

static void join(struct in_line *l)
{
    Etcdserverpb__RequestOp put = ETCDSERVERPB__REQUEST_OP__INIT, get = ETCDSERVERPB__REQUEST_OP__INIT;
    Etcdserverpb__PutRequest put_request = ETCDSERVERPB__PUT_REQUEST__INIT;
    Etcdserverpb__RangeRequest get_request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    char lease[24];

    snprintf(lease, sizeof lease, "/%" PRIx64, (uint64_t)l->lease);
    buf_append_slice(&l->key, buf_slice(&l->name));
    buf_append_text(&l->key, lease);
    put_request.key = get_request.key = line_bytes(&l->key);
    put_request.value = line_bytes(&l->value);
    put_request.lease = l->lease;
    put.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    put.request_put = &put_request;
    get.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    get.request_range = &get_request;
    ask_txn(l, 0, &put, &get, on_joined);
}

static void on_renewal(void *arg)
{
    struct in_line *l = arg;
    enum status st = node_ask_lease(l->api->node, LEASE_RENEW, l->lease, INT64_MAX, ignore, NULL, NULL);

    loop_timer_set(l->api->loop, &l->renewal, loop_now_ns(l->api->loop) + (st == ST_OK ? RENEW_NS : NS_PER_S));
}

static void on_granted(struct in_line *l, enum status st, struct slice answer)
{
    (void)answer;
    if (st != ST_OK) {
        line_fail(l, st, NULL);
        return;
    }
    l->is_own_lease = true;
    loop_timer_init(&l->renewal, on_renewal, l);
    loop_timer_set(l->api->loop, &l->renewal, loop_now_ns(l->api->loop) + RENEW_NS);
    join(l);
}

void line_join(struct in_line *l, void (*first_fn)(struct in_line *l), const char *expired)
{
    Etcdserverpb__LeaseGrantRequest r = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

    l->first_fn = first_fn;
    l->expired = expired;
    l->is_joined = true;
    if (l->lease) {
        join(l);
        return;
    }
    r.id = l->lease = node_new_lease_id(l->api->node);
    r.ttl = OWN_LEASE_SECONDS;
    line_ask(l, COMMAND_LEASE_GRANT, &r.base, on_granted);
}
