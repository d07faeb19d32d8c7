/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The unsent events of watches. Thousands of watches on one directory receive the same events, so each event is encoded once into a
 * shared buffer, and a watch only stores byte ranges of that buffer.
 */
#ifndef RAFTD_API_WATCH_EVENTS_H
#define RAFTD_API_WATCH_EVENTS_H

#include <stdbool.h>

#include "common/buf.h"
#include "mvcc/mvcc.h"

struct node;

/* A watch's event format is the extras of kv_encode plus these bits. */
enum { WANTS_PREV = 16, WANTS_NO_VALUES = 32, WANTS_SMALL_VALUES = 64 };
#define EVENT_FORMATS 128

/* Consecutive encoded events of one format. */
struct shared_events {
    struct buf bytes;
    size_t *total; /* event_encoder.bytes */
    unsigned refs; /* the ranges that refer to it, plus the encoder while it appends */
};

/* The last event encoded in one format, new or from history. Zeroed: none. */
struct encoded_event {
    struct mvcc_position at;
    struct shared_events *in;
    size_t from;
};

struct event_encoder {
    struct node *node;
    size_t *bytes; /* the memory of all shared buffers, and of the lists of ranges */
    struct encoded_event encoded[EVENT_FORMATS];
    bool is_unreadable; /* a value that an event needs could not be read; the owner resets this */
};

static inline bool event_is_encoded(const struct event_encoder *encoder, unsigned format, const struct mvcc_event *e)
{
    return encoder->encoded[format].at.main == e->kv.mod_rev && encoder->encoded[format].at.sub == e->sub;
}

/* Encodes the event unless it is the last one. The result is valid until the next call. May set is_unreadable. */
const struct encoded_event *event_encode(struct event_encoder *encoder, unsigned format, const struct mvcc_event *e);
/* Ends a batch: forgets the last events, and frees the buffers that no watch refers to. */
void event_encoder_reset(struct event_encoder *encoder);

struct events_part {
    struct shared_events *in; /* NULL: empty */
    size_t from, to;
};

/* The unsent events of one watch. Zeroed: none. */
struct event_queue {
    struct events_part newest;
    size_t counted_to; /* newest can grow to this offset without changing `counted` */
    struct buf older;  /* an array of struct events_part, oldest first */
    size_t older_bytes, counted;
};

/* Adds the event if it directly follows the last one and is already counted. Otherwise returns false: call event_queue_add. */
static inline bool event_queue_extend(struct event_queue *c, const struct encoded_event *event)
{
    if (c->newest.in != event->in || c->newest.to != event->from || event->in->bytes.end > c->counted_to)
        return false;
    c->newest.to = event->in->bytes.end;
    return true;
}

/* Adds the event. *sum is the total of several queues, each rounded up to 512 bytes. */
void event_queue_add(struct event_queue *c, const struct encoded_event *event, size_t *sum);
size_t event_queue_bytes(const struct event_queue *c);
/* Returns the queue's part of event_encoder.bytes. A shared buffer is divided among the ranges that refer to it. */
size_t event_queue_memory(const struct event_queue *c);
/* Empties the queue. Unless `out` is NULL, it gets the event_queue_bytes of the events. */
void event_queue_take(struct event_queue *c, size_t *sum, uint8_t *out);

#endif
