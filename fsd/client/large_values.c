/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/large_values.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fsd/client/store.h"
#include "fskeys/call.h"
#include "proto/attributes.h"

#define PREFETCHED_BYTES_MAX 65536u /* a larger value would delay the earlier events by more than the round trip that it saves */
#define BATCHED_BYTES_MAX 65536u    /* for a larger value, a delta may save more than a batch does */

struct value_fetch {
    struct large_values *all;
    struct buf key;
    int64_t first_rev;
    int64_t last_rev;                      /* of the response's last event, or of the requested one */
    struct grpc_request *stream;           /* the watch or the Range; NULL: the fetch has ended */
    Etcdserverpb__WatchResponse *response; /* or NULL */
    Etcdserverpb__RangeResponse *range;    /* replaces it if the watch has failed; or NULL */
    size_t bytes;                          /* of either */
    LIST_ENTRY(value_fetch) link;
};

static struct slice key_of(const Mvccpb__KeyValue *kv)
{
    return slice_of(kv->key.data, kv->key.len);
}

void large_values_init(struct large_values *v, struct fs *fs, struct loop_task *on_fetched)
{
    *v = (struct large_values){.fs = fs, .on_fetched = on_fetched, .ids = {.fs = fs, .on_read = on_fetched}};
    value_batches_init(&v->batches, fs, on_fetched);
}

bool large_values_is_fetching(const struct large_values *v)
{
    return v->running || v->batches.unfinished || v->ids.running;
}

static bool is_full(const struct large_values *v)
{
    return v->bytes + v->batches.bytes >= LARGE_VALUE_BYTES_MAX;
}

static void end_fetch(struct value_fetch *f)
{
    f->stream = NULL;
    if (!--f->all->running)
        loop_task_queue(f->all->fs->loop, f->all->on_fetched);
}

static void on_range(void *arg, enum status st, struct slice message, struct slice text)
{
    struct value_fetch *f = arg;

    (void)text;
    f->range = call_decode(st, message, &etcdserverpb__range_response__descriptor);
    if (f->range && f->range->n_kvs && f->range->kvs[0]->mod_revision > f->last_rev)
        f->last_rev = f->range->kvs[0]->mod_revision; /* or each event in between would download it again */
    f->bytes = message.len;
    f->all->bytes += f->bytes;
    end_fetch(f);
}

/* A Range outlasts an expired token and the limit on watches, and finds a compacted revision's value while it is the newest. */
static void fall_back_to_range(struct value_fetch *f, bool is_compacted)
{
    CLEANUP(buf_fini) struct buf request = {0};

    request_range(&request, &(struct range_args){.key = buf_slice(&f->key), .rev = is_compacted ? 0 : f->last_rev, .serializable = true});
    f->stream = store_call(f->all->fs, PATH_RANGE, buf_slice(&request), on_range, f);
}

static void on_message(void *arg, struct slice message)
{
    struct value_fetch *f = arg;
    Etcdserverpb__WatchResponse *r = etcdserverpb__watch_response__unpack(NULL, message.len, message.data);

    if (r && !r->n_events) {
        if (r->canceled) {
            grpc_cancel(f->stream);
            fall_back_to_range(f, r->compact_revision != 0);
        }
        etcdserverpb__watch_response__free_unpacked(r, NULL);
        return;
    }
    for (size_t i = 0; r && i < r->n_events; i++)
        if (r->events[i]->kv && r->events[i]->kv->mod_revision > f->last_rev)
            f->last_rev = r->events[i]->kv->mod_revision;
    f->response = r;
    f->bytes = message.len;
    f->all->bytes += f->bytes;
    grpc_cancel(f->stream);
    end_fetch(f);
}

static void on_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct value_fetch *f = arg;

    (void)st, (void)message, (void)text;
    if (grpc_channel_is_connected(f->all->fs->channel))
        fall_back_to_range(f, false);
    else
        end_fetch(f);
}

static void start_fetch(struct large_values *v, const Mvccpb__KeyValue *kv)
{
    struct value_fetch *f = mem_alloc(sizeof *f);
    CLEANUP(buf_fini) struct buf request = {0};

    *f = (struct value_fetch){.all = v, .first_rev = kv->mod_revision, .last_rev = kv->mod_revision};
    buf_append_slice(&f->key, key_of(kv));
    LIST_INSERT_HEAD(&v->fetches, f, link);
    v->running++;
    request_watch(&request, key_of(kv), slice_of(NULL, 0), kv->mod_revision, WATCH_OF_TREE | WATCH_LARGE_VALUES);
    f->stream = grpc_stream_open(v->fs->channel, PATH_WATCH, false, on_message, on_end, f);
    grpc_stream_send(f->stream, buf_slice(&request));
}

static bool is_content_in_use(const struct ino *i)
{
    return i->value || i->file || ino_is_open(i) || !TAILQ_EMPTY(&i->retirees);
}

/* A file that replaces another gets a new inode, which has nothing cached. */
static bool is_needed(struct fs *fs, const Mvccpb__Event *e)
{
    if (!e->kv || !kv_lacks_value(e->kv))
        return false;
    for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
        const struct ino *i = ino_find(&fs->table, view, INO_FILE, key_of(e->kv));
        if (!i || i->mod_rev >= e->kv->mod_revision)
            continue;
        if (i->create_rev && i->create_rev != e->kv->create_revision)
            continue;
        if (e->file_id > FILE_ID_UNCHANGED && e->file_id != i->file_id)
            continue;
        if (is_content_in_use(i))
            return true;
    }
    return false;
}

static bool is_same_revision(const Mvccpb__KeyValue *a, const Mvccpb__KeyValue *b)
{
    return a->mod_revision == b->mod_revision && a->version == b->version && slice_equal(key_of(a), key_of(b));
}

static bool has_read_revision(const struct value_fetch *f, const Mvccpb__KeyValue *kv)
{
    return f->range && f->range->n_kvs && is_same_revision(f->range->kvs[0], kv);
}

/* Returns false if the event needs a new fetch. A running fetch of the key may bring it too. */
static bool complete_event(const struct large_values *v, Mvccpb__Event *e)
{
    const struct value_fetch *f;
    bool is_covered = false;

    LIST_FOREACH (f, &v->fetches, link) {
        if (!slice_equal(buf_slice(&f->key), key_of(e->kv)))
            continue;
        is_covered |= f->first_rev <= e->kv->mod_revision && (f->stream || f->last_rev >= e->kv->mod_revision);
        if (has_read_revision(f, e->kv) && kv_lacks_value(e->kv))
            e->kv->value = f->range->kvs[0]->value;
        for (size_t i = 0; f->response && i < f->response->n_events; i++) {
            Mvccpb__KeyValue *kv = f->response->events[i]->kv;
            if (kv && is_same_revision(kv, e->kv))
                e->kv = kv;
        }
    }
    return is_covered;
}

static bool needs_many_values(struct fs *fs, const Etcdserverpb__WatchResponse *r)
{
    size_t count = 0;

    for (size_t i = 0; i < r->n_events && count <= LARGE_VALUE_FETCHES_MAX; i++)
        count += is_needed(fs, r->events[i]);
    return count > LARGE_VALUE_FETCHES_MAX;
}

/* A mount writes a delta in a revision of its own. */
static bool may_be_large_delta(const Etcdserverpb__WatchResponse *r, size_t i)
{
    const Mvccpb__KeyValue *kv = r->events[i]->kv, *previous = i ? r->events[i - 1]->kv : NULL;

    return kv->value_size > BATCHED_BYTES_MAX && (!previous || previous->mod_revision != kv->mod_revision);
}

bool large_values_complete(struct large_values *v, Etcdserverpb__WatchResponse *r)
{
    bool uses_batches = needs_many_values(v->fs, r);

    for (size_t i = 0; i < r->n_events; i++)
        file_ids_complete(&v->ids, r->events[i]);
    for (size_t i = 0; i < r->n_events && v->running < LARGE_VALUE_FETCHES_MAX; i++) {
        Mvccpb__Event *e = r->events[i];
        if (!is_needed(v->fs, e))
            continue;
        if (value_batches_fill(&v->batches, e->kv) || complete_event(v, e))
            continue;
        if (is_full(v))
            continue;
        if (uses_batches && !may_be_large_delta(r, i))
            value_batches_add(&v->batches, e->kv);
        else
            start_fetch(v, e->kv);
    }
    return !large_values_is_fetching(v);
}

static bool has_only_prefetchable_values(const Etcdserverpb__WatchResponse *r)
{
    for (size_t n = 0; n < r->n_events; n++)
        if (!r->events[n]->kv || r->events[n]->kv->value_size > PREFETCHED_BYTES_MAX)
            return false;
    return true;
}

bool large_values_prefetch(struct large_values *v, struct slice message)
{
    Etcdserverpb__WatchResponse *r;

    if (v->running == LARGE_VALUE_FETCHES_MAX || v->batches.unfinished || is_full(v))
        return false;
    r = etcdserverpb__watch_response__unpack(&v->fs->arena.allocator, message.len, message.data);
    if (r && has_only_prefetchable_values(r))
        (void)large_values_complete(v, r);
    arena_reset(&v->fs->arena);
    return true;
}

void large_values_skip(struct large_values *v, int64_t rev)
{
    struct value_fetch *f;

    LIST_FOREACH (f, &v->fetches, link)
        if (f->stream && f->last_rev == rev) {
            grpc_cancel(f->stream);
            end_fetch(f);
        }
}

static void release_fetches(struct large_values *v, int64_t rev)
{
    for (struct value_fetch *f = LIST_FIRST(&v->fetches), *next; f; f = next) {
        next = LIST_NEXT(f, link);
        if (f->last_rev > rev)
            continue;
        if (f->stream)
            grpc_cancel(f->stream);
        v->running -= f->stream != NULL;
        v->bytes -= f->bytes;
        if (f->response)
            etcdserverpb__watch_response__free_unpacked(f->response, NULL);
        if (f->range)
            etcdserverpb__range_response__free_unpacked(f->range, NULL);
        LIST_REMOVE(f, link);
        buf_fini(&f->key);
        free(f);
    }
}

void large_values_release(struct large_values *v, int64_t rev)
{
    release_fetches(v, rev);
    value_batches_release(&v->batches, rev);
    file_ids_release(&v->ids, rev);
}

void large_values_restart(struct large_values *v)
{
    release_fetches(v, INT64_MAX);
    value_batches_cancel(&v->batches);
    file_ids_release(&v->ids, INT64_MAX);
}
