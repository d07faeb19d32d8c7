/* SPDX-License-Identifier: Apache-2.0 */
/*
 * etcdserverpb.Watch: streams with many watches each. Events are collected while the store publishes and go out as one answer
 * a watch at the end of the round; a stream that does not take its events is paused and catches up from history.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <uthash.h>

#include "auth/auth.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "proto/attributes.h"
#include "proto/wire.h"
#include "raftd/api/identity.h"
#include "raftd/api/internal.h"

/* Field numbers of WatchResponse and Event. */
enum { WATCH_HEADER = 1, WATCH_ID = 2, WATCH_CREATED = 3, WATCH_CANCELED = 4, WATCH_COMPACT = 5 };
enum { WATCH_REASON = 6, WATCH_FRAGMENT = 7 };

#define NO_WATCH_ID (-1)
#define CATCH_UP_EVENTS 1000 /* a slice of history: about a millisecond of the loop */
#define JUDGED_WATCHES 5000  /* whether they still may, in a turn: a millisecond */
#define SEND_BYTES (2u * 1024u * 1024u) /* of what was collected, in one turn of the loop: a millisecond or two, */
#define SEND_OVERHEAD_BYTES 2000u       /* with that for each message */
#define SEND_PAUSE_NS (2 * NS_PER_MS)
#define PUBLISH_EVENTS 2000  /* a slice of what is new, likewise: a single revision can have millions */
#define FRAGMENT_BYTES_MAX (REQUEST_BYTES_MAX + REQUEST_OVERHEAD_BYTES_MAX)
#define PROGRESS_NS (600 * NS_PER_S) /* as etcd, if nothing else is said */
#define PROGRESS_NS_MIN (100 * NS_PER_MS)

struct watch {
    /* What each event looks at is in one line of the processor's cache: this, and the beginning of what was collected. */
    struct api *api;
    uint64_t judged; /* rights_now, when it was found that he may */
    unsigned wishes;
    bool no_put, no_delete, fragment;
    bool dirty;                 /* it is to be sent something */
    struct collected collected; /* which is that */
    struct watch_stream *stream;
    int64_t id;
    mvcc_rev start_rev; /* 0: from when it was made */
    struct watcher *watcher;
    struct limiter_client *client; /* whose it is */
    bool progress_notify;
    bool quiet; /* no event since the last notice of progress */
    TAILQ_ENTRY(watch) link;
    TAILQ_ENTRY(watch) dirty_link;
    UT_hash_handle hh; /* by id */
};

struct watch_stream {
    struct api *api;
    struct grpc_call *call;
    bool wants_leader;
    uint64_t judged; /* of all its watches */
    uint64_t password; /* api_password_of */
    int64_t next_id;
    size_t collected_bytes; /* of events of all its watches, about */
    struct watch_list watches;
    struct watch *by_id;
    struct loop_timer progress;
    TAILQ_ENTRY(watch_stream) link;
};

static mvcc_rev revision_now(const struct api *a)
{
    return mvcc_revision(node_store(a->node));
}

/* ---- answers ---- */

struct reply {
    int64_t id;
    bool created, canceled, fragment;
    mvcc_rev compact_revision;
    const char *reason;
};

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

static void send_reply(struct watch_stream *s, const struct reply *r)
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

/* ---- may he still? ---- */

/* A missing right as etcd tells it here: with its code, as Go prints an error of gRPC. */
static const char *why_not(enum status st)
{
    switch (st) {
    case ST_BAD_AUTH_TOKEN:
        return "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token";
    case ST_AUTH_OLD_REVISION:
        return "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old";
    case ST_USER_EMPTY:
        return "rpc error: code = InvalidArgument desc = etcdserver: user name is empty";
    default:
        return "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    }
}

/* Another number after each change. 0: users are off. */
static uint64_t rights_now(const struct api *a)
{
    return auth_is_on(node_auth(a->node)) ? auth_revision(node_auth(a->node)) : 0;
}

/* Who watched before there were users may have one since. */
static enum status identify_anew(struct watch_stream *s)
{
    enum status st = api_identify(s->api, s->call, false);

    s->password = api_password_of(s->api, s->call);
    return st;
}

static enum status judge_anew(struct watch *w)
{
    struct watch_stream *s = w->stream;
    enum status st = ST_OK;

    if (rights_now(w->api) && !grpc_call_principal(s->call)->user.len)
        st = identify_anew(s);
    if (st == ST_OK)
        st = api_may_go_on_reading(w->api, s->call, &s->password, watch_span(w->watcher));
    if (st == ST_OK)
        w->judged = rights_now(w->api);
    return st;
}

static enum status judge_watch(struct watch *w)
{
    return w->judged == rights_now(w->api) ? ST_OK : judge_anew(w);
}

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

    if ((e->is_delete ? w->no_delete : w->no_put) || w->api->is_unreadable || judge_watch(w) != ST_OK)
        return true; /* without the right it ends in a moment */
    event = event_encode(w->api, w->wishes, e);
    if (collected_goes_on(&w->collected, event))
        return true; /* as most do */
    s = w->stream;
    asks = makes_room(w, e) || !w->dirty;
    collected_add(&w->collected, event, &s->collected_bytes);
    if (!w->dirty)
        TAILQ_INSERT_TAIL(&w->api->dirty, w, dirty_link);
    w->dirty = true;
    if (asks && grpc_call_is_full(s->call)) { /* else that was asked for an event before */
        collected_keep(&w->collected, &s->collected_bytes);
        return false;
    }
    /* Whose event is the one too many may have more than its share: it makes room with the next. */
    return w->fragment || asks || s->collected_bytes < 2 * WATCH_QUEUE_BYTES_MAX;
}

/* In the next turn of the loop: what is due now would have this one go on until all is read. */
static void catch_up_soon(struct api *a)
{
    loop_timer_set(a->loop, &a->catch_up, loop_now_ns(a->loop) + 1);
}

/* False: more of its revision is to come, which is told whole, or in fragments that say so. */
static bool send_whole(struct watch *w)
{
    if (watch_is_inside(w->api->hub, w->watcher))
        return false;
    TAILQ_REMOVE(&w->api->dirty, w, dirty_link);
    w->dirty = false;
    send_events(w, false);
    /* Paused only by its own collected events: those are gone. */
    if (!grpc_call_is_full(w->stream->call)) {
        watch_resume(w->api->hub, w->watcher);
        if (!watch_is_synced(w->watcher))
            catch_up_soon(w->api);
    }
    return true;
}

/* Before its turn, for what its client is told next. */
static void send_now(struct watch *w)
{
    if (w->dirty)
        (void)send_whole(w);
}

/*
 * When there are very many, some have their turn later. Then what is published meanwhile goes with it, and as long as that goes on there is a pause: a
 * message for each event would take more than a processor.
 */
static void send_dirty(struct api *a)
{
    struct watch *w, *next;
    size_t left = SEND_BYTES, bytes;

    for (w = TAILQ_FIRST(&a->dirty); w && left; w = next) {
        next = TAILQ_NEXT(w, dirty_link);
        bytes = SEND_OVERHEAD_BYTES + collected_bytes(&w->collected);
        if (send_whole(w))
            left -= bytes < left ? bytes : left;
    }
    if (!left)
        loop_timer_set(a->loop, &a->send_rest, loop_now_ns(a->loop) + (a->has_news ? SEND_PAUSE_NS : 1));
    a->has_news = false;
}

static void on_send_rest(void *arg)
{
    send_dirty(arg);
}

static void end_all_streams(struct api *a, enum status st);

/*
 * What was collected is sent. History that cannot be read is damage: no watch is served wrong here, and its client takes it to another
 * member, which it does after UNAVAILABLE and not after DATA_LOSS.
 */
static bool send_collected(struct api *a, enum status st)
{
    bool is_readable = !a->is_unreadable;

    events_forget(a);
    if (a->send_rest.heap_slot)
        a->has_news = true;
    else if (is_readable)
        send_dirty(a);
    is_readable &= st == ST_OK;
    if (!is_readable)
        end_all_streams(a, ST_DAMAGED_HERE);
    a->is_unreadable = false;
    return is_readable;
}

static void end_compacted(struct api *a);

static void on_fetched(void *arg)
{
    struct watch_fetch *f = arg;

    f->job = NULL;
    catch_up_soon(f->api);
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
        missing = fetches_note(fetches, stages[f->stage++](f->api->hub, max_events));
    if (missing)
        f->job = fetch_start(fetches, &nobody, missing, on_fetched, f);
    else
        f->stage = 0;
    return !missing;
}

static enum status publish(struct api *a, bool *ret_more)
{
    static const foresee_fn stages[] = {watch_foresee_publish};

    if (watch_tells_previous(a->hub) && !is_in_memory(&a->news, stages, 1, PUBLISH_EVENTS))
        return ST_OK;
    return watch_publish(a->hub, PUBLISH_EVENTS, ret_more);
}

static enum status catch_up(struct api *a, bool *ret_behind)
{
    static const foresee_fn stages[] = {watch_foresee, watch_foresee_previous};

    return is_in_memory(&a->history, stages, 2, CATCH_UP_EVENTS) ? watch_catch_up(a->hub, CATCH_UP_EVENTS, ret_behind) : ST_OK;
}

static void on_publish(void *arg)
{
    struct api *a = arg;
    bool more = false;
    enum status st = publish(a, &more);

    if (send_collected(a, st) && more)
        catch_up_soon(a);
}

static void on_catch_up(void *arg)
{
    struct api *a = arg;
    bool more = false, behind = false;
    enum status st = publish(a, &more);

    if (st == ST_OK)
        st = catch_up(a, &behind);
    if (send_collected(a, st) && (more || behind))
        catch_up_soon(a);
    end_compacted(a);
}

void api_on_applied(struct api *a)
{
    loop_task_queue(a->loop, &a->publish);
    api_line_on_applied(a);
}

void api_watch_on_restored(struct api *a, struct mvcc *store)
{
    watch_restore(a->hub, store);
    catch_up_soon(a);
}

/* ---- requests ---- */

static struct watch *find_watch(struct watch_stream *s, int64_t id)
{
    struct watch *w;

    HASH_FIND(hh, s->by_id, &id, sizeof id, w);
    return w;
}

static void watch_free(struct watch *w)
{
    struct watch_stream *s = w->stream;

    if (w->dirty)
        TAILQ_REMOVE(&s->api->dirty, w, dirty_link);
    watch_remove(s->api->hub, w->watcher);
    TAILQ_REMOVE(&s->watches, w, link);
    HASH_DEL(s->by_id, w);
    limiter_remove(s->api->limiter, ROOM_WATCHES, w->client, loop_now_ns(s->api->loop));
    collected_fini(&w->collected, &s->collected_bytes);
    free(w);
}

static void refuse_create(struct watch_stream *s, const char *reason, mvcc_rev compact_revision)
{
    struct reply r = {.id = NO_WATCH_ID,
                      .created = true,
                      .canceled = true,
                      .compact_revision = compact_revision,
                      .reason = reason};

    send_reply(s, &r);
}

static void set_filters(struct watch *w, const Etcdserverpb__WatchCreateRequest *r)
{
    for (size_t i = 0; i < r->n_filters; i++) {
        w->no_put |= r->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
        w->no_delete |= r->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
    }
    w->start_rev = r->start_revision;
    w->fragment = r->fragment;
    w->wishes = (r->attributes ? KV_ATTRIBUTES : 0) | (r->authors ? KV_AUTHORS : 0) | (r->parts ? KV_PARTS : 0) |
                (r->pieces ? KV_PIECES : 0) | (r->prev_kv ? WANTS_PREV : 0);
    w->progress_notify = r->progress_notify;
}

/* Without a key it begins at the first one that there can be. */
static struct mvcc_span span_of(const Etcdserverpb__WatchCreateRequest *r)
{
    static const uint8_t zero[1] = {0};
    struct slice key = r->key.len ? slice_of(r->key.data, r->key.len) : slice_of(zero, 1);

    return mvcc_span_of(key, slice_of(r->range_end.data, r->range_end.len));
}

static void create_watch(struct watch_stream *s, const Etcdserverpb__WatchCreateRequest *r)
{
    struct mvcc_span span = span_of(r);
    struct reply reply = {.created = true};
    struct limiter_client *client;
    struct api *a = s->api;
    struct watch *w;
    enum status st;

    if (r->start_revision < 0) {
        refuse_create(s, status_text(ST_COMPACTED), 0);
        return;
    }
    if (mvcc_span_is_empty(&span)) {
        refuse_create(s, "mvcc: watcher range is empty", 0);
        return;
    }
    if (r->watch_id && find_watch(s, r->watch_id)) {
        refuse_create(s, "mvcc: duplicate watch ID provided on the WatchStream", 0);
        return;
    }
    client = limiter_add(a->limiter, ROOM_WATCHES, grpc_call_principal(s->call), loop_now_ns(a->loop));
    if (!client) {
        api_count_refusal(a, s->call);
        refuse_create(s, status_text(ST_TOO_MANY_REQUESTS), 0);
        return;
    }
    w = mem_zero_line(sizeof *w);
    w->api = a;
    w->client = client;
    w->stream = s;
    w->judged = rights_now(a);
    s->password = api_password_of(a, s->call);
    w->quiet = true;
    set_filters(w, r);
    st = watch_add(a->hub, &span, r->start_revision, w, &w->watcher);
    if (st == ST_OK && w->fragment)
        watch_split(w->watcher);
    if (st == ST_OK && w->wishes & WANTS_PREV)
        watch_with_previous(a->hub, w->watcher);
    if (st == ST_OK && r->owned)
        watch_with_owned(a->hub, w->watcher);
    w->id = r->watch_id;
    if (!w->id) {
        while (find_watch(s, s->next_id))
            s->next_id++;
        w->id = s->next_id++;
    }
    reply.id = w->id;
    if (st == ST_COMPACTED) {
        /* etcd: created first, then canceled with the revision that is still there. */
        struct reply gone = {.id = w->id, .canceled = true, .compact_revision = mvcc_compact_revision(node_store(a->node))};
        limiter_remove(a->limiter, ROOM_WATCHES, client, loop_now_ns(a->loop));
        free(w);
        send_reply(s, &reply);
        send_reply(s, &gone);
        return;
    }
    TAILQ_INSERT_TAIL(&s->watches, w, link);
    HASH_ADD(hh, s->by_id, id, sizeof w->id, w);
    send_reply(s, &reply);
    if (!watch_is_synced(w->watcher))
        catch_up_soon(a);
}

/* They were too slow: what they have to read next is gone. Their clients begin anew, from the revision that they are told. */
static void end_compacted(struct api *a)
{
    struct watch *w;

    while ((w = watch_gone(a->hub))) {
        struct reply r = {.id = w->id, .canceled = true, .compact_revision = mvcc_compact_revision(node_store(a->node))};
        struct watch_stream *s = w->stream;
        send_now(w);
        watch_free(w);
        send_reply(s, &r);
    }
}

static void cancel_watch(struct watch_stream *s, int64_t id)
{
    struct reply r = {.id = id, .canceled = true};
    struct watch *w = find_watch(s, id);

    if (!w)
        return; /* etcd: silence */
    watch_free(w);
    send_reply(s, &r);
}

/* Was everything up to now sent to it? Of one that waits for a revision to come etcd makes no such claim. */
static bool is_in_step(const struct watch *w)
{
    const struct api *a = w->stream->api;

    return !w->dirty && watch_is_synced(w->watcher) && w->start_rev <= revision_now(a) &&
           watch_position(a->hub, w->watcher) == revision_now(a);
}

static void report_progress(struct watch_stream *s)
{
    struct reply r = {.id = NO_WATCH_ID};
    struct watch *w;

    if (TAILQ_EMPTY(&s->watches))
        return;
    TAILQ_FOREACH(w, &s->watches, link) {
        send_now(w);
        if (!is_in_step(w))
            return;
    }
    send_reply(s, &r);
}

void api_set_progress_interval(struct api *a, int64_t interval_ns)
{
    a->progress_ns = interval_ns > PROGRESS_NS_MIN ? interval_ns : PROGRESS_NS_MIN;
}

static void on_progress_time(void *arg)
{
    struct watch_stream *s = arg;
    struct watch *w;

    TAILQ_FOREACH(w, &s->watches, link)
    {
        struct reply r = {.id = w->id};
        if (w->progress_notify && w->quiet && is_in_step(w))
            send_reply(s, &r);
        w->quiet = true;
    }
    loop_timer_set(s->api->loop, &s->progress, loop_now_ns(s->api->loop) + s->api->progress_ns);
}

/* ---- streams ---- */

static struct watch_stream *stream_open(struct api *a, struct grpc_call *call)
{
    struct watch_stream *s = mem_zero(sizeof *s);

    s->api = a;
    s->call = call;
    s->judged = rights_now(a);
    s->wants_leader = slice_equal(grpc_call_metadata(call, "hasleader"), slice_of_text("true"));
    TAILQ_INIT(&s->watches);
    TAILQ_INSERT_TAIL(&a->streams, s, link);
    grpc_call_set_data(call, s);
    loop_timer_init(&s->progress, on_progress_time, s);
    loop_timer_set(a->loop, &s->progress, loop_now_ns(a->loop) + a->progress_ns);
    return s;
}

static void stream_close(struct watch_stream *s, enum status st)
{
    struct grpc_call *call = s->call;

    while (!TAILQ_EMPTY(&s->watches))
        watch_free(TAILQ_FIRST(&s->watches));
    loop_timer_cancel(s->api->loop, &s->progress);
    TAILQ_REMOVE(&s->api->streams, s, link);
    free(s);
    grpc_call_set_data(call, NULL);
    grpc_call_finish(call, st, NULL);
}

static void end_all_streams(struct api *a, enum status st)
{
    while (!TAILQ_EMPTY(&a->streams))
        stream_close(TAILQ_FIRST(&a->streams), st);
}

void api_watch_message(struct api *a, struct grpc_call *call, struct slice message)
{
    struct watch_stream *s = grpc_call_data(call);
    Etcdserverpb__WatchRequest *r =
        etcdserverpb__watch_request__unpack(&a->arena.allocator, message.len, message.data);

    if (!s)
        s = stream_open(a, call);
    if (!r) {
        arena_reset(&a->arena);
        stream_close(s, ST_BAD_MESSAGE);
        return;
    }
    if (s->wants_leader && a->leaderless_since_ns) {
        arena_reset(&a->arena);
        stream_close(s, ST_NO_LEADER);
        return;
    }
    switch (r->request_union_case) {
    case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST:
        create_watch(s, r->create_request);
        break;
    case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CANCEL_REQUEST:
        cancel_watch(s, r->cancel_request->watch_id);
        break;
    case ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST:
        report_progress(s);
        break;
    default:
        break; /* etcd ignores a request that is none */
    }
    arena_reset(&a->arena);
}

/* ---- rights ---- */

enum status api_may_watch(struct api *a, const struct principal *who, struct slice message, bool *ret_is_local)
{
    const Etcdserverpb__WatchRequest *r = etcdserverpb__watch_request__unpack(&a->arena.allocator, message.len, message.data);
    enum status st = ST_OK;

    *ret_is_local = true;
    if (r && r->request_union_case == ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST) {
        struct mvcc_span span = span_of(r->create_request);
        st = auth_may(node_auth(a->node), who, AUTH_READ, &span);
    }
    arena_reset(&a->arena);
    return st;
}

/* Only what it would tell is refused: a stream goes on, and etcd has him cancel his watches whoever he is. */
void api_watch_refuse(struct api *a, struct grpc_call *call, struct slice message, enum status st)
{
    const Etcdserverpb__WatchRequest *r = etcdserverpb__watch_request__unpack(&a->arena.allocator, message.len, message.data);
    bool creates = r && r->request_union_case == ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    bool is_past = creates && r->create_request->start_revision < 0;

    arena_reset(&a->arena);
    if (creates)
        refuse_create(grpc_call_data(call) ? grpc_call_data(call) : stream_open(a, call), is_past ? status_text(ST_COMPACTED) : why_not(st), 0);
    else
        api_watch_message(a, call, message);
}

/* Those that have lost it end. */
static unsigned judge_stream(struct watch_stream *s)
{
    struct watch *w, *next;
    unsigned count = 1;

    for (w = TAILQ_FIRST(&s->watches); w; w = next, count++) {
        enum status st = judge_watch(w);
        struct reply r = {.id = w->id, .canceled = true, .reason = why_not(st)};
        next = TAILQ_NEXT(w, link);
        if (st == ST_OK)
            continue;
        watch_free(w);
        send_reply(s, &r);
    }
    s->judged = rights_now(s->api);
    return count;
}

/* A slice of the streams; those that were not judged stand first. */
static void judge_some(void *arg)
{
    struct api *a = arg;
    struct watch_stream *s;
    unsigned count = 0;

    while (count < JUDGED_WATCHES && (s = TAILQ_FIRST(&a->streams)) && s->judged != rights_now(a)) {
        count += judge_stream(s);
        TAILQ_REMOVE(&a->streams, s, link);
        TAILQ_INSERT_TAIL(&a->streams, s, link);
    }
    if (count >= JUDGED_WATCHES)
        loop_timer_set(a->loop, &a->judge_watches, loop_now_ns(a->loop) + 1);
}

/* Nothing can be asked any more: without a watch nothing can come, either. (etcd keeps such a stream until its connection ends.) */
void api_watch_on_half_close(struct grpc_call *call, void *service_arg)
{
    struct watch_stream *s = grpc_call_data(call);

    (void)service_arg;
    if (TAILQ_EMPTY(&s->watches))
        stream_close(s, ST_OK);
}

void api_watch_end(struct grpc_call *call, enum status st)
{
    stream_close(grpc_call_data(call), st);
}

void api_watch_on_cancel(struct grpc_call *call, void *service_arg)
{
    (void)service_arg;
    stream_close(grpc_call_data(call), ST_WATCH_CANCELED);
}

void api_watch_on_writable(struct grpc_call *call, void *service_arg)
{
    struct api *a = service_arg;
    struct watch_stream *s = grpc_call_data(call);
    struct watch *w;

    TAILQ_FOREACH(w, &s->watches, link)
        watch_resume(a->hub, w->watcher);
    catch_up_soon(a);
}

/* ---- leaders ---- */

/* etcd: streams that asked for a leader end when there was none for three election timeouts. */
static void on_leaderless(void *arg)
{
    struct api *a = arg;
    struct watch_stream *s = TAILQ_FIRST(&a->streams);

    while (s) {
        struct watch_stream *next = TAILQ_NEXT(s, link);
        if (s->wants_leader)
            stream_close(s, ST_NO_LEADER);
        s = next;
    }
}

void api_on_leader(struct api *a, uint64_t leader)
{
    int64_t elections = (node_request_timeout_ns(a->node) - 5 * NS_PER_S) / 2 * 3;

    if (leader) {
        a->leaderless_since_ns = 0;
        loop_timer_cancel(a->loop, &a->leaderless);
    } else if (!a->leaderless_since_ns) {
        a->leaderless_since_ns = loop_now_ns(a->loop);
        loop_timer_set(a->loop, &a->leaderless, a->leaderless_since_ns + elections);
    }
}

/* ---- alarms ---- */

/* What has begun is served no longer than what is to begin (METHOD_READS). */
void api_on_members(struct api *a)
{
    if (node_refuses_reads(a->node))
        end_all_streams(a, ST_DAMAGED_HERE);
    loop_timer_set(a->loop, &a->judge_watches, loop_now_ns(a->loop));
}

void api_watch_init(struct api *a)
{
    a->progress_ns = PROGRESS_NS;
    a->news.api = a->history.api = a;
    a->hub = watch_hub_new(node_store(a->node), on_event);
    watch_set_owners(a->hub, attributes_owner_key);
    TAILQ_INIT(&a->streams);
    TAILQ_INIT(&a->dirty);
    loop_task_init(&a->publish, LOOP_WORK, on_publish, a);
    loop_timer_init(&a->catch_up, on_catch_up, a);
    loop_timer_init(&a->send_rest, on_send_rest, a);
    loop_timer_init(&a->judge_watches, judge_some, a);
    loop_timer_init(&a->leaderless, on_leaderless, a);
}

void api_watch_fini(struct api *a)
{
    end_all_streams(a, ST_STOPPED);
    loop_task_cancel(a->loop, &a->publish);
    loop_timer_cancel(a->loop, &a->catch_up);
    loop_timer_cancel(a->loop, &a->send_rest);
    loop_timer_cancel(a->loop, &a->judge_watches);
    loop_timer_cancel(a->loop, &a->leaderless);
    watch_hub_free(a->hub);
    events_fini(a);
}
