/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What watches are sent. Events are collected while the store publishes and go out as one answer a watch at the end of the round; a stream
 * that does not take its events is paused and catches up from history.
 */
#include "common/clock.h"
#include "common/limits.h"
#include "proto/attributes.h"
#include "proto/wire.h"
#include "raftd/api/watch/streams.h"
#include "raftd/api/watch/watch.h"

/* Field numbers of WatchResponse and Event. */
enum { WATCH_HEADER = 1, WATCH_ID = 2, WATCH_CREATED = 3, WATCH_CANCELED = 4, WATCH_COMPACT = 5 };
enum { WATCH_REASON = 6, WATCH_FRAGMENT = 7 };

#define CATCH_UP_EVENTS 1000            /* a slice of history: about a millisecond of the loop */
#define SEND_BYTES (2u * 1024u * 1024u) /* of what was collected, in one turn of the loop: a millisecond or two, */
#define SEND_OVERHEAD_BYTES 2000u       /* with that for each message */
#define SEND_PAUSE_NS (2 * NS_PER_MS)
#define PUBLISH_EVENTS 2000 /* a slice of what is new, likewise: a single revision can have millions */
#define FRAGMENT_BYTES_MAX (REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES_MAX)

/* ---- answers ---- */

/* events: encoded fields, in pieces. */
static void send_with(struct watch_stream *s, const struct reply *r, const struct slice events[COLLECTED_PIECES])
{
    struct buf *out = &s->api->answer;
    struct kv_header h;
    size_t len = 0;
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
    for (unsigned i = 0; i < COLLECTED_PIECES; i++)
        len += events[i].len;
    p = put_bytes(grpc_call_message(s->call, buf_len(out) + len), out->data, buf_len(out));
    for (unsigned i = 0; i < COLLECTED_PIECES; i++)
        p = put_bytes(p, events[i].data, events[i].len);
}

void watch_send_reply(struct watch_stream *s, const struct reply *r)
{
    static const struct slice none[COLLECTED_PIECES];

    send_with(s, r, none);
}

static void send_events(struct watch *w, bool fragment)
{
    struct reply r = {.id = w->id, .fragment = fragment};
    struct slice events[COLLECTED_PIECES];

    collected_get(&w->collected, events);
    send_with(w->stream, &r, events);
    collected_clear(&w->collected, &w->stream->collected_bytes);
    w->quiet = false;
}

/* ---- events ---- */

/* What it has so far ends with a revision, or is a fragment, of which more follows. Afterwards the client may have enough. */
static bool makes_room(struct watch *w, const struct mvcc_event *e)
{
    bool is_full = w->stream->collected_bytes >= WATCH_QUEUE_BYTES_MAX;
    size_t bytes;

    if (w->fragment ? w->stream->collected_bytes <= FRAGMENT_BYTES_MAX - REQUEST_BYTES_MAX : !is_full || e->sub)
        return false; /* most, and little was looked at */
    bytes = collected_bytes(&w->collected);
    if (!bytes || (w->fragment && !is_full && bytes <= FRAGMENT_BYTES_MAX - REQUEST_BYTES_MAX))
        return false;
    send_events(w, w->fragment);
    return true;
}

static bool on_event(void *watcher_arg, const struct mvcc_event *e)
{
    struct watch *w = watcher_arg;
    const struct encoded_event *event;
    struct watch_stream *s;
    bool asks;

    if ((e->is_delete ? w->no_delete : w->no_put) || w->api->watches->encoder.is_unreadable || judge_watch(w) != ST_OK)
        return true; /* without the right it ends in a moment */
    event = event_encode(&w->api->watches->encoder, w->wishes, e);
    if (collected_goes_on(&w->collected, event))
        return true; /* as most do */
    s = w->stream;
    asks = makes_room(w, e) || !w->dirty;
    collected_add(&w->collected, event, &s->collected_bytes);
    if (!w->dirty)
        TAILQ_INSERT_TAIL(&w->api->watches->dirty, w, dirty_link);
    w->dirty = true;
    if (asks && grpc_call_is_full(s->call)) { /* else that was asked for an event before */
        collected_keep(&w->collected, &s->collected_bytes);
        return false;
    }
    /* Whose event is the one too many may have more than its share: it makes room with the next. */
    return w->fragment || asks || s->collected_bytes < 2 * WATCH_QUEUE_BYTES_MAX;
}

/* False: more of its revision is to come, which is told whole, or in fragments that say so. */
static bool send_whole(struct watch *w)
{
    if (watch_is_inside(w->api->watches->hub, w->watcher))
        return false;
    TAILQ_REMOVE(&w->api->watches->dirty, w, dirty_link);
    w->dirty = false;
    send_events(w, false);
    /* Paused only by its own collected events: those are gone. */
    if (!grpc_call_is_full(w->stream->call)) {
        watch_resume(w->api->watches->hub, w->watcher);
        if (!watch_is_synced(w->watcher))
            task_queue(&w->api->watches->catch_up);
    }
    return true;
}

void watch_send_now(struct watch *w)
{
    if (w->dirty)
        (void)send_whole(w);
}

/*
 * When there are very many, some have their turn later. Then what is published meanwhile goes with it, and as long as that goes on there is a pause: a
 * message for each event would take more than a processor.
 */
static void send_dirty(void *arg)
{
    struct api *a = arg;
    struct watch *w, *next;
    size_t left = SEND_BYTES, bytes;

    for (w = TAILQ_FIRST(&a->watches->dirty); w && left; w = next) {
        next = TAILQ_NEXT(w, dirty_link);
        bytes = SEND_OVERHEAD_BYTES + collected_bytes(&w->collected);
        if (send_whole(w))
            left -= bytes < left ? bytes : left;
    }
    if (!left)
        task_queue_at(&a->watches->send_rest, loop_now_ns(a->loop) + (a->watches->has_news ? SEND_PAUSE_NS : 1));
    a->watches->has_news = false;
}

/*
 * What was collected is sent. History that cannot be read is damage: no watch is served wrong here, and its client takes it to another
 * member, which it does after UNAVAILABLE and not after DATA_LOSS.
 */
static bool send_collected(struct api *a, enum status st)
{
    bool is_readable = !a->watches->encoder.is_unreadable;

    events_forget(&a->watches->encoder);
    if (a->watches->send_rest.is_queued)
        a->watches->has_news = true;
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

typedef struct mvcc_fetch *(*foresee_fn)(const struct watch_hub *hub, unsigned max_events);

/* False: what is to be told next is on the disk alone, and comes. What one of stages finds must be there before the next one looks. */
static bool is_in_memory(struct watch_fetch *f, const foresee_fn *stages, unsigned count, unsigned max_events)
{
    static const struct principal nobody;
    struct fetches *fetches = &f->api->fetches;
    struct mvcc_fetch *missing = NULL;

    if (f->job)
        return false;
    while (!missing && f->stage < count && fetches_are_of_use(fetches))
        missing = fetches_note(fetches, stages[f->stage++](f->api->watches->hub, max_events));
    if (missing)
        f->job = fetch_start(fetches, &nobody, missing, on_fetched, f);
    else
        f->stage = 0;
    return !missing;
}

static enum status publish(struct api *a, bool *ret_more)
{
    static const foresee_fn stages[] = {watch_foresee_publish};

    if (watch_reads_values(a->watches->hub) && !is_in_memory(&a->watches->news, stages, 1, PUBLISH_EVENTS))
        return ST_OK;
    return watch_publish(a->watches->hub, PUBLISH_EVENTS, ret_more);
}

static enum status catch_up(struct api *a, bool *ret_behind)
{
    static const foresee_fn stages[] = {watch_foresee, watch_foresee_values};

    return is_in_memory(&a->watches->history, stages, 2, CATCH_UP_EVENTS) ? watch_catch_up(a->watches->hub, CATCH_UP_EVENTS, ret_behind) : ST_OK;
}

static void on_publish(void *arg)
{
    struct api *a = arg;
    bool more = false;
    enum status st = publish(a, &more);

    if (send_collected(a, st) && more)
        task_queue(&a->watches->catch_up);
}

static void on_catch_up(void *arg)
{
    struct api *a = arg;
    bool more = false, behind = false;
    enum status st = publish(a, &more);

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
    a->watches->encoder.node = a->node;
    a->watches->news.api = a->watches->history.api = a;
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
    events_fini(&a->watches->encoder);
}
