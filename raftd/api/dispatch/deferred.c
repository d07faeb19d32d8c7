/* SPDX-License-Identifier: Apache-2.0 */
/* Requests queue here and not in the node, because the node serves them in log order and cannot be fair to clients. */
#include "raftd/api/dispatch/deferred.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "net/grpc/grpc_text.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/dispatch/long_range.h"
#include "raftd/api/dispatch/write_cost.h"

#define ITERATION_NS (5 * NS_PER_MS)  /* after a loop iteration has run this long, reads are queued */
#define QUEUE_STEP_NS (5 * NS_PER_MS) /* CPU time for each queue in one step */
#define POLL_NS (1 * NS_PER_MS)       /* between two checks of an exhausted resource or of the iteration's CPU time */
#define SMALL_RESPONSE_BYTES 65536u   /* a response up to this size ignores the response budget */
#define REQUEST_COST 10000u           /* fixed cost of serving a request, added to its CPU time in ns and its bytes */
#define OPERATION_COST 1000u          /* of each operation of a write, which is about its time in ns */
#define REQUEST_OPERATIONS 16u        /* of a write, which the rate limit counts as one more request for their cost in the flush */

/* The limit that a request has hit if it times out in a queue. */
static const char *const queue_limits[LIMITER_QUEUES] = {
    [QUEUE_SPACE] = "disk space", [QUEUE_HEAVY] = "heavy writes",     [QUEUE_NODE] = "pending requests",
    [QUEUE_LOOP] = "CPU time",    [QUEUE_TXNS] = "long transactions",
};

struct deferred_calls {
    struct task serve; /* serves the queues */
    bool is_fetched;   /* the request being handled has just been prefetched */
    LIST_HEAD(, deferred_call) abandoned;
    struct {
        int64_t at_ns;      /* identifies the loop iteration */
        int64_t thread_ns;  /* CPU time of this thread when the iteration was found to be long */
        int64_t checked_ns; /* the last check */
        bool is_full;
    } long_iteration;
};

struct deferred_call {
    struct api_pending pending;
    struct limiter_item item; /* not held if the call stores no request */
    struct api *api;
    struct grpc_call *call;                     /* NULL: a heavy write in the node whose client has gone */
    struct node_request *request;               /* NULL: not submitted yet, or completed */
    struct limiter_client *priority;            /* holds a unit of SHARE_PRIORITY while in the node; otherwise NULL */
    struct limiter_client *heavy;               /* holds the unit of SHARE_HEAVY from the prefetch of a heavy write on, or NULL */
    struct prefetcher_job *prefetch;            /* NULL: no prefetch is running */
    void (*resume_fn)(struct deferred_call *w); /* called when it leaves its queue */
    api_handler *then_fn;                       /* NULL: the node's result is the response */
    struct proposal proposal;                   /* a write that is not proposed yet; kind 0: none */
    bool is_heavy;                              /* that write is heavy (write_cost.h) */
    bool is_unauthorized;                       /* then_fn authorizes the request */
    bool is_secret;                             /* METHOD_SECRET */
    struct arena decoded;                       /* holds a write that stays decoded until it is applied */
    LIST_ENTRY(deferred_call) abandoned_link;
    size_t message_len;
    uint8_t message[]; /* a copy of the request, unless the call holds it */
};

/* Takes a unit of the priority share if the client has one left. Otherwise the request has already waited in QUEUE_NODE. */
static void enter_node(struct deferred_call *w)
{
    if (api_method_of(w->call)->flags & METHOD_PRIORITY)
        w->priority = limiter_add(w->api->limiter, SHARE_PRIORITY, grpc_call_principal(w->call), loop_now_ns(w->api->loop));
}

static void leave_node(struct deferred_call *w)
{
    w->request = NULL;
    if (w->heavy)
        limiter_remove(w->api->limiter, SHARE_HEAVY, w->heavy, loop_now_ns(w->api->loop));
    w->heavy = NULL;
    if (w->priority)
        limiter_remove(w->api->limiter, SHARE_PRIORITY, w->priority, loop_now_ns(w->api->loop));
    w->priority = NULL;
}

static void deferred_free(struct deferred_call *w)
{
    leave_node(w);
    if (!w->call)
        LIST_REMOVE(w, abandoned_link);
    limiter_drop(w->api->limiter, &w->item, loop_now_ns(w->api->loop));
    arena_fini(&w->decoded);
    if (w->is_secret)
        explicit_bzero(w->message, w->message_len);
    free(w);
}

static struct slice message_of(const struct deferred_call *w)
{
    return slice_of(w->message, w->message_len);
}

/* ---- queues ---- */

static void enqueue(struct deferred_call *w, enum limiter_queue queue, void (*resume_fn)(struct deferred_call *w))
{
    struct api *a = w->api;

    w->resume_fn = resume_fn;
    limiter_enqueue(a->limiter, queue, &w->item, loop_now_ns(a->loop));
    if (!a->deferred->serve.is_queued)
        task_queue(&a->deferred->serve);
}

static struct deferred_call *deferred_of(struct limiter_item *item)
{
    return (struct deferred_call *)((char *)item - offsetof(struct deferred_call, item));
}

static bool is_available(struct api *a, enum limiter_queue queue)
{
    if (queue == QUEUE_RESPONSES)
        return api_has_response_budget(a) || (long_ranges_are_idle(a) && api_take_budget_exemption(a));
    if (queue == QUEUE_TXNS)
        return long_ranges_txn_count(a) < LONG_TXNS_MAX;
    if (queue == QUEUE_SPACE && node_is_freeing_space(a->node))
        return false;
    return queue == QUEUE_LOOP || node_has_capacity(a->node, false);
}

/* Serves a queue until it is empty, its resource is exhausted or its CPU time is used up. */
static void serve_queue(struct api *a, enum limiter_queue queue)
{
    int64_t begun, before, now;
    struct limiter_item *item;

    if (limiter_is_empty(a->limiter, queue))
        return;
    begun = before = clock_thread_ns();

    while (is_available(a, queue) && (item = limiter_next(a->limiter, queue, loop_now_ns(a->loop)))) {
        uint64_t cost = REQUEST_COST + item->bytes + (uint64_t)deferred_of(item)->proposal.operations * OPERATION_COST;
        deferred_of(item)->resume_fn(deferred_of(item));
        now = clock_thread_ns();
        limiter_served(a->limiter, cost + (uint64_t)(now - before), loop_now_ns(a->loop));
        if (now - begun > QUEUE_STEP_NS)
            return;
        before = now;
    }
}

/*
 * Fails requests that have been queued for the node's request timeout. That happens only to a client above its share, unless the
 * member makes no progress at all.
 */
static void expire_queued(struct api *a, enum limiter_queue queue)
{
    struct limiter_item *item;
    struct raft_status raft;

    node_get_raft_status(a->node, &raft);
    while ((item = limiter_oldest(a->limiter, queue)) && node_request_expiry_ns(a->node, item->queued_ns) < loop_now_ns(a->loop)) {
        struct grpc_call *call = deferred_of(item)->call;
        grpc_call_set_data(call, NULL);
        deferred_free(deferred_of(item));
        if (raft.leader)
            api_reject(a, call, queue_limits[queue]);
        else
            api_fail(call, ST_TIMEOUT);
    }
}

static void serve_queues(void *arg)
{
    struct api *a = arg;
    bool has_queued = false;

    for (int queue = 0; queue < LIMITER_QUEUES; queue++) {
        serve_queue(a, queue);
        if (queue != QUEUE_RESPONSES) /* that wait depends on how fast clients read */
            expire_queued(a, queue);
    }
    for (int queue = 0; queue < LIMITER_QUEUES; queue++)
        has_queued |= !limiter_is_empty(a->limiter, queue);
    if (!limiter_is_empty(a->limiter, QUEUE_LOOP))
        task_queue(&a->deferred->serve);
    else if (has_queued)
        task_queue_at(&a->deferred->serve, loop_now_ns(a->loop) + POLL_NS);
}

/*
 * Returns whether this loop iteration has used up its time. Checks the cheap monotonic clock first, and then, at intervals, the
 * thread's CPU time: on a busy machine, time spent in other processes must not make reads wait.
 */
static bool is_iteration_full(struct api *a)
{
    int64_t iteration_ns = loop_now_ns(a->loop), now = clock_monotonic_ns();
    bool is_first = a->deferred->long_iteration.at_ns != iteration_ns;

    if (!is_first && a->deferred->long_iteration.is_full)
        return true;
    if (now - iteration_ns <= ITERATION_NS || (!is_first && now - a->deferred->long_iteration.checked_ns < POLL_NS))
        return false;
    a->deferred->long_iteration.checked_ns = now;
    a->deferred->long_iteration.is_full = !is_first && clock_thread_ns() - a->deferred->long_iteration.thread_ns > ITERATION_NS;
    if (!is_first)
        return a->deferred->long_iteration.is_full;
    a->deferred->long_iteration.at_ns = iteration_ns;
    a->deferred->long_iteration.thread_ns = clock_thread_ns();
    return false;
}

static bool must_wait_for_loop(struct api *a)
{
    return !limiter_is_empty(a->limiter, QUEUE_LOOP) || is_iteration_full(a);
}

static bool must_wait_for_node(const struct api *a, const struct grpc_call *call)
{
    if ((api_method_of(call)->flags & METHOD_PRIORITY) && limiter_can_add(a->limiter, SHARE_PRIORITY, grpc_call_principal(call)))
        return !node_has_capacity(a->node, true); /* many clients may send only priority requests */
    return !limiter_is_empty(a->limiter, QUEUE_NODE) || !node_has_capacity(a->node, false);
}

static bool must_wait_for_space(const struct api *a, const struct grpc_call *call)
{
    return !(api_method_of(call)->flags & METHOD_PRIORITY) &&
           (!limiter_is_empty(a->limiter, QUEUE_SPACE) || node_is_freeing_space(a->node));
}

/* ---- completion ---- */

/* Continues the call. An alarm may have been raised or permissions changed while it waited, so both are checked again. */
static void resume(struct deferred_call *w)
{
    enum status st;
    bool is_local;

    grpc_call_set_data(w->call, NULL);
    limiter_drop(w->api->limiter, &w->item, loop_now_ns(w->api->loop)); /* then_fn may defer the call again */
    st = api_refuses_read(w->api, w->call) ? ST_CORRUPT_CLUSTER : api_identify_caller(w->api, w->call, false);
    if (st == ST_OK && !w->is_unauthorized)
        st = api_authorize(w->api, w->call, message_of(w), false, &is_local);
    if (st == ST_OK)
        w->then_fn(w->api, w->call, message_of(w));
    else
        api_fail(w->call, st);
    decoded_fini(&w->api->write);
    deferred_free(w);
}

/*
 * Holds the read while its client is not reading: one read index completes many reads at once, and all their responses may be large. A
 * later read is still linearizable.
 */
static void resume_or_hold(struct deferred_call *w)
{
    if (!grpc_call_hold_if_full(w->call))
        resume(w);
}

static void reply(struct api *a, struct grpc_call *call, struct slice response)
{
    struct buf message;

    _Static_assert(NODE_ANSWER_HEAD_BYTES == GRPC_FRAME_BYTES, "the head is that of a frame");
    if (api_range_fill_gaps(a, call, response))
        return;
    if (!node_take_response(a->node, response, &message)) {
        api_reply(call, response);
        return;
    }
    grpc_call_take_message(call, &message);
    grpc_call_finish(call, ST_OK, NULL);
}

static void on_node_done(void *arg, enum status st, struct slice response)
{
    struct deferred_call *w = arg;
    bool is_first = w->priority;

    leave_node(w);
    if (!w->call) {
        deferred_free(w);
        return;
    }
    if (st == ST_OK && w->then_fn) {
        if (w->item.client && !is_first && must_wait_for_loop(w->api))
            enqueue(w, QUEUE_LOOP, resume_or_hold);
        else
            resume_or_hold(w);
        return;
    }
    grpc_call_set_data(w->call, NULL);
    if (st == ST_TOO_MANY_REQUESTS)
        api_count_rejection(w->api, w->call, queue_limits[QUEUE_NODE]);
    if (st == ST_OK)
        reply(w->api, w->call, response);
    else
        api_fail(w->call, st);
    deferred_free(w);
}

void api_on_deferred_writable(struct grpc_call *call, void *service_arg)
{
    (void)service_arg;
    resume(grpc_call_data(call));
}

static void deferred_cancel(struct api *a, struct api_pending *p)
{
    struct deferred_call *w = (struct deferred_call *)p;

    if (w->request && w->heavy) { /* it will still be applied, so it remains the client's one heavy write */
        w->call = NULL;
        LIST_INSERT_HEAD(&a->deferred->abandoned, w, abandoned_link);
        return;
    }
    if (w->request)
        node_cancel(a->node, w->request);
    if (w->prefetch)
        prefetcher_cancel(w->prefetch);
    deferred_free(w);
}

static struct deferred_call *deferred_new(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    struct deferred_call *w = mem_alloc(sizeof *w + message.len);

    *w = (struct deferred_call){.pending = {deferred_cancel}, .api = a, .call = call, .then_fn = then_fn, .message_len = message.len};
    w->is_secret = api_method_of(call)->flags & METHOD_SECRET;
    if (message.len)
        memcpy(w->message, message.data, message.len);
    return w;
}

/* Defers a call, and charges the message and `bytes` to its client. Rejects the call and returns NULL if that exceeds its share. */
static struct deferred_call *defer(struct api *a, struct grpc_call *call, struct slice message, size_t bytes, api_handler *then_fn)
{
    struct limiter_item item = {0};
    struct deferred_call *w;

    if (!limiter_hold(a->limiter, grpc_call_principal(call), sizeof *w + message.len + bytes, loop_now_ns(a->loop), &item)) {
        api_reject(a, call, "memory of waiting requests");
        return NULL;
    }
    w = deferred_new(a, call, message, then_fn);
    w->item = item;
    grpc_call_set_data(call, w);
    return w;
}

/* Queues w, which is NULL if the call was rejected. Always returns true, for the api_defer functions. */
static bool defer_in(enum limiter_queue queue, void (*resume_fn)(struct deferred_call *w), struct deferred_call *w)
{
    if (w)
        enqueue(w, queue, resume_fn);
    return true;
}

static void on_submitted(struct grpc_call *call, struct deferred_call *w, enum status st)
{
    struct api *a = w->api;

    if (st == ST_OK) {
        grpc_call_set_data(call, w);
        return;
    }
    grpc_call_set_data(call, NULL);
    deferred_free(w);
    if (st == ST_TOO_MANY_REQUESTS)
        api_reject(a, call, queue_limits[QUEUE_NODE]);
    else
        api_fail(call, st);
}

/* ---- local reads and proposals ---- */

/* Streams cannot wait here, and priority requests must not. A Range is cheap to authorize, and waits afterwards. */
bool api_defer_admission(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    const struct api_method *row = api_method_of(call);
    struct deferred_call *w;

    if (row->flags & (METHOD_STREAMS | METHOD_SERVER_STREAMS | METHOD_PRIORITY) || row->may == api_may_range || row->may == api_may_digest)
        return false;
    if (!(row->flags & METHOD_USES_NODE && must_wait_for_node(a, call)) && !is_iteration_full(a))
        return false;
    w = defer(a, call, message, 0, then_fn);
    if (w)
        w->is_unauthorized = true;
    return defer_in(row->flags & METHOD_USES_NODE ? QUEUE_NODE : QUEUE_LOOP, resume_or_hold, w);
}

bool api_defer_if_loop_busy(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    if (!must_wait_for_loop(a))
        return false;
    return defer_in(QUEUE_LOOP, resume_or_hold, defer(a, call, message, 0, then_fn));
}

/* Submits the proposal. Takes `decoded`, the arena of p->request, if p->lasts. */
static void propose(struct api *a, struct grpc_call *call, const struct proposal *p, struct arena *decoded, bool is_heavy,
                    api_handler *then_fn)
{
    struct deferred_call *w = deferred_new(a, call, slice_of(NULL, 0), then_fn);
    const struct principal *who = grpc_call_principal(call);
    enum status st;

    if (p->lasts)
        arena_take(&w->decoded, decoded);
    enter_node(w);
    if (is_heavy)
        w->heavy = limiter_add(a->limiter, SHARE_HEAVY, who, loop_now_ns(a->loop));
    st = node_submit_proposal(a->node, who, p, is_heavy ? INT64_MAX : grpc_call_deadline_ns(call), on_node_done, w, &w->request);
    if (st == ST_OK && !then_fn)
        node_allow_deferred(w->request);
    on_submitted(call, w, st);
}

static void start_heavy(struct deferred_call *w);
static void propose_now(struct deferred_call *w);

static void on_space_freed(struct deferred_call *w)
{
    if (w->is_heavy)
        enqueue(w, QUEUE_HEAVY, start_heavy);
    else
        propose_now(w);
}

/* Proposes a deferred write. Disk space may have run out while it waited for something else. */
static void propose_now(struct deferred_call *w)
{
    if (node_is_freeing_space(w->api->node) && !(api_method_of(w->call)->flags & METHOD_PRIORITY)) {
        enqueue(w, QUEUE_SPACE, on_space_freed);
        return;
    }
    propose(w->api, w->call, &w->proposal, &w->decoded, w->is_heavy, w->then_fn);
    deferred_free(w);
}

/* Puts a deferred write into the queue that it must wait in, or else proposes it. */
static void schedule_write(struct deferred_call *w)
{
    if (must_wait_for_space(w->api, w->call))
        enqueue(w, QUEUE_SPACE, on_space_freed);
    else if (w->is_heavy)
        enqueue(w, QUEUE_HEAVY, start_heavy);
    else if (must_wait_for_node(w->api, w->call))
        enqueue(w, QUEUE_NODE, propose_now);
    else
        propose_now(w);
}

/* ---- prefetching ---- */

bool api_should_prefetch(struct api *a)
{
    /* A request that has waited for the response budget read its records a moment ago. */
    return !a->deferred->is_fetched && !a->budget.is_granted && prefetcher_is_active(&a->prefetcher);
}

static void resume_prefetched(struct deferred_call *w)
{
    struct api *a = w->api;

    a->deferred->is_fetched = true;
    resume_or_hold(w);
    a->deferred->is_fetched = false;
}

/* Continues through the queues, because many prefetches may complete at once. */
static void on_fetched(void *arg)
{
    struct deferred_call *w = arg;

    w->prefetch = NULL;
    if (w->heavy) { /* it has had its turn */
        leave_node(w);
        propose_now(w);
        return;
    }
    if (!w->proposal.kind && must_wait_for_loop(w->api))
        enqueue(w, QUEUE_LOOP, resume_prefetched);
    else if (!w->proposal.kind)
        resume_prefetched(w);
    else
        schedule_write(w);
}

/* Starts the prefetch. w is NULL if the call was rejected. */
static void wait_for_disk(struct deferred_call *w, struct mvcc_prefetch *missing)
{
    if (w)
        w->prefetch = prefetcher_start(&w->api->prefetcher, grpc_call_principal(w->call), missing, on_fetched, w);
    else
        mvcc_prefetch_free(missing);
}

/* Planning the prefetch of a heavy write takes milliseconds, so that waits for the client's turn too. */
static void start_heavy(struct deferred_call *w)
{
    struct mvcc_prefetch *missing = prefetcher_plan_proposal(&w->api->prefetcher, &w->proposal);

    if (!missing) {
        propose_now(w);
        return;
    }
    w->heavy = limiter_add(w->api->limiter, SHARE_HEAVY, grpc_call_principal(w->call), loop_now_ns(w->api->loop));
    wait_for_disk(w, missing);
}

bool api_defer_for_prefetch(struct api *a, struct grpc_call *call, struct slice message, struct mvcc_prefetch *missing,
                            api_handler *then_fn)
{
    if (!prefetcher_record(&a->prefetcher, missing))
        return false;
    wait_for_disk(defer(a, call, message, 0, then_fn), missing);
    return true;
}

/* Defers a call with everything needed to propose it later. Returns NULL if the call was rejected. */
static struct deferred_call *defer_proposal(struct api *a, struct grpc_call *call, const struct proposal *p, size_t bytes,
                                            api_handler *then_fn)
{
    bool is_held = grpc_call_holds(call, p->payload);
    struct deferred_call *w =
        is_held ? defer(a, call, slice_of(NULL, 0), p->payload.len + bytes, then_fn) : defer(a, call, p->payload, bytes, then_fn);

    if (!w)
        return NULL;
    w->proposal = *p;
    if (!is_held)
        w->proposal.payload = message_of(w);
    if (p->lasts)
        arena_take(&w->decoded, &a->write.arena);
    else
        w->proposal.request = NULL;
    return w;
}

void api_propose_then(struct api *a, struct grpc_call *call, const struct proposal *p, api_handler *then_fn)
{
    unsigned cost = write_cost_estimate(a, p);
    bool is_heavy = cost >= HEAVY_WRITE_KEYS;
    struct mvcc_prefetch *missing = is_heavy ? NULL : prefetcher_plan_proposal(&a->prefetcher, p);
    bool is_quick = !missing && !is_heavy;
    struct proposal counted = *p;
    struct deferred_call *w;

    limiter_charge_work(a->limiter, grpc_call_principal(call), p->operations / REQUEST_OPERATIONS, loop_now_ns(a->loop));
    counted.lasts &= !is_heavy; /* a heavy write can outlive its call, which holds the request */
    if (!is_heavy)              /* many writes of moderate cost make the node busy, as many operations do */
        counted.operations += cost;
    if (is_quick && !must_wait_for_space(a, call) && !must_wait_for_node(a, call)) {
        propose(a, call, &counted, &a->write.arena, false, then_fn);
        return;
    }
    w = defer_proposal(a, call, &counted, mvcc_prefetch_memory(missing), then_fn);
    if (w)
        w->is_heavy = is_heavy;
    if (missing)
        wait_for_disk(w, missing);
    else if (w)
        schedule_write(w);
}

void api_propose_decoded(struct api *a, struct grpc_call *call)
{
    struct proposal p = a->write.proposal;

    p.lasts = grpc_call_holds(call, p.payload) && decoded_is_small(&a->write);
    api_propose_then(a, call, &p, NULL);
    decoded_fini(&a->write);
}

void api_propose(struct api *a, struct grpc_call *call, enum command_kind kind, struct slice payload)
{
    api_propose_then(a, call, &(struct proposal){.kind = kind, .payload = payload}, NULL);
}

static void read_now(struct deferred_call *w)
{
    enter_node(w);
    on_submitted(w->call, w, node_read(w->api->node, grpc_call_deadline_ns(w->call), on_node_done, w, &w->request));
}

void api_read(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    struct deferred_call *w = defer(a, call, message, 0, then_fn);

    if (w && must_wait_for_node(a, call))
        enqueue(w, QUEUE_NODE, read_now);
    else if (w)
        read_now(w);
}

static void resume_large(struct deferred_call *w)
{
    struct api *a = w->api;

    a->budget.is_granted = true;
    resume_or_hold(w);
    a->budget.is_granted = false;
}

bool api_defer_large_response(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn, size_t response_bytes)
{
    if (a->budget.is_granted || response_bytes <= SMALL_RESPONSE_BYTES || api_has_response_budget(a))
        return false;
    return defer_in(QUEUE_RESPONSES, resume_large, defer(a, call, message, 0, then_fn));
}

bool api_defer_long_txn(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    if (a->budget.is_granted || long_ranges_txn_count(a) < LONG_TXNS_MAX ||
        limiter_can_add(a->limiter, SHARE_LONG_TXNS, grpc_call_principal(call)))
        return false;
    return defer_in(QUEUE_TXNS, resume_or_hold, defer(a, call, message, 0, then_fn));
}

void api_hold_cluster_version(struct api *a, struct grpc_call *call, bool is_on, api_handler *then_fn)
{
    struct deferred_call *w = deferred_new(a, call, slice_of(NULL, 0), then_fn);

    api_log_admin_call(call);
    on_submitted(call, w,
                 node_hold_version(a->node, grpc_call_principal(call), is_on, grpc_call_deadline_ns(call), on_node_done, w, &w->request));
}

void api_transfer_leader(struct api *a, struct grpc_call *call, uint64_t to)
{
    struct deferred_call *w = deferred_new(a, call, slice_of(NULL, 0), NULL);

    api_log_admin_call(call);
    on_submitted(call, w, node_transfer_leader(a->node, to, grpc_call_deadline_ns(call), on_node_done, w, &w->request));
}

void deferred_calls_init(struct api *a)
{
    a->deferred = mem_zero(sizeof *a->deferred);
    task_init(&a->deferred->serve, node_scheduler(a->node), TASK_RESPONSE, serve_queues, a);
}

void deferred_calls_fini(struct api *a)
{
    while (!LIST_EMPTY(&a->deferred->abandoned)) {
        node_cancel(a->node, LIST_FIRST(&a->deferred->abandoned)->request);
        deferred_free(LIST_FIRST(&a->deferred->abandoned));
    }
    task_cancel(&a->deferred->serve);
    free(a->deferred);
}
