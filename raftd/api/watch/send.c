/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends events to watches. Events are collected while the store publishes them, and go out as one response per watch at the end of the
 * loop iteration. If a client does not read, its watches are paused, and later catch up from history.
 */
#include "common/clock.h"
#include "common/limits.h"
#include "proto/attributes.h"
#include "proto/wire.h"
#include "raftd/api/core/reply.h"
#include "raftd/api/watch/streams.h"
#include "raftd/api/watch/watch.h"

/* Field numbers of WatchResponse. */
enum { WATCH_HEADER = 1, WATCH_ID = 2, WATCH_CREATED = 3, WATCH_CANCELED = 4, WATCH_COMPACT = 5 };
enum { WATCH_REASON = 6, WATCH_FRAGMENT = 7, WATCH_EXACT = 1000 };

#define CATCH_UP_EVENTS 1000            /* history events per step: about 1 ms */
#define SEND_BYTES (2u * 1024u * 1024u) /* sent per step: 1 to 2 ms */
#define SEND_OVERHEAD_BYTES 2000u       /* counted against SEND_BYTES for each message */
#define SEND_PAUSE_NS (2 * NS_PER_MS)
#define PUBLISH_EVENTS 2000 /* new events per step; a single revision can have millions */
#define SMALL_BYTES 65536u  /* events up to this size are sent regardless of the budget */
#define FRAGMENT_BYTES_MAX (REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES_MAX)

/* ---- responses ---- */

/* Sends a response, and empties `events` into it. */
static void send_with(struct watch_stream *s, const struct reply *r, struct event_queue *events)
{
    struct buf *out = &s->api->answer;
    struct kv_header h;
    uint8_t *p;

    node_get_header(s->api->node, &h);
    buf_clear(out);
    kv_encode_header(out, WATCH_HEADER, &h, revision_now(s->api));
    wire_int(out, WATCH_ID, r->id);
    wire_bool(out, WATCH_CREATED, r->created);
    wire_bool(out, WATCH_CANCELED, r->canceled);
    wire_int(out, WATCH_COMPACT, r->compact_revision);
    if (r->reason)
        wire_text(out, WATCH_REASON, r->reason);
    wire_bool(out, WATCH_FRAGMENT, r->fragment);
    wire_bool(out, WATCH_EXACT, r->exact);
    p = put_bytes(grpc_call_message(s->call, buf_len(out) + event_queue_bytes(events)), out->data, buf_len(out));
    event_queue_take(events, &s->unsent_bytes, p);
}

void watch_send_reply(struct watch_stream *s, const struct reply *r)
{
    send_with(s, r, &(struct event_queue){0});
}

static void send_events(struct watch *w, bool fragment)
{
    send_with(w->stream, &(struct reply){.id = w->id, .fragment = fragment}, &w->unsent);
    w->quiet = false;
}

/* Watches have twice the budget of other responses, so that large reads cannot starve them. */
static bool has_budget(struct api *a)
{
    return grpc_server_unsent_bytes(a->server) < 2 * api_response_budget(a);
}

/* Sending copies the events. Until then, all watches share one copy. */
static bool can_send(const struct watch *w)
{
    return event_queue_bytes(&w->unsent) <= SMALL_BYTES || has_budget(w->api);
}

/* ---- events ---- */

/*
 * Sends the collected events early if the stream holds too many, at a revision boundary or as a fragment. Returns whether it sent
 * them, after which the call may be full.
 */
static bool flush_if_full(struct watch *w, const struct mvcc_event *e)
{
    const size_t fragment_bytes = FRAGMENT_BYTES_MAX - REQUEST_BYTES_MAX; /* leaves space for one more event */
    bool is_full = w->stream->unsent_bytes >= WATCH_QUEUE_BYTES_MAX;
    size_t bytes;

    if (!w->fragment && (!is_full || e->sub))
        return false; /* the common case */
    if (w->fragment && w->stream->unsent_bytes <= fragment_bytes)
        return false;
    bytes = event_queue_bytes(&w->unsent);
    if (w->fragment && !is_full && bytes <= fragment_bytes)
        return false;
    if (!bytes || !can_send(w))
        return false;
    send_events(w, w->fragment);
    return true;
}

static bool on_event(void *watcher_arg, const struct mvcc_event *e)
{
    struct watch *w = watcher_arg;
    const struct encoded_event *event;
    struct watch_stream *s;
    bool checks_call;

    if (e->is_delete ? w->no_delete : w->no_put)
        return true;
    if (w->api->watches->encoder.is_unreadable || watch_authorize(w) != ST_OK)
        return true; /* an unauthorized watch is canceled shortly */
    if (e->kv.key.len + e->kv.value_len > SMALL_BYTES && !event_is_encoded(&w->api->watches->encoder, w->format, e) &&
        w->api->budget.event_bytes > node_client_bytes(w->api->node) / 2) {
        grpc_call_evict(w->stream->call, "watches need large events in too many formats for the memory (--memory-bytes)");
        return false;
    }
    w->api->counters.events++;
    event = event_encode(&w->api->watches->encoder, w->format, e);
    if (event_queue_extend(&w->unsent, event))
        return true; /* the common case */
    s = w->stream;
    checks_call = flush_if_full(w, e) || !w->dirty;
    event_queue_add(&w->unsent, event, &s->unsent_bytes);
    if (!w->dirty)
        TAILQ_INSERT_TAIL(&w->api->watches->dirty, w, dirty_link);
    w->dirty = true;
    /* If no events were sent, an earlier event has checked the call. The watch that crosses the limit is flushed by its next event. */
    return checks_call ? !grpc_call_is_full(s->call) : s->unsent_bytes < 2 * WATCH_QUEUE_BYTES_MAX;
}

/* A watch that only its own collected events had paused can continue. */
static void resume(struct watch *w)
{
    if (grpc_call_is_full(w->stream->call))
        return;
    watch_resume(w->api->watches->hub, w->watcher);
    if (!watch_is_synced(w->watcher))
        task_queue(&w->api->watches->catch_up);
}

/* Sends the collected events. Returns false if the last revision is incomplete: it is sent whole, or in marked fragments. */
static bool send_whole(struct watch *w)
{
    if (watch_is_inside(w->api->watches->hub, w->watcher))
        return false;
    TAILQ_REMOVE(&w->api->watches->dirty, w, dirty_link);
    w->dirty = false;
    send_events(w, false);
    resume(w);
    return true;
}

void watch_send_now(struct watch *w)
{
    if (w->dirty)
        (void)send_whole(w);
}

/*
 * Sends one batch and leaves the remaining watches to the next step, when newer events join their responses. While new events keep
 * arriving, the steps are SEND_PAUSE_NS apart, because one message per event and watch would need more than one CPU.
 */
static void send_dirty(void *arg)
{
    struct api *a = arg;
    struct watch *w, *next;
    size_t left = SEND_BYTES, held_max = node_response_bytes_max(a->node) / 2, bytes;
    bool waits = false;

    for (w = TAILQ_FIRST(&a->watches->dirty); w && left; w = next) {
        next = TAILQ_NEXT(w, dirty_link);
        bytes = SEND_OVERHEAD_BYTES + event_queue_bytes(&w->unsent);
        if (!can_send(w) && (w->fragment || !watch_is_inside(a->watches->hub, w->watcher))) {
            waits = true;
        } else if (send_whole(w)) {
            left -= bytes < left ? bytes : left;
        } else if (w->fragment) {
            resume(w); /* a fragment is sent only when the next event is known, because an empty response would report progress */
        } else if (event_queue_bytes(&w->unsent) > held_max / 2) {
            watch_end_oversized(w);
        }
    }
    if (a->budget.event_bytes > held_max)
        watch_limit_incomplete(a, held_max);
    if (waits)
        grpc_server_evict_stalled(a->server, api_response_budget(a) / 2);
    if (!left || waits)
        task_queue_at(&a->watches->send_rest, loop_now_ns(a->loop) + (a->watches->has_new_events || left ? SEND_PAUSE_NS : 1));
    a->watches->has_new_events = false;
}

/*
 * Sends what was collected. Unreadable history means corruption: all streams then end with UNAVAILABLE, after which clients try
 * another member. They would not after DATA_LOSS.
 */
static bool send_collected(struct api *a, enum status st)
{
    bool is_readable = !a->watches->encoder.is_unreadable;

    event_encoder_reset(&a->watches->encoder);
    if (a->watches->send_rest.is_queued)
        a->watches->has_new_events = true;
    else if (is_readable)
        send_dirty(a);
    is_readable &= st == ST_OK;
    if (!is_readable)
        watch_end_all_streams(a, ST_DAMAGED_HERE);
    a->watches->encoder.is_unreadable = false;
    return is_readable;
}

static void on_fetched(void *arg)
{
    struct watch_fetch *f = arg;

    f->job = NULL;
    task_queue(&f->api->watches->catch_up);
}

typedef struct mvcc_prefetch *(*plan_fn)(const struct watch_hub *hub, unsigned max_events);

/* Returns false while the next events are being prefetched. Each stage needs the records of the previous stage in memory. */
static bool is_in_memory(struct watch_fetch *f, const plan_fn *stages, unsigned count, unsigned max_events)
{
    static const struct principal nobody;
    struct prefetcher *prefetcher = &f->api->prefetcher;
    struct mvcc_prefetch *missing = NULL;

    if (f->job)
        return false;
    while (!missing && f->stage < count && prefetcher_is_active(prefetcher))
        missing = prefetcher_record(prefetcher, stages[f->stage++](f->api->watches->hub, max_events));
    if (missing)
        f->job = prefetcher_start(prefetcher, &nobody, missing, on_fetched, f);
    else
        f->stage = 0;
    return !missing;
}

static enum status publish(struct api *a, bool *ret_more)
{
    static const plan_fn stages[] = {watch_foresee_publish};

    if (watch_reads_values(a->watches->hub) && !is_in_memory(&a->watches->publish_fetch, stages, 1, PUBLISH_EVENTS))
        return ST_OK;
    return watch_publish(a->watches->hub, PUBLISH_EVENTS, ret_more);
}

static enum status catch_up(struct api *a, bool *ret_behind)
{
    static const plan_fn stages[] = {watch_foresee, watch_foresee_values};

    if (!a->watches->catch_up_fetch.stage) /* the prefetch of this batch has not begun */
        watch_look_ahead(a->watches->hub, CATCH_UP_EVENTS);
    return is_in_memory(&a->watches->catch_up_fetch, stages, 2, CATCH_UP_EVENTS)
               ? watch_catch_up(a->watches->hub, CATCH_UP_EVENTS, ret_behind)
               : ST_OK;
}

/* While many events wait for the budget, no more are encoded. They stay in the history. */
static bool postpones_events(struct api *a)
{
    if (!a->watches->send_rest.is_queued || a->budget.event_bytes < api_response_budget(a))
        return false;
    task_queue_at(&a->watches->catch_up, loop_now_ns(a->loop) + SEND_PAUSE_NS);
    return true;
}

static void on_publish(void *arg)
{
    struct api *a = arg;
    bool more = false;

    if (!postpones_events(a) && send_collected(a, publish(a, &more)) && more)
        task_queue(&a->watches->catch_up);
    watch_report_compaction(a);
}

static void on_catch_up(void *arg)
{
    struct api *a = arg;
    bool more = false, behind = false;
    enum status st;

    if (postpones_events(a))
        return;
    st = publish(a, &more);
    if (st == ST_OK)
        st = catch_up(a, &behind);
    if (send_collected(a, st) && (more || behind))
        task_queue(&a->watches->catch_up);
    watch_end_compacted(a);
}

void api_watch_on_applied(struct api *a)
{
    loop_task_queue(a->loop, &a->watches->publish);
}

void api_watch_on_restored(struct api *a, struct mvcc *store)
{
    watch_restore(a->watches->hub, store);
    task_queue(&a->watches->catch_up);
}

void watch_send_init(struct api *a)
{
    a->watches->encoder = (struct event_encoder){.node = a->node, .bytes = &a->budget.event_bytes};
    a->watches->publish_fetch.api = a->watches->catch_up_fetch.api = a;
    a->watches->hub = watch_hub_new(node_store(a->node), on_event);
    watch_set_owners(a->watches->hub, attributes_owner_key);
    TAILQ_INIT(&a->watches->dirty);
    loop_task_init(&a->watches->publish, LOOP_WORK, on_publish, a);
    task_init(&a->watches->catch_up, node_scheduler(a->node), TASK_CATCH_UP, on_catch_up, a);
    task_init(&a->watches->send_rest, node_scheduler(a->node), TASK_WATCH, send_dirty, a);
}

void watch_send_fini(struct api *a)
{
    loop_task_cancel(a->loop, &a->watches->publish);
    task_cancel(&a->watches->catch_up);
    task_cancel(&a->watches->send_rest);
    watch_hub_free(a->watches->hub);
    event_encoder_reset(&a->watches->encoder);
}
