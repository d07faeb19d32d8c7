/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/store/trigger.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/tree/path.h"
#include "fskeys/ns.h"
#include "fskeys/request.h"
#include "proto/attributes.h"
#include "proto/directory_ranges.h"

#define WAIT_STEP_MS 100

void trigger_cancel(struct trigger *t)
{
    if (t->stream)
        grpc_cancel(t->stream);
    t->stream = NULL;
}

/* The keys of trigger_extend start with NUL too, but their events are no changes of the tree. */
static bool is_of_tree(struct slice key)
{
    return (key.len && key.data[0]) || slice_has_prefix(key, slice_of(ATTRIBUTE_KEY_BEGIN, sizeof ATTRIBUTE_KEY_BEGIN - 1));
}

static bool watches_parents(const struct trigger *t)
{
    return t->scope.top_len && t->scope.top_len < t->prefix.len;
}

/* The other files of a signed parent can change the verdict, but their revisions are not those of the tree. */
static bool is_of_parent(const struct trigger *t, struct slice key)
{
    CLEANUP(buf_fini) struct buf owner = {0};

    return watches_parents(t) && !slice_has_prefix(attributes_owner_key(key, &owner) ? buf_slice(&owner) : key, t->prefix);
}

static bool is_call(const struct trigger *t, const Etcdserverpb__WatchResponse *w)
{
    for (size_t i = 0; i < w->n_events; i++) {
        const Mvccpb__KeyValue *kv = w->events[i]->kv;
        struct ticket ticket = ticket_decode(kv);
        if (!kv || !plan_is_ticket_key(key_of(kv)) || (ticket.kind == TICKET_ADMITTED ? ticket.plan_id : 0) != t->candidate)
            return false;
    }
    return true;
}

static void on_message(void *arg, struct slice message)
{
    struct trigger *t = arg;
    Etcdserverpb__WatchResponse *w = etcdserverpb__watch_response__unpack(NULL, message.len, message.data);
    const Mvccpb__KeyValue *last = w && w->n_events ? w->events[w->n_events - 1]->kv : NULL;
    bool fires = last && !is_call(t, w);

    if (!w)
        t->status = ST_BAD_MESSAGE;
    else if (w->canceled && !w->compact_revision)
        t->status = client_status_of_cancel_reason(w->cancel_reason);
    else if (last && is_of_tree(slice_of(last->key.data, last->key.len)))
        t->event_rev = is_of_parent(t, key_of(last)) ? t->event_rev : last->mod_revision;
    else if (last && !fires)
        t->call = ticket_decode(last);
    else
        t->created_count += w->created != 0;
    t->is_urgent = fires && !is_of_tree(slice_of(last->key.data, last->key.len)) && last->version;
    if (!w || w->canceled || fires)
        trigger_cancel(t);
    if (w)
        etcdserverpb__watch_response__free_unpacked(w, NULL);
}

static void on_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct trigger *t = arg;

    (void)message;
    (void)text;
    t->stream = NULL;
    t->status = st == ST_OK ? ST_UNREACHABLE : st;
}

static void watch_range(struct trigger *t, struct slice from, struct slice end)
{
    CLEANUP(buf_fini) struct buf request = {0};

    request_watch(&request, from, end, 0, is_of_tree(from) ? WATCH_KEYS_ONLY : 0);
    grpc_stream_send(t->stream, buf_slice(&request));
}

static void send_watch(struct trigger *t, struct slice key, bool is_prefix)
{
    CLEANUP(buf_fini) struct buf end = {0};

    if (is_prefix)
        ns_prefix_end(key, &end);
    watch_range(t, key, buf_slice(&end));
}

/* Returns the number of watches. */
static unsigned watch_tree(struct trigger *t, struct slice prefix)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_without_stamp(prefix);

    for (unsigned i = 0; i < ranges.count; i++)
        watch_range(t, buf_slice(&ranges.list[i].from), buf_slice(&ranges.list[i].end));
    return ranges.count;
}

static void await_created(struct trigger *t, struct client *c, unsigned count)
{
    int64_t start_ns = clock_monotonic_ns();

    while (t->stream && t->created_count < count && !client_has_timed_out(c, start_ns))
        loop_run_once(c->loop, WAIT_STEP_MS);
    if (t->stream && t->created_count < count) {
        trigger_cancel(t);
        t->status = ST_DEADLINE;
    }
}

static void open_watches(struct trigger *t, struct client *c, struct slice prefix, struct slice extra_key)
{
    unsigned count = extra_key.len > 0;
    struct buf key = {0};

    t->prefix = prefix;
    if (watches_parents(t) && t->scope.is_signed)
        prefix.len = t->scope.top_len;
    t->created_count = 0;
    t->is_extended = false;
    t->status = ST_OK;
    t->stream = grpc_stream_open(c->channel, PATH_WATCH, true, on_message, on_end, t);
    count += watch_tree(t, prefix);
    if (extra_key.len)
        send_watch(t, extra_key, false);
    for (; watches_parents(t) && prefix.len > t->scope.top_len; count++) {
        prefix = parent_prefix(prefix);
        send_watch(t, signature_key(prefix, &key), false);
    }
    buf_fini(&key);
    await_created(t, c, count);
}

enum status trigger_arm(struct trigger *t, struct client *c, struct slice prefix, struct slice key, struct error *ret_error)
{
    unsigned renewals = 0;

    if (t->stream)
        return ST_OK;
    do
        open_watches(t, c, prefix, key);
    while (client_renew_token(c, t->status, &renewals));
    return client_explain(c, t->status, slice_of(NULL, 0), ret_error);
}

void trigger_extend(struct trigger *t, struct client *c, const struct slice *keys, size_t key_count)
{
    unsigned count = t->created_count;

    if (!t->stream || t->is_extended)
        return;
    t->is_extended = true;
    for (size_t i = 0; i < key_count; i++)
        if (keys[i].len) {
            send_watch(t, keys[i], false);
            count++;
        }
    await_created(t, c, count);
}
