/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What watches are yet to be sent. Thousands may watch one directory, and all of them are sent the same: so an event is encoded once, and a watch
 * knows from where to where that is for it.
 */
#ifndef RAFTD_API_WATCH_EVENTS_H
#define RAFTD_API_WATCH_EVENTS_H

#include <stdbool.h>

#include "common/buf.h"
#include "mvcc/mvcc.h"

struct node;

/* What a watch wants of events: the extras of kv_encode, and this. */
enum { WANTS_PREV = 16 };
#define WATCH_WISHES 32

/* Events, one behind the other, as all get them that want the same. */
struct shared_events {
    struct buf bytes;
    unsigned users; /* who is yet to be sent some of it, and who adds to it */
};

/* The last one that was handed out, new or from history. Zeroed: none was. */
struct encoded_event {
    struct mvcc_position at;
    struct shared_events *in;
    size_t from;
};

struct event_encoder {
    struct node *node;
    struct encoded_event encoded[WATCH_WISHES];
    bool is_unreadable; /* a value that an event needs could not be read; the owner resets this */
};

/* It is valid until the next one. What it needs may be unreadable: api.is_unreadable. */
const struct encoded_event *event_encode(struct event_encoder *encoder, unsigned wishes, const struct mvcc_event *e);
/* After some were published: what nobody is yet to be sent is given back. */
void events_forget(struct event_encoder *encoder);
void events_fini(struct event_encoder *encoder);

struct events_part {
    struct shared_events *in; /* NULL: nothing */
    size_t from, to;
};

/* Of one watch. Zeroed: nothing. */
struct collected {
    struct events_part newest; /* what most events look at is this, */
    size_t counted_to;         /* and this: up to there it is counted */
    struct events_part older;  /* to be sent before the newest, */
    struct buf own;            /* and before both a copy of what was older still */
    size_t counted;
};
#define COLLECTED_PIECES 3

/* The event goes on where the last one ended, and is counted already: then that is all. */
static inline bool collected_goes_on(struct collected *c, const struct encoded_event *event)
{
    if (c->newest.in != event->in || c->newest.to != event->from || event->in->bytes.end > c->counted_to)
        return false;
    c->newest.to = event->in->bytes.end;
    return true;
}

/* *sum: what many have together, in steps of some hundred bytes each. */
void collected_add(struct collected *c, const struct encoded_event *event, size_t *sum);
/* For a while that nobody knows: as a copy, so that it holds nothing that is shared. */
void collected_keep(struct collected *c, size_t *sum);
void collected_clear(struct collected *c, size_t *sum);
void collected_fini(struct collected *c, size_t *sum);
size_t collected_bytes(const struct collected *c);
/* In their order; valid until it changes. */
void collected_get(const struct collected *c, struct slice ret_pieces[COLLECTED_PIECES]);

#endif
