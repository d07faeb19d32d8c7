/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Unary calls that wait: for the node, and before that, when more is asked than is done, for their turn (limiter.h). Turns are for three
 * things: space that history makes for writes, a place in the node, where nobody can be passed over any more, and time on the loop.
 */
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

#define ROUND_NS (5 * NS_PER_MS)  /* of the loop, after which reads wait for the next one */
#define TURNS_NS (5 * NS_PER_MS)  /* of a round, for each queue */
#define LOOK_NS (1 * NS_PER_MS)   /* whether the node has room again, or the round is full */
#define SMALL_ANSWER_BYTES 65536u /* goes out in any case */
#define REQUEST_COST 10000u       /* of a turn, beside its time in ns and the bytes of the request */

struct deferred_calls {
    struct task next_turn; /* serves the queues */
    bool is_fetched;             /* the request being handled has just been prefetched */
    struct {
        int64_t at_ns;     /* identifies the loop iteration */
        int64_t thread_ns; /* CPU time of this thread when the iteration was found to be long */
        int64_t looked_ns; /* the last check */
    } long_round;
};

struct wait {
    struct api_pending pending;
    struct limiter_item item; /* nobody's without a message */
    struct api *api;
    struct grpc_call *call;
    struct node_request *request;    /* NULL: the node is done with it, or was not asked yet */
    struct limiter_client *first;    /* whose share of what comes first (METHOD_FIRST) it takes in the node; NULL: nobody's */
    struct fetch_job *fetching;      /* NULL: nothing is on its way from the disk */
    void (*turn_fn)(struct wait *w); /* of one that waits for its turn */
    api_handler *then_fn;             /* NULL: the node gives the answer */
    struct proposal proposal;        /* of a write that waits for its turn; kind 0: it is none */
    bool is_secret;                  /* METHOD_SECRET */
    struct arena decoded;            /* of a write's request that stays decoded until it is applied */
    size_t message_len;
    uint8_t message[]; /* to go on with, unless the call holds it */
};

/* What is on its way to the node takes a part of that share, if there is any; else it had its turn. */
static void enter_node(struct wait *w)
{
    if (api_row_of(w->call)->flags & METHOD_FIRST)
        w->first = limiter_add(w->api->limiter, ROOM_FIRST, grpc_call_principal(w->call), loop_now_ns(w->api->loop));
}

static void leave_node(struct wait *w)
{
    w->request = NULL;
    if (w->first)
        limiter_remove(w->api->limiter, ROOM_FIRST, w->first, loop_now_ns(w->api->loop));
    w->first = NULL;
}

static void wait_free(struct wait *w)
{
    leave_node(w);
    limiter_drop(w->api->limiter, &w->item, loop_now_ns(w->api->loop));
    arena_fini(&w->decoded);
    if (w->is_secret)
        explicit_bzero(w->message, w->message_len);
    free(w);
}

static struct slice message_of(const struct wait *w)
{
    return slice_of(w->message, w->message_len);
}

/* ---- turns ---- */

static void enqueue(struct wait *w, enum limiter_queue queue, void (*turn_fn)(struct wait *w))
{
    struct api *a = w->api;

    w->turn_fn = turn_fn;
    limiter_enqueue(a->limiter, queue, &w->item, loop_now_ns(a->loop));
    if (!a->deferred->next_turn.is_queued)
        task_queue(&a->deferred->next_turn);
}

static struct wait *wait_of(struct limiter_item *item)
{
    return (struct wait *)((char *)item - offsetof(struct wait, item));
}

static bool may_go_on(struct api *a, enum limiter_queue queue)
{
    if (queue == QUEUE_ANSWERS)
        return api_has_room_for_answers(a) || (long_ranges_are_idle(a) && api_may_pass_full_room(a));
    if (queue == QUEUE_TXNS)
        return long_ranges_txn_count(a) < LONG_TXNS_MAX;
    if (queue == QUEUE_SPACE && node_makes_room(a->node))
        return false;
    return queue == QUEUE_LOOP || node_keeps_up(a->node, false);
}

/* Until the queue is empty, what it is for is used up, or others must have the loop. Time that other processes had is not counted. */
static void give_turns_of(struct api *a, enum limiter_queue queue)
{
    int64_t begun, before, now;
    struct limiter_item *item;

    if (limiter_is_empty(a->limiter, queue))
        return;
    begun = before = clock_thread_ns();

    while (may_go_on(a, queue) && (item = limiter_next(a->limiter, queue))) {
        size_t bytes = item->bytes;
        wait_of(item)->turn_fn(wait_of(item));
        now = clock_thread_ns();
        limiter_served(a->limiter, REQUEST_COST + bytes + (uint64_t)(now - before), loop_now_ns(a->loop));
        if (now - begun > TURNS_NS)
            return;
        before = now;
    }
}

/* As long as the node would let a request wait. Only who asks for more than his share comes to that, unless nothing is done at all. */
static void refuse_late(struct api *a, enum limiter_queue queue)
{
    int64_t latest = loop_now_ns(a->loop) - node_request_timeout_ns(a->node);
    struct limiter_item *item;
    struct raft_status raft;

    node_get_raft_status(a->node, &raft);
    while ((item = limiter_oldest(a->limiter, queue)) && item->queued_ns < latest) {
        struct grpc_call *call = wait_of(item)->call;
        grpc_call_set_data(call, NULL);
        wait_free(wait_of(item));
        if (raft.leader)
            api_refuse(a, call);
        else
            api_fail(call, ST_TIMEOUT);
    }
}

static void api_give_turns(void *arg)
{
    struct api *a = arg;

    for (int queue = 0; queue < LIMITER_QUEUES; queue++) {
        give_turns_of(a, queue);
        if (queue != QUEUE_ANSWERS) /* how long that takes is the clients' own matter */
            refuse_late(a, queue);
    }
    if (!limiter_is_empty(a->limiter, QUEUE_LOOP))
        task_queue(&a->deferred->next_turn);
    else if (!limiter_is_empty(a->limiter, QUEUE_NODE) || !limiter_is_empty(a->limiter, QUEUE_ANSWERS) ||
             !limiter_is_empty(a->limiter, QUEUE_TXNS) || !limiter_is_empty(a->limiter, QUEUE_SPACE))
        task_queue_at(&a->deferred->next_turn, loop_now_ns(a->loop) + LOOK_NS);
}

/*
 * By the clock first, which is cheap; and then, now and then, by what this thread has had of the processor: on a busy machine others run
 * meanwhile, and who waits for nothing loses time.
 */
static bool is_round_full(struct api *a)
{
    int64_t round = loop_now_ns(a->loop), now = clock_monotonic_ns();
    bool is_first = a->deferred->long_round.at_ns != round;

    if (now - round <= ROUND_NS || (!is_first && now - a->deferred->long_round.looked_ns < LOOK_NS))
        return false;
    a->deferred->long_round.looked_ns = now;
    if (!is_first)
        return clock_thread_ns() - a->deferred->long_round.thread_ns > ROUND_NS;
    a->deferred->long_round.at_ns = round;
    a->deferred->long_round.thread_ns = clock_thread_ns();
    return false;
}

static bool must_wait_for_loop(struct api *a)
{
    return !limiter_is_empty(a->limiter, QUEUE_LOOP) || is_round_full(a);
}

static bool must_wait_for_node(const struct api *a, const struct grpc_call *call)
{
    if ((api_row_of(call)->flags & METHOD_FIRST) && limiter_has_room(a->limiter, ROOM_FIRST, grpc_call_principal(call)))
        return !node_keeps_up(a->node, true); /* many ask for nothing else */
    return !limiter_is_empty(a->limiter, QUEUE_NODE) || !node_keeps_up(a->node, false);
}

static bool must_wait_for_space(const struct api *a, const struct grpc_call *call)
{
    return !(api_row_of(call)->flags & METHOD_FIRST) && (!limiter_is_empty(a->limiter, QUEUE_SPACE) || node_makes_room(a->node));
}

/* ---- what is waited for ---- */

/* An alarm may have come while it waited, or what he may have changed. */
static void answer_read(struct wait *w)
{
    enum status st;
    bool is_local;

    grpc_call_set_data(w->call, NULL);
    limiter_drop(w->api->limiter, &w->item, loop_now_ns(w->api->loop)); /* it may wait for something else now */
    st = api_is_refused(w->api, w->call) ? ST_CORRUPT_CLUSTER : api_judge(w->api, w->call, message_of(w), false, &is_local);
    if (st == ST_OK)
        w->then_fn(w->api, w->call, message_of(w));
    else
        api_fail(w->call, st);
    decoded_fini(&w->api->write);
    wait_free(w);
}

/* A round of reads is over at once, and the answers of all of them may be large. A later read is linearizable, too. */
static void answer_or_hold(struct wait *w)
{
    if (grpc_call_is_full(w->call))
        grpc_call_hold(w->call);
    else
        answer_read(w);
}

static void reply(struct api *a, struct grpc_call *call, struct slice answer)
{
    struct buf message;

    _Static_assert(NODE_ANSWER_HEAD_BYTES == GRPC_FRAME_BYTES, "the head is that of a frame");
    if (api_range_fill_gaps(a, call, answer))
        return;
    if (!node_take_answer(a->node, answer, &message)) {
        api_reply(a, call, answer);
        return;
    }
    api_charge_answer(a, call, answer.len);
    grpc_call_take_message(call, &message);
    grpc_call_finish(call, ST_OK, NULL);
}

static void on_node_done(void *arg, enum status st, struct slice answer)
{
    struct wait *w = arg;
    bool is_first = w->first;

    leave_node(w);
    if (st == ST_OK && w->then_fn) {
        if (w->item.client && !is_first && must_wait_for_loop(w->api))
            enqueue(w, QUEUE_LOOP, answer_or_hold);
        else
            answer_or_hold(w);
        return;
    }
    grpc_call_set_data(w->call, NULL);
    if (st == ST_TOO_MANY_REQUESTS)
        api_count_refusal(w->api, w->call);
    if (st == ST_OK)
        reply(w->api, w->call, answer);
    else
        api_fail(w->call, st);
    wait_free(w);
}

/* Only reads that are held are told. */
void api_on_room_for_answer(struct grpc_call *call, void *service_arg)
{
    (void)service_arg;
    answer_read(grpc_call_data(call));
}

static void wait_cancel(struct api *a, struct api_pending *p)
{
    struct wait *w = (struct wait *)p;

    if (w->request)
        node_cancel(a->node, w->request);
    if (w->fetching)
        fetch_cancel(w->fetching);
    wait_free(w);
}

static struct wait *wait_new(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    struct wait *w = mem_alloc(sizeof *w + message.len);

    *w = (struct wait){.pending = {wait_cancel}, .api = a, .call = call, .then_fn = then_fn, .message_len = message.len};
    w->is_secret = api_row_of(call)->flags & METHOD_SECRET;
    if (message.len)
        memcpy(w->message, message.data, message.len);
    return w;
}

/* With its request, and so many bytes that it takes elsewhere. NULL: the client has more than his share waiting, and is told so. */
static struct wait *wait_with_more(struct api *a, struct grpc_call *call, struct slice message, size_t bytes, api_handler *then_fn)
{
    struct limiter_item item = {0};
    struct wait *w;

    if (!limiter_hold(a->limiter, grpc_call_principal(call), sizeof *w + message.len + bytes, loop_now_ns(a->loop), &item)) {
        api_refuse(a, call);
        return NULL;
    }
    w = wait_new(a, call, message, then_fn);
    w->item = item;
    grpc_call_set_data(call, w);
    return w;
}

static struct wait *wait_with(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    return wait_with_more(a, call, message, 0, then_fn);
}

static void wait_begun(struct grpc_call *call, struct wait *w, enum status st)
{
    struct api *a = w->api;

    if (st == ST_OK) {
        grpc_call_set_data(call, w);
        return;
    }
    grpc_call_set_data(call, NULL);
    wait_free(w);
    if (st == ST_TOO_MANY_REQUESTS)
        api_refuse(a, call);
    else
        api_fail(call, st);
}

/* ---- for the services ---- */

bool api_awaits_turn(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    struct wait *w;

    if (!must_wait_for_loop(a))
        return false;
    w = wait_with(a, call, message, then_fn);
    if (w)
        enqueue(w, QUEUE_LOOP, answer_or_hold);
    return true;
}

/* decoded: the arena of p->request. It is taken if p->lasts. */
static void propose(struct api *a, struct grpc_call *call, const struct proposal *p, struct arena *decoded, api_handler *then_fn)
{
    struct wait *w = wait_new(a, call, slice_of(NULL, 0), then_fn);
    enum status st;

    if (p->lasts)
        arena_take(&w->decoded, decoded);
    enter_node(w);
    st = node_take_proposal(a->node, grpc_call_principal(call), p, grpc_call_deadline_ns(call), on_node_done, w, &w->request);
    if (st == ST_OK && !then_fn)
        node_allow_later(w->request);
    wait_begun(call, w, st);
}

/* It may have waited for something else when space ran out. */
static void propose_now(struct wait *w)
{
    if (node_makes_room(w->api->node) && !(api_row_of(w->call)->flags & METHOD_FIRST)) {
        enqueue(w, QUEUE_SPACE, propose_now);
        return;
    }
    propose(w->api, w->call, &w->proposal, &w->decoded, w->then_fn);
    wait_free(w);
}

/* ---- what is on the disk alone ---- */

bool api_asks_what_is_missing(struct api *a)
{
    /* What has its turn was read a moment ago. */
    return !a->deferred->is_fetched && !a->budget.is_granted && fetches_are_of_use(&a->fetches);
}

static void answer_fetched(struct wait *w)
{
    struct api *a = w->api;

    a->deferred->is_fetched = true;
    answer_or_hold(w);
    a->deferred->is_fetched = false;
}

/* Many may come at once. */
static void on_fetched(void *arg)
{
    struct wait *w = arg;

    w->fetching = NULL;
    if (!w->proposal.kind && must_wait_for_loop(w->api))
        enqueue(w, QUEUE_LOOP, answer_fetched);
    else if (!w->proposal.kind)
        answer_fetched(w);
    else if (must_wait_for_space(w->api, w->call))
        enqueue(w, QUEUE_SPACE, propose_now);
    else if (must_wait_for_node(w->api, w->call))
        enqueue(w, QUEUE_NODE, propose_now);
    else
        propose_now(w);
}

/* w NULL: it was refused. */
static void wait_for_disk(struct wait *w, struct mvcc_fetch *missing)
{
    if (w)
        w->fetching = fetch_start(&w->api->fetches, grpc_call_principal(w->call), missing, on_fetched, w);
    else
        mvcc_fetch_free(missing);
}

bool api_awaits_disk(struct api *a, struct grpc_call *call, struct slice message, struct mvcc_fetch *missing, api_handler *then_fn)
{
    if (!fetches_note(&a->fetches, missing))
        return false;
    wait_for_disk(wait_with(a, call, message, then_fn), missing);
    return true;
}

/* With what it takes to propose it later. NULL: as wait_with_more. */
static struct wait *wait_with_proposal(struct api *a, struct grpc_call *call, const struct proposal *p, size_t bytes, api_handler *then_fn)
{
    bool is_held = grpc_call_holds(call, p->payload);
    struct wait *w = is_held ? wait_with_more(a, call, slice_of(NULL, 0), p->payload.len + bytes, then_fn)
                             : wait_with_more(a, call, p->payload, bytes, then_fn);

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
    struct mvcc_fetch *missing = fetches_for_proposal(&a->fetches, p);
    struct wait *w;

    if (!missing && !must_wait_for_space(a, call) && !must_wait_for_node(a, call)) {
        propose(a, call, p, &a->write.arena, then_fn);
        return;
    }
    w = wait_with_proposal(a, call, p, mvcc_fetch_memory(missing), then_fn);
    if (missing)
        wait_for_disk(w, missing);
    else if (w)
        enqueue(w, must_wait_for_space(a, call) ? QUEUE_SPACE : QUEUE_NODE, propose_now);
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

static void read_now(struct wait *w)
{
    enter_node(w);
    wait_begun(w->call, w, node_read(w->api->node, grpc_call_deadline_ns(w->call), on_node_done, w, &w->request));
}

void api_read(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    struct wait *w = wait_with(a, call, message, then_fn);

    if (w && must_wait_for_node(a, call))
        enqueue(w, QUEUE_NODE, read_now);
    else if (w)
        read_now(w);
}

static void answer_large(struct wait *w)
{
    struct api *a = w->api;

    a->budget.is_granted = true;
    answer_or_hold(w);
    a->budget.is_granted = false;
}

bool api_put_off(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn, size_t answer_bytes)
{
    struct wait *w;

    if (a->budget.is_granted || answer_bytes <= SMALL_ANSWER_BYTES || api_has_room_for_answers(a))
        return false;
    w = wait_with(a, call, message, then_fn);
    if (w)
        enqueue(w, QUEUE_ANSWERS, answer_large);
    return true;
}

bool api_awaits_long_txns(struct api *a, struct grpc_call *call, struct slice message, api_handler *then_fn)
{
    struct wait *w;

    if (a->budget.is_granted || long_ranges_txn_count(a) < LONG_TXNS_MAX)
        return false;
    w = wait_with(a, call, message, then_fn);
    if (w)
        enqueue(w, QUEUE_TXNS, answer_or_hold);
    return true;
}

void api_hold_level(struct api *a, struct grpc_call *call, bool is_on, api_handler *then_fn)
{
    struct wait *w = wait_new(a, call, slice_of(NULL, 0), then_fn);

    api_tell_act(call);
    wait_begun(call, w,
               node_hold_level(a->node, grpc_call_principal(call), is_on, grpc_call_deadline_ns(call), on_node_done, w, &w->request));
}

void api_transfer_leader(struct api *a, struct grpc_call *call, uint64_t to)
{
    struct wait *w = wait_new(a, call, slice_of(NULL, 0), NULL);

    api_tell_act(call);
    wait_begun(call, w, node_transfer_leader(a->node, to, grpc_call_deadline_ns(call), on_node_done, w, &w->request));
}

void deferred_calls_init(struct api *a)
{
    a->deferred = mem_zero(sizeof *a->deferred);
    task_init(&a->deferred->next_turn, node_scheduler(a->node), TASK_RESPONSE, api_give_turns, a);
}

void deferred_calls_fini(struct api *a)
{
    task_cancel(&a->deferred->next_turn);
    free(a->deferred);
}
