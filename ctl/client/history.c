/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A watch does not signal that it has caught up, so the reader sends progress requests until a response reaches last_rev. A member ignores
 * them while it scans the history. To tell that from a hang, the reader sends a "probe": a request for a second watch without events, which
 * the member confirms or refuses at once.
 */
#include "ctl/client/history.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "fskeys/request.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define POLL_NS (50 * NS_PER_MS)
#define PROBE_WATCH_ID 1000
#define PROBES_PER_TIMEOUT 4
#define SCAN_NS_PER_REV (10 * NS_PER_MS) /* a member that takes longer has a hanging disk, even if it responds to probes */

struct history_reader {
    const struct history_query *h;
    struct client *client;
    struct grpc_request *stream;
    struct arena arena;
    struct loop_timer poll_timer;
    int64_t from_rev;
    int64_t start_ns, probe_ns; /* when the watch and the last probe were sent */
    int64_t progress_ns;        /* time of the last real progress; a partitioned or restored member keeps reporting the same revision */
    int64_t header_rev;         /* highest revision in a response header */
    int64_t restart_rev;        /* after ST_COMPACTED: the oldest available revision */
    bool is_created, is_done, has_events;
    enum status status;
    struct buf text; /* the server's error message */
};

static void probe_if_silent(struct history_reader *r, int64_t now_ns)
{
    static const uint8_t filters[] = {ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NOPUT,
                                      ETCDSERVERPB__WATCH_CREATE_REQUEST__FILTER_TYPE__NODELETE};
    int64_t last_ns = r->probe_ns > r->progress_ns ? r->probe_ns : r->progress_ns;
    CLEANUP(buf_fini) struct buf request = {0};
    size_t opened;

    if (!r->is_created || now_ns - last_ns < r->client->conf->timeout_ns / PROBES_PER_TIMEOUT)
        return;
    r->probe_ns = now_ns;
    opened = wire_open(&request, PB_WATCH_CREATE_REQUEST);
    wire_bytes(&request, PB_WATCH_CREATE_KEY, r->h->from);
    wire_bytes(&request, PB_WATCH_CREATE_RANGE_END, r->h->end);
    wire_bytes(&request, PB_WATCH_CREATE_FILTERS, slice_of(filters, sizeof filters));
    wire_int(&request, PB_WATCH_CREATE_WATCH_ID, PROBE_WATCH_ID);
    wire_close(&request, opened);
    grpc_stream_send(r->stream, buf_slice(&request));
}

/* A member that lacks last_rev is not scanning, but waiting for its cluster. */
static void handle_probe_response(struct history_reader *r, const Etcdserverpb__WatchResponse *w)
{
    int64_t now_ns = loop_now_ns(r->client->loop);

    if (!w->header || w->header->revision < r->h->last_rev)
        return;
    if ((now_ns - r->start_ns) / SCAN_NS_PER_REV <= r->header_rev - r->from_rev)
        r->progress_ns = now_ns;
}

static void request_progress(void *arg)
{
    struct history_reader *r = arg;
    struct buf request = {0};
    int64_t now = loop_now_ns(r->client->loop);

    if (r->is_done)
        return;
    if (client_has_timed_out(r->client, r->progress_ns)) {
        r->is_done = true;
        r->status = ST_DEADLINE;
        return;
    }
    probe_if_silent(r, now);
    request_watch_progress(&request);
    grpc_stream_send(r->stream, buf_slice(&request));
    buf_fini(&request);
    loop_timer_set(r->client->loop, &r->poll_timer, now + POLL_NS);
}

static void show_progress(const struct history_query *h, int64_t rev)
{
    struct history_progress *p = h->progress;
    uint64_t revs = (uint64_t)(h->last_rev - h->first_rev) + 1;

    if (p)
        progress_update(&p->line, "history", p->part * revs + (uint64_t)(rev - h->first_rev), p->parts * revs);
}

static void handle_events(struct history_reader *r, const Etcdserverpb__WatchResponse *w)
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
        show_progress(r->h, w->events[w->n_events - 1]->kv->mod_revision);
    if (!w->n_events && !w->created && w->header && w->header->revision >= r->h->last_rev)
        r->is_done = true;
}

static void handle_response(struct history_reader *r, const Etcdserverpb__WatchResponse *w)
{
    bool is_newer = w->header && w->header->revision > r->header_rev;

    r->is_created |= w->created;
    if (w->n_events || is_newer)
        r->progress_ns = loop_now_ns(r->client->loop);
    if (is_newer)
        r->header_rev = w->header->revision;
    if (w->canceled) {
        r->is_done = true;
        r->restart_rev = w->compact_revision;
        r->status = w->compact_revision ? ST_COMPACTED : client_status_of_cancel_reason(w->cancel_reason);
        buf_append_text(&r->text, w->cancel_reason);
    } else {
        handle_events(r, w);
    }
}

/* A repeated probe is refused as a duplicate, and that response has no ID. */
static bool is_about_probe(const struct history_reader *r, const Etcdserverpb__WatchResponse *w)
{
    return r->probe_ns && (w->created || w->watch_id == PROBE_WATCH_ID);
}

static void on_message(void *arg, struct slice message)
{
    struct history_reader *r = arg;
    const Etcdserverpb__WatchResponse *w = etcdserverpb__watch_response__unpack(&r->arena.allocator, message.len, message.data);

    if (r->is_done)
        return;
    if (!w) {
        r->is_done = true;
        r->status = ST_BAD_MESSAGE;
    } else if (is_about_probe(r, w)) {
        handle_probe_response(r, w);
    } else {
        handle_response(r, w);
    }
    arena_reset(&r->arena);
}

static void on_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct history_reader *r = arg;

    (void)message;
    r->stream = NULL;
    if (r->is_done)
        return;
    r->is_done = true;
    r->status = st == ST_OK ? ST_UNREACHABLE : st;
    buf_append_slice(&r->text, text);
}

static void open_watch(struct history_reader *r)
{
    CLEANUP(buf_fini) struct buf request = {0};
    size_t opened = wire_open(&request, PB_WATCH_CREATE_REQUEST);

    wire_bytes(&request, PB_WATCH_CREATE_KEY, r->h->from);
    wire_bytes(&request, PB_WATCH_CREATE_RANGE_END, r->h->end);
    wire_int(&request, PB_WATCH_CREATE_START_REVISION, r->from_rev);
    wire_bool(&request, PB_WATCH_CREATE_FRAGMENT, true); /* so that a revision may have any size */
    wire_bool(&request, PB_WATCH_CREATE_ATTRIBUTES, true);
    wire_bool(&request, PB_WATCH_CREATE_AUTHORS, true);
    wire_bool(&request, PB_WATCH_CREATE_KEYS_ONLY, !r->h->needs_values);
    wire_close(&request, opened);
    r->stream = grpc_stream_open(r->client->channel, PATH_WATCH, false, on_message, on_end, r);
    grpc_stream_send(r->stream, buf_slice(&request));
}

static void start_from(struct history_reader *r, int64_t rev)
{
    r->from_rev = rev;
    r->is_created = r->is_done = false;
    r->status = ST_OK;
    r->header_rev = 0;
    r->probe_ns = 0;
    r->start_ns = r->progress_ns = loop_now_ns(r->client->loop);
    open_watch(r);
    loop_timer_set(r->client->loop, &r->poll_timer, r->progress_ns + POLL_NS / 10);
}

static void stop(struct history_reader *r)
{
    loop_timer_cancel(r->client->loop, &r->poll_timer);
    if (r->stream)
        grpc_cancel(r->stream);
    r->stream = NULL;
}

/* Waits for the first of the readers. The others stop when they are done, because a watch would go on to the present. */
static enum status wait_for_first(struct history_reader *r, size_t count, struct error *ret_error)
{
    enum status st;

    while (!r->is_done) {
        loop_run_once(r->client->loop, -1);
        for (size_t i = 1; i < count; i++)
            if (r[i].is_done)
                stop(&r[i]);
    }
    stop(r);
    st = client_explain(r->client, r->status, buf_slice(&r->text), ret_error);
    buf_clear(&r->text);
    return st;
}

static enum status finish_first(struct history_reader *r, size_t count, struct error *ret_error)
{
    enum status st = wait_for_first(r, count, ret_error);
    unsigned renewals = 0;

    while (!r->has_events && client_renew_token(r->client, st, &renewals)) {
        start_from(r, r->h->first_rev);
        st = wait_for_first(r, count, ret_error);
    }
    while (st == ST_COMPACTED && !r->h->is_exact && r->restart_rev > r->from_rev && r->restart_rev <= r->h->last_rev) {
        start_from(r, r->restart_rev);
        st = wait_for_first(r, count, ret_error);
    }
    return st;
}

/* *ret_restart_rev is that of the first query. */
static enum status read_events(const struct history_query *list, size_t count, struct client *c, int64_t *ret_restart_rev,
                               struct error *ret_error)
{
    CLEANUP(free_cleanup) struct history_reader *readers = mem_zero(count * sizeof *readers);
    enum status st = ST_OK;

    show_progress(list, list->first_rev);
    for (size_t i = 0; i < count; i++) {
        readers[i] = (struct history_reader){.h = &list[i], .client = c};
        arena_init(&readers[i].arena);
        loop_timer_init(&readers[i].poll_timer, request_progress, &readers[i]);
        start_from(&readers[i], list[i].first_rev);
    }
    for (size_t i = 0; i < count; i++) {
        if (st == ST_OK)
            st = finish_first(&readers[i], count - i, ret_error);
        stop(&readers[i]);
        arena_fini(&readers[i].arena);
        buf_fini(&readers[i].text);
    }
    *ret_restart_rev = readers->restart_rev;
    return st;
}

enum status history_read_together(const struct history_query *list, size_t count, struct client *c, struct error *ret_error)
{
    int64_t restart_rev;

    return count ? read_events(list, count, c, &restart_rev, ret_error) : ST_OK;
}

enum status history_read(const struct history_query *h, struct client *c, struct error *ret_error)
{
    return history_read_together(h, 1, c, ret_error);
}

static void ignore_event(void *arg, const Mvccpb__Event *e)
{
    (void)arg;
    (void)e;
}

enum status history_find_oldest(struct client *c, struct slice key, int64_t compacted_rev, int64_t *ret_rev, struct error *ret_error)
{
    const struct history_query h = {
        .from = key, .first_rev = compacted_rev, .last_rev = compacted_rev, .is_exact = true, .event_fn = ignore_event};
    int64_t restart_rev;
    enum status st = read_events(&h, 1, c, &restart_rev, ret_error);

    if (st != ST_OK && st != ST_COMPACTED)
        return st;
    *ret_rev = st == ST_OK ? compacted_rev : restart_rev;
    return ST_OK;
}
