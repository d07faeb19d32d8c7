/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/watch/events.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/codec.h"
#include "common/mem.h"
#include "proto/attributes.h"
#include "proto/wire.h"
#include "raftd/node/node.h"

/* Field numbers of WatchResponse and Event. */
enum { WATCH_EVENTS = 11, EVENT_TYPE = 1, EVENT_KV = 2, EVENT_PREV = 3, EVENT_FILE_ID = 1000, EVENT_KEEPS_ATTRIBUTES = 1001 };

#define SHARED_BYTES 65536u /* a new shared buffer starts beyond this size, because one unsent event keeps its whole buffer alive */
#define SMALL_VALUE_BYTES_MAX 4096u
#define COUNTED_BYTES 512u

/* ---- encoding ---- */

static bool can_send_delta(const struct mvcc_kv *kv, unsigned extras)
{
    if (kv->part_of == kv->mod_rev)
        return false; /* the delta's base was written in the same transaction, so no revision shows it */
    return extras & KV_PARTS && (extras & KV_PIECES || !kv->part.overwrites.len);
}

static bool is_large(const struct mvcc_kv *kv, unsigned extras)
{
    size_t bytes = kv->part_of && can_send_delta(kv, extras) ? kv->part.bytes.len + kv->part.overwrites.len : kv->value_len;

    return bytes > SMALL_VALUE_BYTES_MAX && kv->key.len && kv->key.data[0];
}

/*
 * The attribute key's own event comes on another watch, which is too late: a mount would show the new file through the old inode, or the
 * new content with the old mode.
 */
static void encode_attribute_change(struct event_encoder *encoder, struct buf *out, const struct mvcc_kv *file)
{
    struct mvcc *store = node_store(encoder->node);
    CLEANUP(buf_fini) struct buf key = {0};
    struct mvcc_kv kv;
    enum status st;
    uint64_t id;
    bool is_kept;

    attributes_key(false, file->key, &key);
    is_kept = mvcc_was_left(store, buf_slice(&key), file->mod_rev);
    st = is_kept ? ST_NOT_FOUND : mvcc_get(store, buf_slice(&key), file->mod_rev, true, &kv);
    id = st == ST_OK ? attributes_file_id(kv.value) : 0;
    encoder->is_unreadable |= st == ST_CORRUPT || st == ST_IO;
    if (!is_kept && st == ST_NOT_FOUND)
        is_kept = mvcc_get(store, buf_slice(&key), file->mod_rev - 1, false, &kv) == ST_NOT_FOUND;
    wire_uint(out, EVENT_FILE_ID, id ? id : FILE_ID_UNCHANGED);
    wire_bool(out, EVENT_KEEPS_ATTRIBUTES, is_kept);
}

/* Reserved keys start with NUL. */
static bool updates_ordinary_key(const struct mvcc_kv *kv)
{
    return kv->create_rev != kv->mod_rev && kv->key.len && kv->key.data[0];
}

static void encode_event(struct event_encoder *encoder, struct buf *out, unsigned format, const struct mvcc_event *e)
{
    unsigned extras = format & ~(unsigned)(WANTS_PREV | WANTS_NO_VALUES | WANTS_SMALL_VALUES);
    bool has_values = !(format & WANTS_NO_VALUES);
    struct mvcc_kv kv = e->kv, prev;
    size_t opened = wire_open(out, WATCH_EVENTS);
    enum status st;

    wire_uint(out, EVENT_TYPE, e->is_delete);
    if (!has_values || (format & WANTS_SMALL_VALUES && is_large(&kv, extras))) {
        kv.value.len = 0;
        kv.part_of = 0;
    } else if (kv.part_of && !can_send_delta(&kv, extras)) {
        st = mvcc_event_value(node_store(encoder->node), e, &kv.value);
        kv.part_of = 0;
        encoder->is_unreadable |= st != ST_OK;
    }
    if (e->is_delete)
        kv = (struct mvcc_kv){.key = kv.key, .mod_rev = kv.mod_rev, .mod_time_ns = kv.mod_time_ns, .author = kv.author};
    kv_encode(out, EVENT_KV, &kv, extras);
    /* A key that one transaction deleted and put again is a new key, and has no previous value. */
    if (format & WANTS_PREV && (e->is_delete || e->kv.create_rev != kv.mod_rev)) {
        st = mvcc_get(node_store(encoder->node), kv.key, kv.mod_rev - 1, has_values, &prev);
        if (st == ST_OK)
            kv_encode(out, EVENT_PREV, &prev, extras);
        encoder->is_unreadable |= st == ST_CORRUPT || st == ST_IO;
    }
    if (extras & KV_ATTRIBUTES && !e->is_delete && updates_ordinary_key(&kv))
        encode_attribute_change(encoder, out, &kv);
    wire_close(out, opened);
}

static void shared_events_unref(struct shared_events *x)
{
    if (--x->refs)
        return;
    *x->total -= buf_len(&x->bytes);
    buf_fini(&x->bytes);
    free(x);
}

const struct encoded_event *event_encode(struct event_encoder *encoder, unsigned format, const struct mvcc_event *e)
{
    struct encoded_event *x = &encoder->encoded[format];

    if (event_is_encoded(encoder, format, e))
        return x; /* already encoded for another watch */
    if (x->in && buf_len(&x->in->bytes) > SHARED_BYTES) {
        shared_events_unref(x->in);
        x->in = NULL;
    }
    if (!x->in) {
        x->in = mem_alloc(sizeof *x->in);
        *x->in = (struct shared_events){.total = encoder->bytes, .refs = 1};
    }
    x->from = x->in->bytes.end;
    encode_event(encoder, &x->in->bytes, format, e);
    *encoder->bytes += x->in->bytes.end - x->from;
    x->at = (struct mvcc_position){e->kv.mod_rev, e->sub};
    return x;
}

void event_encoder_reset(struct event_encoder *encoder)
{
    for (struct encoded_event *x = encoder->encoded; x < encoder->encoded + EVENT_FORMATS; x++) {
        x->at.main = 0;
        if (x->in && (x->in->refs == 1 || buf_len(&x->in->bytes) > SHARED_BYTES)) {
            shared_events_unref(x->in);
            x->in = NULL;
        }
    }
}

/* ---- collecting ---- */

size_t event_queue_bytes(const struct event_queue *c)
{
    return c->older_bytes + (c->newest.to - c->newest.from);
}

size_t event_queue_memory(const struct event_queue *c)
{
    size_t bytes = c->newest.in ? buf_len(&c->newest.in->bytes) / c->newest.in->refs : 0;

    for (size_t at = 0; at < buf_len(&c->older); at += sizeof c->newest) {
        const struct shared_events *in = ((const struct events_part *)(c->older.data + at))->in;
        bytes += sizeof c->newest + buf_len(&in->bytes) / in->refs;
    }
    return bytes;
}

static void count(struct event_queue *c, size_t *sum)
{
    size_t bytes = event_queue_bytes(c), counted = (bytes + COUNTED_BYTES - 1) / COUNTED_BYTES * COUNTED_BYTES;

    *sum += counted - c->counted;
    c->counted = counted;
    c->counted_to = c->newest.to + (counted - bytes);
}

void event_queue_add(struct event_queue *c, const struct encoded_event *event, size_t *sum)
{
    if (c->newest.in != event->in || c->newest.to != event->from) {
        if (c->newest.in) {
            buf_append(&c->older, &c->newest, sizeof c->newest);
            *event->in->total += sizeof c->newest;
        }
        c->older_bytes = event_queue_bytes(c);
        c->newest = (struct events_part){.in = event->in, .from = event->from};
        event->in->refs++;
    }
    c->newest.to = event->in->bytes.end;
    count(c, sum);
}

static uint8_t *take_part(const struct events_part *p, uint8_t *out)
{
    if (out)
        out = put_bytes(out, p->in->bytes.data + p->from, p->to - p->from);
    shared_events_unref(p->in);
    return out;
}

void event_queue_take(struct event_queue *c, size_t *sum, uint8_t *out)
{
    if (!c->newest.in)
        return;
    *c->newest.in->total -= buf_len(&c->older);
    for (size_t at = 0; at < buf_len(&c->older); at += sizeof c->newest)
        out = take_part((const struct events_part *)(c->older.data + at), out);
    take_part(&c->newest, out);
    buf_fini(&c->older);
    *sum -= c->counted;
    *c = (struct event_queue){0};
}
