/* SPDX-License-Identifier: Apache-2.0 */
/* A watch does not say when it has told everything up to now, but answers whoever asks how far it is. */
#include "ctl/client/history.h"

#include "common/clock.h"
#include "ctl/client/progress.h"
#include "fsd/calls/request.h"
#include "fsd/names/ns.h"
#include "proto/attributes.h"
#include "proto/wire.h"

#define ASK_NS (50 * NS_PER_MS)
enum { DIR_PARTS = 3, FILE_PARTS = 2 }; /* read_dir, read_file */

/* Of a path, whose keys are read one part after the other: the member looks through all revisions for each. */
struct history_progress {
    struct progress line;
    unsigned part, parts; /* the first is 0 */
};

struct reading {
    const struct history *h;
    struct client *client;
    struct grpc_request *stream;
    struct arena arena;
    struct loop_timer ask;
    int64_t from_rev;
    int64_t heard_ns;    /* when news came last. A member that is cut off, or was put back, tells again and again how far it is */
    int64_t heard_rev;   /* the newest that it spoke of */
    int64_t restart_rev; /* the oldest that is left, if that is later */
    bool is_done, has_events;
    enum status status;
    struct buf text; /* of a refusal */
};

static void ask_how_far(void *arg)
{
    struct reading *r = arg;
    struct buf request = {0};
    int64_t now = loop_now_ns(r->client->loop);

    if (r->is_done)
        return;
    if (now - r->heard_ns > r->client->conf->timeout_ns) {
        r->is_done = true;
        r->status = ST_DEADLINE;
        return;
    }
    request_watch_progress(&request);
    grpc_stream_send(r->stream, buf_slice(&request));
    buf_fini(&request);
    loop_timer_set(r->client->loop, &r->ask, now + ASK_NS);
}

static void tell_progress(const struct history *h, int64_t rev)
{
    struct history_progress *p = h->progress;
    uint64_t revs = (uint64_t)(h->last_rev - h->first_rev) + 1;

    if (p)
        progress_tell(&p->line, "history", p->part * revs + (uint64_t)(rev - h->first_rev), p->parts * revs);
}

static void take_events(struct reading *r, const Etcdserverpb__WatchResponse *w)
{
    r->has_events = r->has_events || w->n_events;
    for (size_t i = 0; i < w->n_events && !r->is_done; i++) {
        const Mvccpb__Event *e = w->events[i];
        if (e->kv && e->kv->mod_revision > r->h->last_rev)
            r->is_done = true;
        else if (e->kv)
            r->h->event_fn(r->h->arg, e);
    }
    if (w->n_events && !r->is_done && w->events[w->n_events - 1]->kv)
        tell_progress(r->h, w->events[w->n_events - 1]->kv->mod_revision);
    if (!w->n_events && !w->created && w->header && w->header->revision >= r->h->last_rev)
        r->is_done = true;
}

/* "rpc error: code = PermissionDenied desc = etcdserver: permission denied" */
static enum status status_of_reason(const char *reason)
{
    const char *text = strstr(reason, " desc = ");

    text = text ? text + strlen(" desc = ") : reason;
    return status_of_grpc(GRPC_CANCELED, text, strlen(text));
}

static void on_message(void *arg, struct slice message)
{
    struct reading *r = arg;
    const Etcdserverpb__WatchResponse *w = etcdserverpb__watch_response__unpack(&r->arena.allocator, message.len, message.data);

    if (r->is_done)
        return;
    if (w && (w->n_events || (w->header && w->header->revision > r->heard_rev)))
        r->heard_ns = loop_now_ns(r->client->loop);
    if (w && w->header && w->header->revision > r->heard_rev)
        r->heard_rev = w->header->revision;
    if (!w) {
        r->is_done = true;
        r->status = ST_BAD_MESSAGE;
    } else if (w->canceled) {
        r->is_done = true;
        r->restart_rev = w->compact_revision;
        r->status = w->compact_revision ? ST_COMPACTED : status_of_reason(w->cancel_reason);
        buf_append_text(&r->text, w->cancel_reason);
    } else {
        take_events(r, w);
    }
    arena_reset(&r->arena);
}

static void on_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct reading *r = arg;

    (void)message;
    r->stream = NULL;
    if (r->is_done)
        return;
    r->is_done = true;
    r->status = st == ST_OK ? ST_UNREACHABLE : st;
    buf_append_slice(&r->text, text);
}

static void begin(struct reading *r)
{
    struct buf request = {0};
    size_t opened = wire_open(&request, 1);

    wire_bytes(&request, 1, r->h->from);
    wire_bytes(&request, 2, r->h->end);
    wire_int(&request, 3, r->from_rev);
    wire_bool(&request, 8, true); /* a revision of any size, in fragments */
    wire_bool(&request, 1000, true);
    wire_bool(&request, 1003, true);
    wire_close(&request, opened);
    r->stream = grpc_stream_open(r->client->channel, PATH_WATCH, false, on_message, on_end, r);
    grpc_stream_send(r->stream, buf_slice(&request));
    buf_fini(&request);
}

static enum status read_from(struct reading *r, int64_t rev, struct error *ret_error)
{
    struct loop *loop = r->client->loop;
    enum status st;

    r->from_rev = rev;
    r->is_done = false;
    r->status = ST_OK;
    r->heard_rev = 0;
    r->heard_ns = loop_now_ns(loop);
    begin(r);
    loop_timer_set(loop, &r->ask, r->heard_ns + ASK_NS / 10);
    while (!r->is_done)
        loop_run_once(loop, -1);
    loop_timer_cancel(loop, &r->ask);
    if (r->stream)
        grpc_cancel(r->stream);
    r->stream = NULL;
    st = client_explain(r->client, r->status, buf_slice(&r->text), ret_error);
    buf_clear(&r->text);
    return st;
}

enum status history_read(const struct history *h, struct client *c, struct error *ret_error)
{
    struct reading r = {.h = h, .client = c};
    unsigned renewals = 0;
    enum status st;

    arena_init(&r.arena);
    loop_timer_init(&r.ask, ask_how_far, &r);
    tell_progress(h, h->first_rev);
    do
        st = read_from(&r, h->first_rev, ret_error);
    while (!r.has_events && client_renew_token(c, st, &renewals));
    while (st == ST_COMPACTED && !h->is_exact && r.restart_rev > r.from_rev && r.restart_rev <= h->last_rev)
        st = read_from(&r, r.restart_rev, ret_error);
    arena_fini(&r.arena);
    buf_fini(&r.text);
    return st;
}

/* ---- of a path ---- */

struct path_reading {
    const struct path_history *p;
    struct client *client;
    struct history_progress progress;
};

static enum status read_part(struct path_reading *r, struct slice from, struct slice end, bool is_file, struct error *ret_error)
{
    const struct path_history *p = r->p;
    enum status st = history_read(&(struct history){.from = from,
                                                    .end = end,
                                                    .first_rev = p->first_rev,
                                                    .last_rev = p->last_rev,
                                                    .is_exact = p->is_exact,
                                                    .event_fn = is_file ? p->file_fn : p->attributes_fn,
                                                    .arg = p->arg,
                                                    .progress = &r->progress},
                                  r->client, ret_error);

    r->progress.part++;
    return st;
}

static enum status read_file(struct path_reading *r, struct error *ret_error)
{
    struct buf attributes = {0};
    enum status st = read_part(r, r->p->key, slice_of(NULL, 0), true, ret_error);

    attributes_key(false, r->p->key, &attributes);
    if (st == ST_OK)
        st = read_part(r, buf_slice(&attributes), slice_of(NULL, 0), false, ret_error);
    buf_fini(&attributes);
    return st;
}

static enum status read_dir(struct path_reading *r, struct slice prefix, struct error *ret_error)
{
    struct buf end = {0}, attributes = {0};
    enum status st;

    ns_prefix_end(prefix, &end);
    st = read_part(r, prefix, buf_slice(&end), true, ret_error);
    attributes_below(prefix, &attributes);
    ns_prefix_end(buf_slice(&attributes), &end);
    if (st == ST_OK)
        st = read_part(r, buf_slice(&attributes), buf_slice(&end), false, ret_error);
    attributes_key(true, prefix, &attributes);
    if (st == ST_OK)
        st = read_part(r, buf_slice(&attributes), slice_of(NULL, 0), false, ret_error);
    buf_fini(&end);
    buf_fini(&attributes);
    return st;
}

/* Who may see only what is in a directory is not told of a file in its place, nor the other way round: it is an error if he may see neither. */
static enum status read_path(struct path_reading *r, bool is_dir, struct error *ret_error)
{
    struct buf prefix = {0};
    enum status of_dir, of_file;

    buf_append_slice(&prefix, r->p->key);
    if (!is_dir)
        buf_append_byte(&prefix, '/');
    of_dir = read_dir(r, buf_slice(&prefix), ret_error);
    buf_fini(&prefix);
    if (is_dir || (of_dir != ST_OK && of_dir != ST_PERMISSION_DENIED))
        return of_dir;
    r->progress.part = DIR_PARTS;
    of_file = read_file(r, ret_error);
    return of_file == ST_PERMISSION_DENIED ? of_dir : of_file;
}

enum status history_read_path(const struct path_history *p, struct client *c, struct error *ret_error)
{
    bool is_dir = p->key.data[p->key.len - 1] == '/';
    struct path_reading r = {
        .p = p, .client = c, .progress = {.line = {.in_percent = true}, .parts = is_dir ? DIR_PARTS : DIR_PARTS + FILE_PARTS}};
    enum status st = read_path(&r, is_dir, ret_error);

    progress_end(&r.progress.line);
    return st;
}
