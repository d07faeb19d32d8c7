/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ranges too long for one turn of the loop. One slice of one of them is read in a round, in turn, so that whoever else uses this node
 * waits a millisecond or two, however many keys are listed and by however many clients.
 */
#include "raftd/api/dispatch/long_range.h"

#include <stdlib.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "net/grpc/grpc_text.h"
#include "proto/wire.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/core/reply.h"
#include "raftd/state/kv/kv_deferred.h"

enum { STREAM_RANGE_RESPONSE = 1 }; /* of RangeStreamResponse */

#define ROOM_NS (10 * NS_PER_MS)   /* until it is looked whether there is room for answers again */
#define STALLED_NS (30 * NS_PER_S) /* who takes nothing for so long keeps no compaction from its work any more */

struct long_range {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct limiter_client *client;   /* holds a unit of SHARE_LONG_RANGES */
    bool has_txn_share;              /* and one of SHARE_LONG_TXNS */
    struct kv_range range;
    struct arena request;            /* of a transaction */
    struct buf answer;               /* behind room for a frame's head; in parts: empty between two of them */
    struct buf larger;               /* where the answer is being moved to, once it has outgrown its memory */
    bool parked;                     /* in the other list, until its client has taken what it was sent, or its next slice is in memory */
    struct prefetcher_job *fetching; /* NULL: nothing is on its way */
    bool is_fetched;                 /* the next slice may be read */
    bool is_let_go;                  /* though there is no room */
    struct loop_timer stalled;
    TAILQ_ENTRY(long_range) link;
};

TAILQ_HEAD(long_range_list, long_range);

struct long_ranges {
    struct long_range_list ready, parked;
    struct task next_slice;
    unsigned txn_count; /* in both lists */
};

static void park(struct api *a, struct long_range *l, bool parked)
{
    if (l->parked == parked)
        return;
    l->parked = parked;
    TAILQ_REMOVE(parked ? &a->ranges->ready : &a->ranges->parked, l, link);
    TAILQ_INSERT_TAIL(parked ? &a->ranges->parked : &a->ranges->ready, l, link);
}

/* Returns what the range counts against the response budget. */
static size_t held_bytes(const struct long_range *l)
{
    return buf_len(&l->answer) + buf_len(&l->larger) + l->range.heap_bytes;
}

/* A stream holds one part at a time, and so needs no budget. One that sorts holds all keys, like a single response. */
static bool is_paced_by_client(const struct long_range *l)
{
    return l->range.in_parts && !l->range.sorted;
}

static void long_range_free(struct api *a, struct long_range *l)
{
    if (l->fetching)
        prefetcher_cancel(l->fetching);
    TAILQ_REMOVE(l->parked ? &a->ranges->parked : &a->ranges->ready, l, link);
    loop_timer_cancel(a->loop, &l->stalled);
    a->budget.building_bytes -= held_bytes(l);
    a->ranges->txn_count -= l->range.txn != NULL;
    if (l->has_txn_share)
        limiter_remove(a->limiter, SHARE_LONG_TXNS, l->client, loop_now_ns(a->loop));
    limiter_remove(a->limiter, SHARE_LONG_RANGES, l->client, loop_now_ns(a->loop));
    kv_range_fini(&l->range);
    arena_fini(&l->request);
    buf_fini(&l->answer);
    buf_fini(&l->larger);
    free(l);
}

static void on_stalled(void *arg)
{
    struct long_range *l = arg;

    kv_range_let_go(&l->range);
}

static void long_range_cancel(struct api *a, struct api_pending *p)
{
    long_range_free(a, (struct long_range *)p);
}

static void go_on_soon(struct api *a)
{
    if (!TAILQ_EMPTY(&a->ranges->ready))
        task_queue(&a->ranges->next_slice);
}

static void long_range_end(struct api *a, struct long_range *l, enum status st)
{
    struct grpc_call *call = l->call;

    grpc_call_set_data(call, NULL);
    if (st == ST_OK && buf_len(&l->answer)) {
        a->budget.building_bytes -= buf_len(&l->answer);
        grpc_call_charge(call, 0);
        grpc_call_take_message(call, &l->answer);
    }
    long_range_free(a, l);
    grpc_call_finish(call, st, NULL);
}

/* ---- what is on the disk ---- */

static void on_fetched(void *arg)
{
    struct long_range *l = arg;

    l->fetching = NULL;
    l->is_fetched = true;
    park(l->api, l, false);
    go_on_soon(l->api);
}

/* Its next slice must be in memory. One that is let go without room keeps its place meanwhile, so that no other is. */
static bool awaits_disk(struct long_range *l)
{
    struct prefetcher *f = &l->api->prefetcher;
    struct mvcc_prefetch *missing = NULL;

    if (!l->is_fetched && prefetcher_is_active(f))
        missing = prefetcher_record(f, kv_range_prefetch(&l->range, KV_RANGE_SLICE_KEYS, NULL));
    l->is_fetched = false;
    if (!missing)
        return false;
    l->fetching = prefetcher_start(f, grpc_call_principal(l->call), missing, on_fetched, l);
    park(l->api, l, !l->is_let_go);
    return true;
}

/* ---- slices ---- */

/* One message of a stream: a RangeResponse in a RangeStreamResponse. */
static enum status send_part(struct long_range *l)
{
    size_t opened;
    enum status st;

    (void)buf_reserve(&l->answer, GRPC_FRAME_BYTES);
    buf_commit(&l->answer, GRPC_FRAME_BYTES);
    opened = wire_open(&l->answer, STREAM_RANGE_RESPONSE);
    st = kv_range_step(&l->range, KV_RANGE_SLICE_KEYS, &l->answer);
    if (st == ST_OK) {
        wire_close(&l->answer, opened);
        grpc_call_take_message(l->call, &l->answer);
    } else {
        buf_fini(&l->answer);
    }
    return st;
}

static enum status step(struct api *a, struct long_range *l)
{
    size_t before = held_bytes(l);
    enum status st = l->range.in_parts ? send_part(l) : kv_range_step(&l->range, KV_RANGE_SLICE_KEYS, &l->answer);

    a->budget.building_bytes = a->budget.building_bytes - before + held_bytes(l);
    grpc_call_charge(l->call, held_bytes(l));
    return st;
}

/* Has a long answer room for its next slice? If not, this turn is for moving some of it to where it has. */
static bool has_room_for_slice(struct api *a, struct long_range *l)
{
    size_t slice_bytes =
        2 * KV_RANGE_SLICE_BYTES + node_limits(a->node)->request_bytes_max; /* with its numbers, and the value that ends it */
    size_t ahead = 0;
    bool has_room;

    if (buf_len(&l->answer) < KV_RANGE_SLICE_BYTES || l->answer.cap - l->answer.end >= slice_bytes)
        return true;
    if (l->is_let_go) /* it can become the largest response, which must not be copied; untouched pages take no memory */
        ahead = node_response_bytes_max(a->node);
    else if (a->budget.building_bytes < 2 * buf_len(&l->answer)) /* one of many takes no more than it needs */
        ahead = kv_range_guess_rest(&l->range, buf_len(&l->answer));
    a->budget.building_bytes -= buf_len(&l->larger);
    has_room = buf_reserve_in_steps(&l->answer, slice_bytes + ahead, ANSWER_MOVE_BYTES, &l->larger);
    a->budget.building_bytes += buf_len(&l->larger);
    return has_room;
}

/* Behind the others, if there is room for what all of them become. */
static void wait_for_next_turn(struct api *a, struct long_range *l)
{
    loop_timer_set(a->loop, &l->stalled, loop_now_ns(a->loop) + STALLED_NS);
    if (l->is_let_go)
        return;
    park(a, l, true);
    if (!is_paced_by_client(l) || !grpc_call_is_full(l->call))
        park(a, l, false);
}

/* A write is done, and its client has to learn that: its answer waits only for what he himself has not taken. */
static bool needs_no_room(const struct long_range *l)
{
    return is_paced_by_client(l) || (l->range.deferred && !l->fetching && !grpc_call_is_full(l->call));
}

/*
 * Who has the next slice. Without room for more answers the first is finished, and then the next, as long as clients take what there is; after
 * that only those go on which are sent in parts, and answers of writes, one after the other. NULL: there is none.
 */
static struct long_range *next_range(struct api *a)
{
    struct long_range *l = TAILQ_FIRST(&a->ranges->ready);

    if (l && !l->fetching) { /* else it was let go, and has its place until it can go on */
        if (is_paced_by_client(l) || l->is_let_go || api_has_response_budget(a))
            return l;
        if (grpc_server_unsent_bytes(a->server) < api_response_budget(a) / 2 || api_take_budget_exemption(a)) {
            l->is_let_go = true;
            return l;
        }
    }
    while (l && !needs_no_room(l))
        l = TAILQ_NEXT(l, link);
    if (l && l->range.deferred)
        l->is_let_go = true;
    return l;
}

/* Moves the client's other ranges behind those of all other clients, so that clients take turns and not ranges. */
static void yield_to_other_clients(struct api *a, const struct long_range *served)
{
    struct long_range_list own = TAILQ_HEAD_INITIALIZER(own);
    struct long_range *l, *next;

    for (l = TAILQ_FIRST(&a->ranges->ready); l; l = next) {
        next = TAILQ_NEXT(l, link);
        if (l != served && l->client == served->client && !l->is_let_go) {
            TAILQ_REMOVE(&a->ranges->ready, l, link);
            TAILQ_INSERT_TAIL(&own, l, link);
        }
    }
    TAILQ_CONCAT(&a->ranges->ready, &own, link);
}

static void read_slice_now(struct api *a, struct long_range *l)
{
    enum status st;

    api_charge_work(a, l->call, 1, 0);
    st = step(a, l);
    if (st != ST_OK || kv_range_is_done(&l->range))
        long_range_end(a, l, st);
    else
        wait_for_next_turn(a, l);
    go_on_soon(a);
}

static void next_slice(void *arg)
{
    struct api *a = arg;
    struct long_range *l = next_range(a);

    if (!l) { /* the last one was canceled meanwhile, or waits for room */
        if (!TAILQ_EMPTY(&a->ranges->ready))
            task_queue_at(&a->ranges->next_slice, loop_now_ns(a->loop) + ROOM_NS);
        return;
    }
    if (!has_room_for_slice(a, l)) {
        wait_for_next_turn(a, l);
        go_on_soon(a);
        return;
    }
    if (awaits_disk(l)) {
        go_on_soon(a);
        return;
    }
    yield_to_other_clients(a, l);
    read_slice_now(a, l);
}

/* They read a revision that the new store has as well, and hold no place in the old one but a key. */
void api_range_on_restored(struct api *a, struct mvcc *store)
{
    struct long_range *l;

    TAILQ_FOREACH (l, &a->ranges->ready, link)
        kv_range_on_restored(&l->range, store);
    TAILQ_FOREACH (l, &a->ranges->parked, link)
        kv_range_on_restored(&l->range, store);
}

static struct long_range *long_range_new(struct api *a, struct grpc_call *call, struct kv_range *x)
{
    struct long_range *l = mem_zero(sizeof *l);

    l->pending.cancel_fn = long_range_cancel;
    l->api = a;
    l->call = call;
    l->client = limiter_add(a->limiter, SHARE_LONG_RANGES, grpc_call_principal(call), loop_now_ns(a->loop));
    loop_timer_init(&l->stalled, on_stalled, l);
    l->range = *x;
    kv_range_keep(&l->range);
    if (x->txn) {
        arena_take(&l->request, &a->arena);
        a->ranges->txn_count++;
        l->has_txn_share = limiter_add(a->limiter, SHARE_LONG_TXNS, grpc_call_principal(call), loop_now_ns(a->loop));
    }
    l->is_let_go = a->budget.is_granted && !api_has_response_budget(a);
    TAILQ_INSERT_TAIL(&a->ranges->ready, l, link);
    grpc_call_set_data(call, l);
    return l;
}

void api_range_stream(struct api *a, struct grpc_call *call, struct kv_range *x)
{
    x->in_parts = true;
    read_slice_now(a, long_range_new(a, call, x));
}

void api_range_stream_on_writable(struct grpc_call *call, void *service_arg)
{
    struct long_range *l = grpc_call_data(call);
    struct api *a = service_arg;

    if (l->fetching)
        return;
    park(a, l, false);
    go_on_soon(a);
}

void api_range_continue(struct api *a, struct grpc_call *call, struct kv_range *x)
{
    struct long_range *l = long_range_new(a, call, x);

    (void)buf_reserve(&l->answer, GRPC_FRAME_BYTES + buf_len(&a->answer));
    buf_commit(&l->answer, GRPC_FRAME_BYTES);
    l->range.answer_at += GRPC_FRAME_BYTES;
    buf_append_slice(&l->answer, buf_slice(&a->answer));
    a->budget.building_bytes += held_bytes(l);
    grpc_call_charge(call, held_bytes(l));
    go_on_soon(a);
}

bool api_range_fill_gaps(struct api *a, struct grpc_call *call, struct slice answer)
{
    struct kv_deferred *later = node_deferred_response(a->node, answer);
    struct kv_range x;

    if (!later)
        return false;
    kv_range_init_deferred(&x, later, answer, api_response_buffer(a));
    api_range_continue(a, call, &x);
    return true;
}

bool long_ranges_are_idle(const struct api *a)
{
    return TAILQ_EMPTY(&a->ranges->ready);
}

unsigned long_ranges_txn_count(const struct api *a)
{
    return a->ranges->txn_count;
}

void long_ranges_init(struct api *a)
{
    a->ranges = mem_zero(sizeof *a->ranges);
    TAILQ_INIT(&a->ranges->ready);
    TAILQ_INIT(&a->ranges->parked);
    task_init(&a->ranges->next_slice, node_scheduler(a->node), TASK_RESPONSE, next_slice, a);
}

void long_ranges_fini(struct api *a)
{
    INVARIANT(TAILQ_EMPTY(&a->ranges->ready) && TAILQ_EMPTY(&a->ranges->parked)); /* the calls are gone */
    task_cancel(&a->ranges->next_slice);
    free(a->ranges);
}
