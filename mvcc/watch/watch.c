/* SPDX-License-Identifier: Apache-2.0 */
/* Watchers come and go, and those that are in step hear of events as they are published. */
#include "mvcc/watch/watch.h"

#include <stdlib.h>

#include "common/mem.h"
#include "mvcc/watch/hub.h"

#define AHEAD 16 /* what the owners of so many have is fetched from memory */

/* What an event looks at of a watcher. */
struct seat {
    void *arg;
    mvcc_rev next;
    struct watcher *watcher;
};

/* The synced watchers of one span. There may be thousands, and each event goes to all of them: so what it looks at stands in a row. */
struct place {
    struct span_node node;
    struct seat *seats;
    size_t count, cap;
    size_t wishes[WATCHER_WISHES]; /* so many have each */
    uint8_t bytes[];               /* of the span */
};

struct watch_hub *watch_hub_new(struct mvcc *store, watch_deliver_fn deliver_fn)
{
    struct watch_hub *hub = mem_zero(sizeof *hub);

    hub->store = store;
    hub->deliver_fn = deliver_fn;
    hub->published = mvcc_revision(store);
    TAILQ_INIT(&hub->synced);
    TAILQ_INIT(&hub->behind);
    TAILQ_INIT(&hub->gone);
    mvcc_hold(store, &hub->hold, hub->published);
    return hub;
}

/* A copy, in so much room as both ends need. */
static struct mvcc_span span_copy(const struct mvcc_span *span, uint8_t *room)
{
    struct mvcc_span copy = *span;

    if (span->from.len)
        memcpy(room, span->from.data, span->from.len);
    if (span->to.len)
        memcpy(room + span->from.len, span->to.data, span->to.len);
    copy.from.data = room;
    copy.to.data = room + span->from.len;
    return copy;
}

void hub_enter_synced(struct watch_hub *hub, struct watcher *w)
{
    struct place *p = (struct place *)span_index_find(hub->places, &w->span);

    if (!p) {
        p = mem_zero(sizeof *p + w->span.from.len + w->span.to.len);
        p->node.span = span_copy(&w->span, p->bytes);
        span_index_add(&hub->places, &p->node);
    }
    w->place = p;
    p->seats = mem_grow(p->seats, &p->cap, p->count + 1, sizeof *p->seats);
    w->seat = p->count++;
    p->seats[w->seat] = (struct seat){w->arg, w->next, w};
    for (int i = 0; i < WATCHER_WISHES; i++)
        p->wishes[i] += w->wishes[i];
    TAILQ_INSERT_TAIL(&hub->synced, w, link);
}

/* Out of the list it stands in. */
static void leave(struct watch_hub *hub, struct watcher *w)
{
    struct place *p = w->place;

    TAILQ_REMOVE(p ? &hub->synced : w->gone ? &hub->gone : &hub->behind, w, link);
    if (!p)
        return;
    w->place = NULL;
    for (int i = 0; i < WATCHER_WISHES; i++)
        p->wishes[i] -= w->wishes[i];
    p->seats[w->seat] = p->seats[--p->count];
    p->seats[w->seat].watcher->seat = w->seat;
    if (!p->count) {
        span_index_remove(&hub->places, &p->node);
        free(p->seats);
        free(p);
    }
}

/* What was published it has. */
static void fall_behind(struct watch_hub *hub, struct watcher *w)
{
    if (w->next <= hub->published + 1) {
        w->next = hub->published + 1;
        w->next_sub = hub->part;
    }
    leave(hub, w);
    TAILQ_INSERT_TAIL(&hub->behind, w, link);
}

void hub_drop_lookahead(struct watch_hub *hub, struct watcher *w)
{
    if (!w->lookahead)
        return;
    lookahead_free(w->lookahead);
    w->lookahead = NULL;
    hub->lookahead_count--;
}

void watch_remove(struct watch_hub *hub, struct watcher *w)
{
    size_t stay = 0;

    for (size_t i = 0; i < hub->fallen_count; i++)
        if (hub->fallen[i] != w)
            hub->fallen[stay++] = hub->fallen[i];
    hub->fallen_count = stay;
    for (int i = 0; i < WATCHER_WISHES; i++)
        hub->wishes[i] -= w->wishes[i];
    leave(hub, w);
    hub_drop_lookahead(hub, w);
    free(w->bytes);
    free(w);
}

void watch_hub_free(struct watch_hub *hub)
{
    if (!hub)
        return;
    while (!TAILQ_EMPTY(&hub->synced))
        watch_remove(hub, TAILQ_FIRST(&hub->synced));
    while (!TAILQ_EMPTY(&hub->behind))
        watch_remove(hub, TAILQ_FIRST(&hub->behind));
    while (!TAILQ_EMPTY(&hub->gone))
        watch_remove(hub, TAILQ_FIRST(&hub->gone));
    mvcc_release(&hub->hold);
    free(hub->fallen);
    buf_fini(&hub->owner);
    free(hub);
}

enum status watch_add(struct watch_hub *hub, const struct mvcc_span *span, mvcc_rev start_rev, void *watcher_arg,
                      struct watcher **ret_watcher)
{
    struct watcher *w;

    if (mvcc_span_is_empty(span))
        return ST_BAD_ARGUMENT;
    if (start_rev && start_rev < mvcc_compact_revision(hub->store))
        return ST_COMPACTED;
    w = mem_zero(sizeof *w);
    w->bytes = mem_alloc(span->from.len + span->to.len);
    w->span = span_copy(span, w->bytes);
    w->arg = watcher_arg;
    /* What was committed and not published yet is history for it. */
    w->next = start_rev ? start_rev : mvcc_revision(hub->store) + 1;
    if (w->next > hub->published + (hub->part > 0))
        hub_enter_synced(hub, w);
    else
        TAILQ_INSERT_TAIL(&hub->behind, w, link);
    *ret_watcher = w;
    return ST_OK;
}

const struct mvcc_span *watch_span(const struct watcher *w)
{
    return &w->span;
}

size_t watch_memory_bytes(const struct mvcc_span *span)
{
    size_t first_seats = 8; /* mem_grow */

    return sizeof(struct watcher) + sizeof(struct place) + first_seats * sizeof(struct seat) + 2 * (span->from.len + span->to.len);
}

void watch_split(struct watcher *w)
{
    w->splits = true;
}

void watch_wish(struct watch_hub *hub, struct watcher *w, enum watcher_wish wish)
{
    w->wishes[wish] = true;
    hub->wishes[wish]++;
    if (w->place)
        w->place->wishes[wish]++;
}

void watch_set_owners(struct watch_hub *hub, watch_owner_fn owner_fn)
{
    hub->owner_fn = owner_fn;
}

bool watch_reads_values(const struct watch_hub *hub)
{
    return hub->wishes[WATCH_PREVIOUS] || (hub->wishes[WATCH_WHOLE] && mvcc_has_parts(hub->store));
}

bool watch_is_inside(const struct watch_hub *hub, const struct watcher *w)
{
    return w->place ? hub->part && w->next <= hub->published + 1 : w->next_sub;
}

void hub_pause(struct watch_hub *hub, struct watcher *w)
{
    if (w->paused)
        return;
    w->paused = true;
    if (w->place) {
        hub->fallen = mem_grow(hub->fallen, &hub->fallen_cap, hub->fallen_count + 1, sizeof *hub->fallen);
        hub->fallen[hub->fallen_count++] = w;
    }
}

/* ---- what keys own ---- */

bool hub_is_owned(struct watch_hub *hub, const struct mvcc_event *e)
{
    buf_clear(&hub->owner);
    return hub->wishes[WATCH_OWNED] && hub->owner_fn(e->kv.key, &hub->owner) &&
           mvcc_was_left(hub->store, buf_slice(&hub->owner), e->kv.mod_rev);
}

bool hub_receives_owned(const struct watch_hub *hub, const struct watcher *w, const struct mvcc_event *e)
{
    return w->wishes[WATCH_OWNED] && mvcc_span_contains(&w->span, buf_slice(&hub->owner)) && !mvcc_span_contains(&w->span, e->kv.key);
}

/* ---- published as it happens ---- */

/* Whoever could not take more reads the rest from history, later. */
static void part_from_fallen(struct watch_hub *hub)
{
    size_t stay = 0;

    for (size_t i = 0; i < hub->fallen_count; i++) {
        struct watcher *w = hub->fallen[i];
        if (hub->part && !w->splits)
            hub->fallen[stay++] = w;
        else
            fall_behind(hub, w);
    }
    hub->fallen_count = stay;
}

struct delivery {
    struct watch_hub *hub;
    const struct mvcc_event *event;
    bool is_whole; /* for somebody */
};

static void deliver_at(void *arg, struct span_node *node)
{
    const struct place *p = (struct place *)node;
    struct delivery *d = arg;

    d->is_whole |= p->wishes[WATCH_WHOLE] > 0;
    for (size_t i = 0; i < p->count; i++) {
        const struct seat *seat = &p->seats[i];
        if (i + AHEAD < p->count)
            mem_expect_line(seat[AHEAD].arg);
        if (d->event->kv.mod_rev >= seat->next && !d->hub->deliver_fn(seat->arg, d->event)) /* else it asked for later ones */
            hub_pause(d->hub, seat->watcher);
    }
    d->hub->deliveries += p->count;
}

static void deliver_owned_at(void *arg, struct span_node *node)
{
    const struct place *p = (struct place *)node;
    const struct delivery *d = arg;

    if (!p->wishes[WATCH_OWNED])
        return;
    for (size_t i = 0; i < p->count; i++) {
        const struct seat *seat = &p->seats[i];
        if (d->event->kv.mod_rev >= seat->next && hub_receives_owned(d->hub, seat->watcher, d->event) &&
            !d->hub->deliver_fn(seat->arg, d->event))
            hub_pause(d->hub, seat->watcher);
    }
    d->hub->deliveries += p->count;
}

static bool on_published(const struct mvcc_event *e, void *arg)
{
    struct watch_hub *hub = arg;
    struct delivery d = {.hub = hub, .event = e};

    span_index_each_containing(hub->places, e->kv.key, deliver_at, &d);
    if (hub_is_owned(hub, e))
        span_index_each_containing(hub->places, buf_slice(&hub->owner), deliver_owned_at, &d);
    hub->published += e->is_last;
    hub->part = e->is_last ? 0 : e->sub + 1;
    if (hub->fallen_count)
        part_from_fallen(hub);
    hub->left = left_after(hub->left, value_bytes(e, d.is_whole));
    return hub->left && hub->deliveries < DELIVERIES_MAX;
}

enum status watch_publish(struct watch_hub *hub, unsigned max_events, bool *ret_more)
{
    mvcc_rev now = mvcc_revision(hub->store);
    enum status st = ST_OK;

    hub->left = max_events;
    hub->deliveries = 0;
    if (hub->published < now)
        st = mvcc_history_from(hub->store, hub->published + 1, hub->part, now, on_published, hub);
    *ret_more = hub->published < now;
    mvcc_hold(hub->store, &hub->hold, hub->published);
    return st;
}

/* ---- another store ---- */

void watch_restore(struct watch_hub *hub, struct mvcc *store)
{
    struct watcher *w, *next;

    INVARIANT(mvcc_revision(store) >= mvcc_revision(hub->store));
    hub->store = store;
    TAILQ_FOREACH (w, &hub->behind, link) /* the new store may have revisions that the old one had compacted */
        hub_drop_lookahead(hub, w);
    for (w = TAILQ_FIRST(&hub->synced); w; w = next) {
        next = TAILQ_NEXT(w, link);
        if (w->next <= mvcc_revision(hub->store))
            fall_behind(hub, w);
    }
    hub->fallen_count = 0;
    hub->published = mvcc_revision(store);
    hub->part = 0;
    mvcc_hold(store, &hub->hold, hub->published);
}

/* ---- what has to be in memory ---- */

static struct mvcc_prefetch *foresee_value(const struct watch_hub *hub, struct mvcc_prefetch *f, struct slice key, mvcc_rev rev)
{
    const struct mvcc_query q = {.span = {.from = key, .point = true}, .rev = rev, .values = true};

    return mvcc_prefetch_add(f, hub->store, &q);
}

static bool has_previous(const struct mvcc_event *e)
{
    return e->is_delete || e->kv.create_rev != e->kv.mod_rev;
}

struct mvcc_prefetch *hub_prefetch_values(const struct watch_hub *hub, struct mvcc_prefetch *f, const struct mvcc_event *e,
                                      const bool wishes[WATCHER_WISHES])
{
    if (wishes[WATCH_PREVIOUS] && has_previous(e))
        f = foresee_value(hub, f, e->kv.key, e->kv.mod_rev - 1);
    if (wishes[WATCH_WHOLE] && e->kv.part_of) /* what it builds on may lie in older files than the change */
        f = foresee_value(hub, f, e->kv.key, e->kv.mod_rev);
    return f;
}

static void ask_place(void *arg, struct span_node *node)
{
    const struct place *p = (struct place *)node;
    bool *wishes = arg;

    for (int i = 0; i < WATCHER_WISHES; i++)
        wishes[i] |= p->wishes[i] > 0;
}

struct foreseeing {
    const struct watch_hub *hub;
    unsigned left; /* events */
    struct mvcc_prefetch *fetch;
};

static bool foresee_event(const struct mvcc_event *e, void *arg)
{
    bool wishes[WATCHER_WISHES] = {0};
    struct foreseeing *x = arg;

    if (has_previous(e))
        span_index_each_containing(x->hub->places, e->kv.key, ask_place, wishes);
    x->fetch = hub_prefetch_values(x->hub, x->fetch, e, wishes);
    x->left = left_after(x->left, value_bytes(e, wishes[WATCH_WHOLE]));
    return x->left;
}

struct mvcc_prefetch *watch_foresee_publish(const struct watch_hub *hub, unsigned max_events)
{
    struct foreseeing x = {.hub = hub, .left = max_events};

    if (watch_reads_values(hub)) /* what cannot be read is found when it is told */
        (void)!mvcc_history_from(hub->store, hub->published + 1, hub->part, mvcc_revision(hub->store), foresee_event, &x);
    return x.fetch;
}

/* ---- of one watcher ---- */

void *watch_gone(const struct watch_hub *hub)
{
    return TAILQ_EMPTY(&hub->gone) ? NULL : TAILQ_FIRST(&hub->gone)->arg;
}

void watch_resume(struct watch_hub *hub, struct watcher *w)
{
    (void)hub;
    w->paused = false;
}

mvcc_rev watch_position(const struct watch_hub *hub, const struct watcher *w)
{
    return w->place ? hub->published : w->next - 1;
}

bool watch_is_synced(const struct watcher *w)
{
    return w->place;
}
