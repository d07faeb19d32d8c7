/* SPDX-License-Identifier: Apache-2.0 */
/* etcdserverpb.Watch: streams with many watches each, what their clients ask for, and whether they still may. */
#include "raftd/api/watch/watch.h"

#include <inttypes.h>
#include <stdlib.h>

#include "auth/auth.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "raftd/api/access/authorize.h"
#include "raftd/api/access/identity.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/api/watch/streams.h"

#define NO_WATCH_ID (-1)
#define JUDGED_WATCHES 5000          /* whether they still may, in a turn: a millisecond */
#define PROGRESS_NS (600 * NS_PER_S) /* as etcd, if nothing else is said */
#define PROGRESS_NS_MIN (100 * NS_PER_MS)

#define TABLE_BYTES 640u   /* of a stream's hash table with few entries */
#define HELD_IDS_MAX 1024u /* per stream; some clients never cancel, so the oldest is then released */

/* As in etcd, a watch that compaction has canceled keeps its ID until the client cancels it too. */
struct held_id {
    int64_t id;
    struct limiter_client *client; /* holds a unit of SHARE_WATCHES */
    UT_hash_handle hh;
};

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

/* Who watched before there were users may have one since. */
static enum status identify_anew(struct watch_stream *s)
{
    enum status st = api_identify(s->api, s->call, false);

    s->password = api_password_version(s->api, s->call);
    return st;
}

enum status watch_reauthorize(struct watch *w)
{
    struct watch_stream *s = w->stream;
    enum status st = ST_OK;

    if (rights_now(w->api) && !grpc_call_principal(s->call)->user.len)
        st = identify_anew(s);
    if (st == ST_OK)
        st = api_reauthorize_read(w->api, s->call, &s->password, watch_span(w->watcher));
    if (st == ST_OK)
        w->authorized_at = rights_now(w->api);
    return st;
}

/* ---- requests ---- */

static struct watch *find_watch(struct watch_stream *s, int64_t id)
{
    struct watch *w;

    HASH_FIND(hh, s->by_id, &id, sizeof id, w);
    return w;
}

static struct held_id *find_held_id(struct watch_stream *s, int64_t id)
{
    struct held_id *h;

    HASH_FIND(hh, s->held_ids, &id, sizeof id, h);
    return h;
}

static bool is_id_used(struct watch_stream *s, int64_t id)
{
    return find_watch(s, id) || find_held_id(s, id);
}

static void charge_stream(struct watch_stream *s)
{
    size_t held_bytes = s->held_ids ? TABLE_BYTES + HASH_COUNT(s->held_ids) * sizeof(struct held_id) : 0;

    grpc_call_charge(s->call, sizeof *s + TABLE_BYTES + s->watch_bytes + held_bytes);
}

static void release_id(struct watch_stream *s, struct held_id *h)
{
    HASH_DEL(s->held_ids, h);
    limiter_remove(s->api->limiter, SHARE_WATCHES, h->client, loop_now_ns(s->api->loop));
    free(h);
    charge_stream(s);
}

/* Reports a freed watch as compacted, and holds its ID unless the client has used up its share of the watches. */
static void report_compacted(struct watch_stream *s, const struct reply *r)
{
    struct limiter_client *client = limiter_add(s->api->limiter, SHARE_WATCHES, grpc_call_principal(s->call), loop_now_ns(s->api->loop));

    if (client) {
        struct held_id *h = mem_alloc(sizeof *h);

        *h = (struct held_id){.id = r->id, .client = client};
        HASH_ADD(hh, s->held_ids, id, sizeof h->id, h);
        charge_stream(s);
    }
    if (HASH_COUNT(s->held_ids) > HELD_IDS_MAX)
        release_id(s, s->held_ids);
    watch_send_reply(s, r);
}

static size_t watch_bytes(const struct mvcc_span *span)
{
    return sizeof(struct watch) + watch_memory_bytes(span);
}

static void watch_free(struct watch *w)
{
    struct watch_stream *s = w->stream;

    s->watch_bytes -= watch_bytes(watch_span(w->watcher));
    charge_stream(s);
    if (w->dirty)
        TAILQ_REMOVE(&s->api->watches->dirty, w, dirty_link);
    watch_remove(s->api->watches->hub, w->watcher);
    TAILQ_REMOVE(&s->watches, w, link);
    HASH_DEL(s->by_id, w);
    limiter_remove(s->api->limiter, SHARE_WATCHES, w->client, loop_now_ns(s->api->loop));
    event_queue_take(&w->unsent, &s->unsent_bytes, NULL);
    free(w);
}

static void refuse_create(struct watch_stream *s, const char *reason, mvcc_rev compact_revision)
{
    struct reply r = {.id = NO_WATCH_ID, .created = true, .canceled = true, .compact_revision = compact_revision, .reason = reason};

    watch_send_reply(s, &r);
}

static void set_filters(struct watch *w, const Etcdserverpb__WatchCreateRequest *r)
{
    for (size_t i = 0; i < r->n_filters; i++) {
        w->no_put |= r->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT;
        w->no_delete |= r->filters[i] == ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE;
    }
    w->start_rev = r->start_revision;
    w->fragment = r->fragment;
    w->format = (r->attributes ? KV_ATTRIBUTES : 0) | (r->authors ? KV_AUTHORS : 0) | (r->parts ? KV_PARTS : 0) |
                (r->pieces ? KV_PIECES : 0) | (r->prev_kv ? WANTS_PREV : 0) | (r->keys_only ? WANTS_NO_VALUES : 0) |
                (r->small_values ? WANTS_SMALL_VALUES : 0);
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
    struct limiter_client *client = NULL;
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
    if (r->watch_id && is_id_used(s, r->watch_id)) {
        refuse_create(s, "mvcc: duplicate watch ID provided on the WatchStream", 0);
        return;
    }
    if (grpc_call_can_hold(s->call, watch_bytes(&span)))
        client = limiter_add(a->limiter, SHARE_WATCHES, grpc_call_principal(s->call), loop_now_ns(a->loop));
    if (!client) {
        api_count_rejection(a, s->call, "watches");
        refuse_create(s, status_text(ST_TOO_MANY_REQUESTS), 0);
        return;
    }
    w = mem_zero_line(sizeof *w);
    w->api = a;
    w->client = client;
    w->stream = s;
    w->authorized_at = rights_now(a);
    s->password = api_password_version(a, s->call);
    w->quiet = true;
    s->wants_exact_progress |= r->exact_progress;
    set_filters(w, r);
    st = watch_add(a->watches->hub, &span, r->start_revision, w, &w->watcher);
    if (st == ST_OK && w->fragment)
        watch_split(w->watcher);
    if (st == ST_OK && w->format & WANTS_PREV)
        watch_wish(a->watches->hub, w->watcher, WATCH_PREVIOUS);
    if (st == ST_OK && !r->parts)
        watch_wish(a->watches->hub, w->watcher, WATCH_WHOLE);
    if (st == ST_OK && r->owned)
        watch_wish(a->watches->hub, w->watcher, WATCH_OWNED);
    w->id = r->watch_id;
    if (!w->id) {
        while (is_id_used(s, s->next_id))
            s->next_id++;
        w->id = s->next_id++;
    }
    reply.id = w->id;
    if (st == ST_COMPACTED) {
        /* etcd: created first, then canceled with the revision that is still there. */
        struct reply gone = {.id = w->id, .canceled = true, .compact_revision = mvcc_compact_revision(node_store(a->node))};
        limiter_remove(a->limiter, SHARE_WATCHES, client, loop_now_ns(a->loop));
        free(w);
        watch_send_reply(s, &reply);
        report_compacted(s, &gone);
        return;
    }
    s->watch_bytes += watch_bytes(watch_span(w->watcher));
    charge_stream(s);
    TAILQ_INSERT_TAIL(&s->watches, w, link);
    HASH_ADD(hh, s->by_id, id, sizeof w->id, w);
    watch_send_reply(s, &reply);
    if (!watch_is_synced(w->watcher))
        task_queue(&a->watches->catch_up);
}

void watch_end_compacted(struct api *a)
{
    struct watch *w;

    while ((w = watch_gone(a->watches->hub))) {
        struct reply r = {.id = w->id, .canceled = true, .compact_revision = mvcc_compact_revision(node_store(a->node))};
        struct watch_stream *s = w->stream;
        watch_send_now(w);
        watch_free(w);
        report_compacted(s, &r);
    }
}

void watch_end_oversized(struct watch *w)
{
    struct reply r = {.id = w->id,
                      .canceled = true,
                      .compact_revision = watch_position(w->api->watches->hub, w->watcher) + 2,
                      .reason = "a revision is too large for one response; read the keys again, or watch with fragments"};
    struct watch_stream *s = w->stream;

    watch_free(w);
    report_compacted(s, &r);
}

static void cancel_watch(struct watch_stream *s, int64_t id)
{
    struct reply r = {.id = id, .canceled = true};
    struct watch *w = find_watch(s, id);
    struct held_id *held = find_held_id(s, id);

    if (w)
        watch_free(w);
    else if (held)
        release_id(s, held);
    else
        return; /* etcd: silence */
    watch_send_reply(s, &r);
}

/* Was everything up to now sent to it? Of one that waits for a revision to come etcd makes no such claim. */
static bool is_in_step(const struct watch *w)
{
    const struct api *a = w->stream->api;

    return !w->dirty && watch_is_synced(w->watcher) && w->start_rev <= revision_now(a) &&
           watch_position(a->watches->hub, w->watcher) == revision_now(a);
}

static void report_progress(struct watch_stream *s)
{
    struct reply r = {.id = NO_WATCH_ID, .exact = s->wants_exact_progress};
    struct watch *w;

    if (TAILQ_EMPTY(&s->watches))
        return;
    TAILQ_FOREACH (w, &s->watches, link) {
        watch_send_now(w);
        if (!is_in_step(w))
            return;
    }
    watch_send_reply(s, &r);
}

void watch_report_compaction(struct api *a)
{
    mvcc_rev compact_rev = mvcc_compact_revision(node_store(a->node));
    struct watch_stream *s;

    if (compact_rev == a->watches->compact_rev)
        return;
    a->watches->compact_rev = compact_rev;
    TAILQ_FOREACH (s, &a->watches->streams, link)
        if (s->wants_exact_progress)
            report_progress(s);
}

void api_set_progress_interval(struct api *a, int64_t interval_ns)
{
    a->watches->progress_ns = interval_ns > PROGRESS_NS_MIN ? interval_ns : PROGRESS_NS_MIN;
}

static void on_progress_time(void *arg)
{
    struct watch_stream *s = arg;
    struct watch *w;

    TAILQ_FOREACH (w, &s->watches, link) {
        struct reply r = {.id = w->id};
        if (w->progress_notify && w->quiet && is_in_step(w))
            watch_send_reply(s, &r);
        w->quiet = true;
    }
    loop_timer_set(s->api->loop, &s->progress, loop_now_ns(s->api->loop) + s->api->watches->progress_ns);
}

/* ---- streams ---- */

static struct watch_stream *stream_open(struct api *a, struct grpc_call *call)
{
    struct watch_stream *s = mem_zero(sizeof *s);

    s->api = a;
    s->call = call;
    s->authorized_at = rights_now(a);
    TAILQ_INIT(&s->watches);
    TAILQ_INSERT_TAIL(&a->watches->streams, s, link);
    grpc_call_set_data(call, s);
    grpc_call_be_frugal(call);
    loop_timer_init(&s->progress, on_progress_time, s);
    loop_timer_set(a->loop, &s->progress, loop_now_ns(a->loop) + a->watches->progress_ns);
    return s;
}

static void stream_close(struct watch_stream *s, enum status st)
{
    struct grpc_call *call = s->call;

    while (!TAILQ_EMPTY(&s->watches))
        watch_free(TAILQ_FIRST(&s->watches));
    while (s->held_ids)
        release_id(s, s->held_ids);
    loop_timer_cancel(s->api->loop, &s->progress);
    TAILQ_REMOVE(&s->api->watches->streams, s, link);
    free(s);
    grpc_call_set_data(call, NULL);
    grpc_call_finish(call, st, NULL);
}

void watch_end_all_streams(struct api *a, enum status st)
{
    while (!TAILQ_EMPTY(&a->watches->streams))
        stream_close(TAILQ_FIRST(&a->watches->streams), st);
}

void api_watch_message(struct api *a, struct grpc_call *call, struct slice message)
{
    struct watch_stream *s = grpc_call_data(call);
    Etcdserverpb__WatchRequest *r = etcdserverpb__watch_request__unpack(&a->arena.allocator, message.len, message.data);

    if (!s)
        s = stream_open(a, call);
    if (!r) {
        arena_reset(&a->arena);
        stream_close(s, ST_BAD_MESSAGE);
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

enum status api_may_watch(struct api *a, struct access_request *q)
{
    const Etcdserverpb__WatchRequest *r = etcdserverpb__watch_request__unpack(&a->arena.allocator, q->message.len, q->message.data);
    enum status st = ST_OK;

    q->is_local = true;
    if (r && r->request_union_case == ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST) {
        struct mvcc_span span = span_of(r->create_request);
        st = api_may_read_keys(a, q, &span);
    }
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
        refuse_create(grpc_call_data(call) ? grpc_call_data(call) : stream_open(a, call), is_past ? status_text(ST_COMPACTED) : why_not(st),
                      0);
    else
        api_watch_message(a, call, message);
}

/* Those that have lost it end. */
static unsigned judge_stream(struct watch_stream *s)
{
    struct watch *w, *next;
    unsigned count = 1;

    for (w = TAILQ_FIRST(&s->watches); w; w = next, count++) {
        enum status st = watch_authorize(w);
        struct reply r = {.id = w->id, .canceled = true, .reason = why_not(st)};
        next = TAILQ_NEXT(w, link);
        if (st == ST_OK)
            continue;
        watch_free(w);
        watch_send_reply(s, &r);
    }
    s->authorized_at = rights_now(s->api);
    return count;
}

/* A slice of the streams; those that were not judged stand first. */
static void judge_some(void *arg)
{
    struct api *a = arg;
    struct watch_stream *s;
    unsigned count = 0;

    while (count < JUDGED_WATCHES && (s = TAILQ_FIRST(&a->watches->streams)) && s->authorized_at != rights_now(a)) {
        count += judge_stream(s);
        TAILQ_REMOVE(&a->watches->streams, s, link);
        TAILQ_INSERT_TAIL(&a->watches->streams, s, link);
    }
    if (count >= JUDGED_WATCHES)
        task_queue(&a->watches->reauthorize);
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

    TAILQ_FOREACH (w, &s->watches, link)
        watch_resume(a->watches->hub, w->watcher);
    task_queue(&a->watches->catch_up);
}

/* ---- alarms ---- */

/* What has begun is served no longer than what is to begin (METHOD_READS). */
void api_watch_on_members(struct api *a)
{
    if (node_refuses_reads(a->node))
        watch_end_all_streams(a, ST_DAMAGED_HERE);
    task_queue(&a->watches->reauthorize);
}

void api_watch_init(struct api *a)
{
    a->watches = mem_zero(sizeof *a->watches);
    a->watches->progress_ns = PROGRESS_NS;
    a->watches->compact_rev = mvcc_compact_revision(node_store(a->node));
    watch_send_init(a);
    TAILQ_INIT(&a->watches->streams);
    task_init(&a->watches->reauthorize, node_scheduler(a->node), TASK_CATCH_UP, judge_some, a);
}

void api_watch_fini(struct api *a)
{
    watch_end_all_streams(a, ST_STOPPED);
    task_cancel(&a->watches->reauthorize);
    watch_send_fini(a);
    free(a->watches);
}
