/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who wants to hear of which keys, and from which revision on: the bookkeeping of watches, without a
 * stream or a socket. A watcher is synced (it has everything up to the published revision and gets new events as they
 * are published) or catching up from history, in slices bounded by the caller; a watcher whose owner cannot take
 * more is paused and catches up from history later, so that a slow reader costs no memory and nobody else's time. If that is compacted
 * meanwhile, it is told, and nobody else.
 *
 * Order: per watcher ascending (main, sub), without a gap or a repetition. A revision can have millions of changes, so it may take several
 * slices. It is delivered whole, also to a watcher that pauses in its middle, unless that one may be paused there.
 */
#ifndef MVCC_WATCH_WATCH_H
#define MVCC_WATCH_WATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "mvcc/store/prefetch.h"

struct watch_hub;
struct watcher;

/*
 * An event for a watcher; `watcher_arg` is what it was added with. Return false: no room, pause this watcher after this
 * revision (the event itself was taken).
 */
/* May not add or remove watchers. */
typedef bool (*watch_deliver_fn)(void *watcher_arg, const struct mvcc_event *event);

struct watch_hub *watch_hub_new(struct mvcc *store, watch_deliver_fn deliver_fn);
void watch_hub_free(struct watch_hub *hub); /* and all its watchers */

/*
 * A watcher of span (bytes are copied) from start_rev on; 0: from the next change. A start beyond the current revision waits for it.
 * ST_COMPACTED if history before start is gone; ST_BAD_ARGUMENT for an empty span.
 */
enum status watch_add(struct watch_hub *hub, const struct mvcc_span *span, mvcc_rev start_rev, void *watcher_arg,
                      struct watcher **ret_watcher) MUST_CHECK;
void watch_remove(struct watch_hub *hub, struct watcher *w);
const struct mvcc_span *watch_span(const struct watcher *w);
/* Returns the memory of a watcher that shares its span with no other. The hub then stores the span twice. */
size_t watch_memory_bytes(const struct mvcc_span *span);
/* It may be paused in the middle of a revision. */
void watch_split(struct watcher *w);
/* What it is told beside the changes of its keys. Whoever delivers them reads the values (watch_foresee_values). */
enum watcher_wish {
    WATCH_PREVIOUS, /* what was there before */
    WATCH_WHOLE,    /* the whole value where a part has changed (mvcc_event_value): slices are shorter by that */
    WATCH_OWNED,    /* the changes of what its keys own, see below */
    WATCHER_WISHES
};
void watch_wish(struct watch_hub *hub, struct watcher *w, enum watcher_wish wish); /* each once at most */
bool watch_reads_values(const struct watch_hub *hub); /* May there be any value to read for somebody's wishes? */
/*
 * Some keys tell something of another one, their owner. Who wants to hear of that is told of their changes with those of the owner, in one order, unless the owner
 * is not there, or was written by the same revision.
 */
typedef bool (*watch_owner_fn)(struct slice key, struct buf *ret_owner); /* false: it has none */
void watch_set_owners(struct watch_hub *hub, watch_owner_fn owner_fn);
/* Has it got a part of a revision, and the rest is yet to come? */
bool watch_is_inside(const struct watch_hub *hub, const struct watcher *w);

/*
 * After mvcc_end moved the revision: deliver the new events to synced watchers, max_events at most, or fewer with long values or with thousands of
 * deliveries each. *ret_more: there are more. An event costs O(log n) and its deliveries.
 */
enum status watch_publish(struct watch_hub *hub, unsigned max_events, bool *ret_more) MUST_CHECK;

/*
 * Deliver a slice of history: max_events at most, or fewer with long values or with many deliveries each. It is read once for all that are behind and have come
 * to it, whatever their spans (WATCH_CONVOY_MAX); each event goes to all of them before the next. *ret_more: somebody not paused is still behind, or not all
 * is published.
 */
enum status watch_catch_up(struct watch_hub *hub, unsigned max_events, bool *ret_more) MUST_CHECK;

/*
 * Searches a part of the index, so that watch_catch_up can skip the revisions of other keys. Calling it is optional. It changes what the
 * next batch reads, so call it before watch_foresee.
 */
void watch_look_ahead(struct watch_hub *hub, unsigned max_events);

/* What the next watch_catch_up may have to have from the disk. NULL: nothing. */
struct mvcc_prefetch *watch_foresee(const struct watch_hub *hub, unsigned max_events);
/* Once that is there: the previous and the whole values of the changes that it delivers; and of those of the next watch_publish. */
struct mvcc_prefetch *watch_foresee_values(const struct watch_hub *hub, unsigned max_events);
struct mvcc_prefetch *watch_foresee_publish(const struct watch_hub *hub, unsigned max_events);

/* What a watcher was added with that has to read what is compacted, and gets nothing any more: remove it. NULL: none has. */
void *watch_gone(const struct watch_hub *hub);

/* The owner can take events again. */
void watch_resume(struct watch_hub *hub, struct watcher *w);

/*
 * A snapshot replaced the store by one that is ahead: same history, more of it. Nobody is called; what is new for a watcher it gets
 * from watch_catch_up, behind what it has: never back in time, nothing twice, nothing lost (etcd 15271).
 */
void watch_restore(struct watch_hub *hub, struct mvcc *store);

/* Everything up to this revision was delivered to it. */
mvcc_rev watch_position(const struct watch_hub *hub, const struct watcher *w);
bool watch_is_synced(const struct watcher *w);

#endif
