/* SPDX-License-Identifier: Apache-2.0 */
/* Between watch.c, which publishes to the watchers that are in step, and catch_up.c, which reads history for the others. */
#ifndef MVCC_WATCH_HUB_H
#define MVCC_WATCH_HUB_H

#include <sys/queue.h>

#include "mvcc/watch/span_index.h"
#include "mvcc/watch/watch.h"

#define EVENT_BYTES 1024u     /* of history are read in the time of an event: one with a long value counts as many */
#define DELIVERIES_MAX 50000u /* in a slice, but for its first event: a millisecond or two */

struct watcher {
    struct mvcc_span span;
    uint8_t *bytes; /* of the span */
    void *arg;
    mvcc_rev next;    /* everything before was delivered, or is not wanted */
    int64_t next_sub; /* likewise, of that revision */
    bool paused, gone;
    bool splits; /* may be paused in the middle of a revision */
    bool wishes[WATCHER_WISHES];
    struct place *place; /* synced; else NULL */
    size_t seat;         /* there */
    TAILQ_ENTRY(watcher) link;
};
TAILQ_HEAD(watcher_list, watcher);

struct watch_hub {
    struct mvcc *store;
    watch_deliver_fn deliver_fn;
    mvcc_rev published;
    int64_t part;             /* so many changes of the next revision are published, too */
    struct span_node *places; /* of the synced ones */
    struct watcher_list synced;
    struct watcher_list behind; /* catching up, or paused */
    struct watcher_list gone;   /* what they have to read is compacted */
    struct mvcc_hold hold;      /* of what is not published */
    struct watcher **fallen;    /* synced ones that paused at the revision being published, and get the rest of it */
    size_t fallen_count, fallen_cap;
    size_t wishes[WATCHER_WISHES]; /* so many watchers have each */
    watch_owner_fn owner_fn;
    struct buf owner; /* of the last change */
    bool last_leads;  /* the next convoy begins at the watcher that is furthest behind */
    /* while events are published */
    unsigned left, deliveries;
};

/* is_whole: a part of a value is made whole for somebody. */
static inline uint64_t value_bytes(const struct mvcc_event *e, bool is_whole)
{
    return is_whole ? e->kv.value_len : e->kv.value.len;
}

static inline unsigned left_after(unsigned left, uint64_t bytes)
{
    unsigned cost = 1 + (unsigned)(bytes / EVENT_BYTES);

    return cost < left ? left - cost : 0;
}

/* The watcher is in no list, and has all that is published. */
void hub_enter_synced(struct watch_hub *hub, struct watcher *w);
void hub_pause(struct watch_hub *hub, struct watcher *w);
/* Does a change tell something of a key that is not told of already? That is hub->owner then. */
bool hub_is_owned(struct watch_hub *hub, const struct mvcc_event *e);
/* After hub_is_owned. Not who watches both keys: for that watcher it is a change of its own. */
bool hub_receives_owned(const struct watch_hub *hub, const struct watcher *w, const struct mvcc_event *e);
/* f, with the values that are read to tell of a change with those wishes. */
struct mvcc_prefetch *hub_prefetch_values(const struct watch_hub *hub, struct mvcc_prefetch *f, const struct mvcc_event *e,
                                      const bool wishes[WATCHER_WISHES]);

#endif
