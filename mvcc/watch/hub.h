/* SPDX-License-Identifier: Apache-2.0 */
/* State shared by watch.c, which publishes new changes to synced watchers, and catch_up.c, which reads history for unsynced ones. */
#ifndef MVCC_WATCH_HUB_H
#define MVCC_WATCH_HUB_H

#include <sys/queue.h>

#include "mvcc/store/lookahead.h"
#include "mvcc/watch/span_index.h"
#include "mvcc/watch/watch.h"

#define EVENT_BYTES 1024u     /* reading this many bytes costs as much as one event */
#define DELIVERIES_MAX 50000u /* per batch (1 to 2 ms); the first event may exceed it */

struct watcher {
    struct mvcc_span span;
    uint8_t *bytes; /* storage for the span's keys */
    void *arg;
    mvcc_rev next;    /* the next revision to deliver */
    int64_t next_sub; /* the next change within it */
    bool paused, gone;
    bool splits; /* may be paused in the middle of a revision */
    bool wishes[WATCHER_WISHES];
    bool is_busy;                /* its last batch had so many events that a lookahead would save little */
    struct lookahead *lookahead; /* only while it catches up; may be NULL */
    struct place *place;         /* the group of synced watchers with this span; NULL if unsynced */
    size_t seat;                 /* index in that group */
    TAILQ_ENTRY(watcher) link;
};
TAILQ_HEAD(watcher_list, watcher);

struct watch_hub {
    struct mvcc *store;
    watch_deliver_fn deliver_fn;
    mvcc_rev published;
    int64_t part;             /* number of published changes of the next revision */
    struct span_node *places; /* the groups of synced watchers, by span */
    struct watcher_list synced;
    struct watcher_list behind; /* catching up, or paused */
    struct watcher_list gone;   /* their next revision was compacted */
    struct mvcc_hold hold;      /* keeps unpublished revisions readable */
    struct watcher **fallen;    /* synced watchers that paused in the current revision and still get the rest of it */
    size_t fallen_count, fallen_cap;
    size_t wishes[WATCHER_WISHES]; /* number of watchers with each option */
    size_t lookahead_count;
    watch_owner_fn owner_fn;
    struct buf owner; /* of the last change */
    bool last_leads;  /* the next batch starts at the watcher that is furthest behind */
    /* while events are published */
    unsigned left, deliveries;
};

/* Returns the size of an event's value. is_whole: a delta is expanded to the whole value. */
static inline uint64_t value_bytes(const struct mvcc_event *e, bool is_whole)
{
    return is_whole ? e->kv.value_len : e->kv.value.len;
}

static inline unsigned left_after(unsigned left, uint64_t bytes)
{
    unsigned cost = 1 + (unsigned)(bytes / EVENT_BYTES);

    return cost < left ? left - cost : 0;
}

/* Makes a watcher synced. It must be in no list and have received all published changes. */
void hub_enter_synced(struct watch_hub *hub, struct watcher *w);
void hub_drop_lookahead(struct watch_hub *hub, struct watcher *w);
void hub_pause(struct watch_hub *hub, struct watcher *w);
/* Returns whether the change must also be reported to the watchers of another key, its owner. Stores that key in hub->owner. */
bool hub_is_owned(struct watch_hub *hub, const struct mvcc_event *e);
/* Returns whether a watcher of hub->owner receives the change that way. A watcher of both keys receives it only once, directly. */
bool hub_receives_owned(const struct watch_hub *hub, const struct watcher *w, const struct mvcc_event *e);
/* Adds to f the values that delivering the event with these options reads, and returns f. */
struct mvcc_prefetch *hub_prefetch_values(const struct watch_hub *hub, struct mvcc_prefetch *f, const struct mvcc_event *e,
                                          const bool wishes[WATCHER_WISHES]);

#endif
