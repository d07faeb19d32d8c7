/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/watch/events.h"

#include <stdlib.h>

#include "common/mem.h"
#include "proto/wire.h"
#include "raftd/node/node.h"

/* Field numbers of WatchResponse and Event. */
enum { WATCH_EVENTS = 11, EVENT_TYPE = 1, EVENT_KV = 2, EVENT_PREV = 3 };

#define SHARED_BYTES 65536u /* a new shared buffer starts beyond this size, because one unsent event keeps its whole buffer alive */
#define KEEP_BYTES 4096u    /* the largest empty buffer that is kept; there may be WATCHES_MAX of them */
#define COUNTED_BYTES 512u

/* ---- encoding ---- */

static bool can_send_delta(const struct mvcc_kv *kv, unsigned extras)
{
    if (kv->part_of == kv->mod_rev)
        return false; /* the delta's base was written in the same transaction, so no revision shows it */
    return extras & KV_PARTS && (extras & KV_PIECES || !kv->part.overwrites.len);
}

static void encode_event(struct event_encoder *encoder, struct buf *out, unsigned format, const struct mvcc_event *e)
{
    unsigned extras = format & ~(unsigned)(WANTS_PREV | WANTS_NO_VALUES);
    bool has_values = !(format & WANTS_NO_VALUES);
    struct mvcc_kv kv = e->kv, prev;
    size_t opened = wire_open(out, WATCH_EVENTS);
    enum status st;

    wire_uint(out, EVENT_TYPE, e->is_delete);
    if (!has_values) {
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
    wire_close(out, opened);
}

static void shared_events_unref(struct shared_events *x)
{
    if (--x->refs)
        return;
    buf_fini(&x->bytes);
    free(x);
}

const struct encoded_event *event_encode(struct event_encoder *encoder, unsigned format, const struct mvcc_event *e)
{
    struct encoded_event *x = &encoder->encoded[format];

    if (x->at.main == e->kv.mod_rev && x->at.sub == e->sub)
        return x; /* already encoded for another watch */
    if (x->in && buf_len(&x->in->bytes) > SHARED_BYTES) {
        shared_events_unref(x->in);
        x->in = NULL;
    }
    if (!x->in) {
        x->in = mem_zero(sizeof *x->in);
        x->in->refs = 1;
    }
    x->from = x->in->bytes.end;
    encode_event(encoder, &x->in->bytes, format, e);
    x->at = (struct mvcc_position){e->kv.mod_rev, e->sub};
    return x;
}

static void clear(struct buf *b)
{
    buf_clear(b);
    if (b->cap > KEEP_BYTES)
        buf_fini(b);
}

void event_encoder_reset(struct event_encoder *encoder)
{
    for (unsigned i = 0; i < EVENT_FORMATS; i++) {
        struct encoded_event *x = &encoder->encoded[i];
        x->at.main = 0;
        if (x->in && x->in->refs == 1)
            clear(&x->in->bytes);
    }
}

void event_encoder_fini(struct event_encoder *encoder)
{
    for (unsigned i = 0; i < EVENT_FORMATS; i++)
        if (encoder->encoded[i].in)
            shared_events_unref(encoder->encoded[i].in);
}

/* ---- collecting ---- */

static struct slice part_bytes(const struct events_part *p)
{
    return p->in ? slice_of(p->in->bytes.data + p->from, p->to - p->from) : slice_of(NULL, 0);
}

static void part_release(struct events_part *p)
{
    if (p->in)
        shared_events_unref(p->in);
    *p = (struct events_part){0};
}

static void part_copy(struct event_queue *c, struct events_part *p)
{
    buf_append_slice(&c->own, part_bytes(p));
    part_release(p);
}

size_t event_queue_bytes(const struct event_queue *c)
{
    return buf_len(&c->own) + (c->older.to - c->older.from) + (c->newest.to - c->newest.from);
}

void event_queue_get(const struct event_queue *c, struct slice ret_pieces[EVENT_QUEUE_PARTS])
{
    ret_pieces[0] = buf_slice(&c->own);
    ret_pieces[1] = part_bytes(&c->older);
    ret_pieces[2] = part_bytes(&c->newest);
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
        part_copy(c, &c->older);
        c->older = c->newest;
        c->newest = (struct events_part){.in = event->in, .from = event->from};
        event->in->refs++;
    }
    c->newest.to = event->in->bytes.end;
    count(c, sum);
}

void event_queue_detach(struct event_queue *c, size_t *sum)
{
    part_copy(c, &c->older);
    part_copy(c, &c->newest);
    count(c, sum);
}

void event_queue_clear(struct event_queue *c, size_t *sum)
{
    part_release(&c->older);
    part_release(&c->newest);
    clear(&c->own);
    count(c, sum);
}

void event_queue_fini(struct event_queue *c, size_t *sum)
{
    event_queue_clear(c, sum);
    buf_fini(&c->own);
}
