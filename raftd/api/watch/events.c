/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/watch/events.h"

#include <stdlib.h>

#include "common/mem.h"
#include "proto/wire.h"
#include "raftd/node/node.h"

/* Field numbers of WatchResponse and Event. */
enum { WATCH_EVENTS = 11, EVENT_TYPE = 1, EVENT_KV = 2, EVENT_PREV = 3 };

#define SHARED_BYTES 65536u /* then others begin: they are held as long as a watch is yet to be sent one of them */
#define KEEP_BYTES 4096u    /* of room that is empty: there may be WATCHES_MAX */
#define COUNTED_BYTES 512u

/* ---- encoding ---- */

static bool part_will_do(const struct mvcc_kv *kv, unsigned extras)
{
    if (kv->part_of == kv->mod_rev)
        return false; /* what one transaction has put twice was at no revision in between */
    return extras & KV_PARTS && (extras & KV_PIECES || !kv->part.overwrites.len);
}

static void encode_event(struct event_encoder *encoder, struct buf *out, unsigned wishes, const struct mvcc_event *e)
{
    unsigned extras = wishes & ~(unsigned)WANTS_PREV;
    struct mvcc_kv kv = e->kv, prev;
    size_t opened = wire_open(out, WATCH_EVENTS);
    enum status st;

    wire_uint(out, EVENT_TYPE, e->is_delete);
    if (kv.part_of && !part_will_do(&kv, extras)) {
        st = mvcc_event_value(node_store(encoder->node), e, &kv.value);
        kv.part_of = 0;
        encoder->is_unreadable |= st != ST_OK;
    }
    if (e->is_delete)
        kv = (struct mvcc_kv){.key = kv.key, .mod_rev = kv.mod_rev, .mod_time_ns = kv.mod_time_ns, .author = kv.author};
    kv_encode(out, EVENT_KV, &kv, extras);
    /* What a transaction deletes and puts has begun anew, and nothing before that is its own. */
    if (wishes & WANTS_PREV && (e->is_delete || e->kv.create_rev != kv.mod_rev)) {
        st = mvcc_get(node_store(encoder->node), kv.key, kv.mod_rev - 1, true, &prev);
        if (st == ST_OK)
            kv_encode(out, EVENT_PREV, &prev, extras);
        encoder->is_unreadable |= st == ST_CORRUPT || st == ST_IO;
    }
    wire_close(out, opened);
}

static void leave(struct shared_events *x)
{
    if (--x->users)
        return;
    buf_fini(&x->bytes);
    free(x);
}

const struct encoded_event *event_encode(struct event_encoder *encoder, unsigned wishes, const struct mvcc_event *e)
{
    struct encoded_event *x = &encoder->encoded[wishes];

    if (x->at.main == e->kv.mod_rev && x->at.sub == e->sub)
        return x; /* another watch had it before */
    if (x->in && buf_len(&x->in->bytes) > SHARED_BYTES) {
        leave(x->in);
        x->in = NULL;
    }
    if (!x->in) {
        x->in = mem_zero(sizeof *x->in);
        x->in->users = 1;
    }
    x->from = x->in->bytes.end;
    encode_event(encoder, &x->in->bytes, wishes, e);
    x->at = (struct mvcc_position){e->kv.mod_rev, e->sub};
    return x;
}

static void clear(struct buf *b)
{
    buf_clear(b);
    if (b->cap > KEEP_BYTES)
        buf_fini(b);
}

void events_forget(struct event_encoder *encoder)
{
    for (unsigned i = 0; i < WATCH_WISHES; i++) {
        struct encoded_event *x = &encoder->encoded[i];
        x->at.main = 0;
        if (x->in && x->in->users == 1)
            clear(&x->in->bytes);
    }
}

void events_fini(struct event_encoder *encoder)
{
    for (unsigned i = 0; i < WATCH_WISHES; i++)
        if (encoder->encoded[i].in)
            leave(encoder->encoded[i].in);
}

/* ---- collecting ---- */

static struct slice part_bytes(const struct events_part *p)
{
    return p->in ? slice_of(p->in->bytes.data + p->from, p->to - p->from) : slice_of(NULL, 0);
}

static void leave_part(struct events_part *p)
{
    if (p->in)
        leave(p->in);
    *p = (struct events_part){0};
}

static void keep_part(struct collected *c, struct events_part *p)
{
    buf_append_slice(&c->own, part_bytes(p));
    leave_part(p);
}

size_t collected_bytes(const struct collected *c)
{
    return buf_len(&c->own) + (c->older.to - c->older.from) + (c->newest.to - c->newest.from);
}

void collected_get(const struct collected *c, struct slice ret_pieces[COLLECTED_PIECES])
{
    ret_pieces[0] = buf_slice(&c->own);
    ret_pieces[1] = part_bytes(&c->older);
    ret_pieces[2] = part_bytes(&c->newest);
}

static void count(struct collected *c, size_t *sum)
{
    size_t bytes = collected_bytes(c), counted = (bytes + COUNTED_BYTES - 1) / COUNTED_BYTES * COUNTED_BYTES;

    *sum += counted - c->counted;
    c->counted = counted;
    c->counted_to = c->newest.to + (counted - bytes);
}

void collected_add(struct collected *c, const struct encoded_event *event, size_t *sum)
{
    if (c->newest.in != event->in || c->newest.to != event->from) {
        keep_part(c, &c->older);
        c->older = c->newest;
        c->newest = (struct events_part){.in = event->in, .from = event->from};
        event->in->users++;
    }
    c->newest.to = event->in->bytes.end;
    count(c, sum);
}

void collected_keep(struct collected *c, size_t *sum)
{
    keep_part(c, &c->older);
    keep_part(c, &c->newest);
    count(c, sum);
}

void collected_clear(struct collected *c, size_t *sum)
{
    leave_part(&c->older);
    leave_part(&c->newest);
    clear(&c->own);
    count(c, sum);
}

void collected_fini(struct collected *c, size_t *sum)
{
    collected_clear(c, sum);
    buf_fini(&c->own);
}
