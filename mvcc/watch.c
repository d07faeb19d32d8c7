/* SPDX-License-Identifier: Apache-2.0 */
/* Watchers: those that are in step hear of events as they are published, the others read history. */
#include "mvcc/watch.h"

#include <stdlib.h>
#include <sys/queue.h>

#include "common/limits.h"
#include "common/mem.h"
#include "mvcc/record.h"
#include "mvcc/spans.h"

#define FIRST_CHANGE 2           /* revision 1 is the empty store */
#define EVENT_BYTES 1024u        /* of history are read in the time of an event: one with a long value counts as many */
#define AHEAD 16                 /* what the owners of so many have is fetched from memory */
#define DELIVERIES_MAX 50000u    /* in a slice, but for its first event: a millisecond or two */

struct watcher {
    struct mvcc_span span;
    uint8_t *bytes; /* of the span */
    void *arg;
    mvcc_rev next;  /* everything before was delivered, or is not wanted */
    int64_t next_sub; /* likewise, of that revision */
    bool paused, gone;
    bool splits;    /* may be paused in the middle of a revision */
    bool previous;  /* is told what was there before */
    bool owned;     /* is told of what its keys own */
    bool whole;     /* is told the whole value where a part has changed */
    struct place *place; /* synced; else NULL */
    size_t seat;         /* there */
    TAILQ_ENTRY(watcher) link;
};
TAILQ_HEAD(watcher_list, watcher);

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
    size_t previous; /* so many are told what was there before, */
    size_t owned;    /* of what their keys own, */
    size_t whole;    /* and whole values */
    uint8_t bytes[]; /* of the span */
};

struct watch_hub {
    struct mvcc *store;
    watch_deliver_fn deliver_fn;
    mvcc_rev published;
    int64_t part;                 /* so many changes of the next revision are published, too */
    struct span_node *places;     /* of the synced ones */
    struct watcher_list synced;
    struct watcher_list behind;   /* catching up, or paused */
    struct watcher_list gone;     /* what they have to read is compacted */
    struct mvcc_hold hold;        /* of what is not published */
    struct watcher **fallen;      /* synced ones that paused at the revision being published, and get the rest of it */
    size_t fallen_count, fallen_cap;
    size_t previous;              /* watchers that are told what was there before, */
    size_t owned;                 /* of what their keys own, */
    size_t whole;                 /* and whole values */
    watch_owner_fn owner_fn;
    struct buf owner;             /* of the last change */
    bool last_leads;              /* the next convoy begins at the watcher that is furthest behind */
    /* while events are published */
    unsigned left, deliveries;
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

static void enter_synced(struct watch_hub *hub, struct watcher *w)
{
    struct place *p = (struct place *)spans_find(hub->places, &w->span);

    if (!p) {
        p = mem_zero(sizeof *p + w->span.from.len + w->span.to.len);
        p->node.span = span_copy(&w->span, p->bytes);
        spans_add(&hub->places, &p->node);
    }
    w->place = p;
    p->seats = mem_grow(p->seats, &p->cap, p->count + 1, sizeof *p->seats);
    w->seat = p->count++;
    p->seats[w->seat] = (struct seat){w->arg, w->next, w};
    p->previous += w->previous;
    p->owned += w->owned;
    p->whole += w->whole;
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
    p->previous -= w->previous;
    p->owned -= w->owned;
    p->whole -= w->whole;
    p->seats[w->seat] = p->seats[--p->count];
    p->seats[w->seat].watcher->seat = w->seat;
    if (!p->count) {
        spans_remove(&hub->places, &p->node);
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

void watch_remove(struct watch_hub *hub, struct watcher *w)
{
    size_t stay = 0;

    for (size_t i = 0; i < hub->fallen_count; i++)
        if (hub->fallen[i] != w)
            hub->fallen[stay++] = hub->fallen[i];
    hub->fallen_count = stay;
    hub->previous -= w->previous;
    hub->owned -= w->owned;
    hub->whole -= w->whole;
    leave(hub, w);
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
        enter_synced(hub, w);
    else
        TAILQ_INSERT_TAIL(&hub->behind, w, link);
    *ret_watcher = w;
    return ST_OK;
}

const struct mvcc_span *watch_span(const struct watcher *w)
{
    return &w->span;
}

void watch_split(struct watcher *w)
{
    w->splits = true;
}

void watch_with_previous(struct watch_hub *hub, struct watcher *w)
{
    w->previous = true;
    hub->previous++;
    if (w->place)
        w->place->previous++;
}

void watch_with_whole(struct watch_hub *hub, struct watcher *w)
{
    w->whole = true;
    hub->whole++;
    if (w->place)
        w->place->whole++;
}

void watch_set_owners(struct watch_hub *hub, watch_owner_fn owner_fn)
{
    hub->owner_fn = owner_fn;
}

void watch_with_owned(struct watch_hub *hub, struct watcher *w)
{
    w->owned = true;
    hub->owned++;
    if (w->place)
        w->place->owned++;
}

bool watch_reads_values(const struct watch_hub *hub)
{
    return hub->previous || (hub->whole && mvcc_has_parts(hub->store));
}

bool watch_is_inside(const struct watch_hub *hub, const struct watcher *w)
{
    return w->place ? hub->part && w->next <= hub->published + 1 : w->next_sub;
}

/* is_whole: a part of a value is made whole for somebody. */
static uint64_t value_bytes(const struct mvcc_event *e, bool is_whole)
{
    return is_whole ? e->kv.value_len : e->kv.value.len;
}

static unsigned left_after(unsigned left, uint64_t bytes)
{
    unsigned cost = 1 + (unsigned)(bytes / EVENT_BYTES);

    return cost < left ? left - cost : 0;
}

static void pause(struct watch_hub *hub, struct watcher *w)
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

/* Does a change tell something of a key that is not told of already? That is hub->owner then. */
static bool is_owned(struct watch_hub *hub, const struct mvcc_event *e)
{
    buf_clear(&hub->owner);
    return hub->owned && hub->owner_fn(e->kv.key, &hub->owner) && mvcc_was_left(hub->store, buf_slice(&hub->owner), e->kv.mod_rev);
}

/* Who watches both has it as a change of its own. */
static bool hears_of_owned(const struct watch_hub *hub, const struct watcher *w, const struct mvcc_event *e)
{
    return w->owned && mvcc_span_contains(&w->span, buf_slice(&hub->owner)) && !mvcc_span_contains(&w->span, e->kv.key);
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

    d->is_whole |= p->whole > 0;
    for (size_t i = 0; i < p->count; i++) {
        const struct seat *seat = &p->seats[i];
        if (i + AHEAD < p->count)
            mem_expect_line(seat[AHEAD].arg);
        if (d->event->kv.mod_rev >= seat->next && !d->hub->deliver_fn(seat->arg, d->event)) /* else it asked for later ones */
            pause(d->hub, seat->watcher);
    }
    d->hub->deliveries += p->count;
}

static void deliver_owned_at(void *arg, struct span_node *node)
{
    const struct place *p = (struct place *)node;
    const struct delivery *d = arg;

    if (!p->owned)
        return;
    for (size_t i = 0; i < p->count; i++) {
        const struct seat *seat = &p->seats[i];
        if (d->event->kv.mod_rev >= seat->next && hears_of_owned(d->hub, seat->watcher, d->event) &&
            !d->hub->deliver_fn(seat->arg, d->event))
            pause(d->hub, seat->watcher);
    }
    d->hub->deliveries += p->count;
}

static bool on_published(const struct mvcc_event *e, void *arg)
{
    struct watch_hub *hub = arg;
    struct delivery d = {.hub = hub, .event = e};

    spans_holding(hub->places, e->kv.key, deliver_at, &d);
    if (is_owned(hub, e))
        spans_holding(hub->places, buf_slice(&hub->owner), deliver_owned_at, &d);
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

/* ---- catching up ---- */

/* In the middle of a revision only those stop that may, or whose slice is over. */
static bool has_to_wait(const struct watcher *w)
{
    return w->paused && (w->splits || !w->next_sub);
}

/* A watcher in a convoy (below). */
struct rider {
    struct span_node node;          /* in the convoy's spans, for the first rider of each span */
    unsigned alike;                 /* of that first one: how many riders have its span */
    struct rider *next_alike;
    struct watcher *watcher;
    struct mvcc_position from, end; /* it is told of the changes in between */
};

/* The watchers that share a slice of history. Each change is read once, and handed to one after the other as if it were published. */
struct convoy {
    struct mvcc_position at;  /* the next change */
    struct mvcc_position end; /* the latest end of the riders that are paused */
    size_t unpaused;
    struct span_node *spans;
    bool owned, reads_values; /* some rider has that wish; or wants what was there before, or whole values */
    unsigned max_events, left;
    unsigned looked_at;  /* riders, for all events so far */
    uint64_t bytes_left; /* to be handed out */
    size_t count;
    struct rider riders[];
};

static struct mvcc_position position_of(const struct watcher *w)
{
    return (struct mvcc_position){w->next < FIRST_CHANGE ? FIRST_CHANGE : w->next, w->next_sub};
}

static struct mvcc_position behind_event(const struct mvcc_event *e)
{
    return e->is_last ? (struct mvcc_position){e->kv.mod_rev + 1, 0} : (struct mvcc_position){e->kv.mod_rev, e->sub + 1};
}

static void end_ride(struct convoy *c, struct rider *r, struct mvcc_position end)
{
    r->end = end;
    if (position_is_before(c->end, end))
        c->end = end;
}

static void board(const struct watch_hub *hub, struct convoy *c, struct watcher *w)
{
    struct rider *r = &c->riders[c->count], *first = (struct rider *)spans_find(c->spans, &w->span);

    if (first && first->alike == WATCH_CONVOY_ALIKE_MAX)
        return;
    *r = (struct rider){.node.span = w->span, .alike = 1, .watcher = w, .from = position_of(w), .end = {hub->published + 1, 0}};
    c->count++;
    c->owned |= w->owned;
    c->reads_values |= w->previous || w->whole;
    if (w->paused)
        end_ride(c, r, (struct mvcc_position){w->next + 1, 0});
    else
        c->unpaused++;
    if (!first) {
        spans_add(&c->spans, &r->node);
        return;
    }
    r->next_alike = first->next_alike;
    first->next_alike = r;
    first->alike++;
}

/*
 * The next slice, for the caller to free; NULL: nobody can go on. It begins where the one is whose turn it is. Every other time that is who is furthest
 * behind: so he gains on the others, and from where they meet they go together.
 */
static struct convoy *convoy_new(const struct watch_hub *hub, unsigned max_events)
{
    struct watcher *ready[WATCH_CONVOY_MAX], *w;
    size_t count = 0, leader = 0;
    struct convoy *c;

    for (w = TAILQ_FIRST(&hub->behind); w && count < WATCH_CONVOY_MAX; w = TAILQ_NEXT(w, link)) {
        if (has_to_wait(w))
            continue;
        ready[count] = w;
        if (hub->last_leads && position_is_before(position_of(w), position_of(ready[leader])))
            leader = count;
        count++;
    }
    if (!count)
        return NULL;
    c = mem_alloc(sizeof *c + count * sizeof *c->riders);
    *c = (struct convoy){.at = position_of(ready[leader]),
                         .max_events = max_events,
                         .left = max_events,
                         .bytes_left = (uint64_t)max_events * EVENT_BYTES};
    for (size_t i = 0; i < count; i++) {
        w = ready[(leader + i) % count];
        if (!position_is_before(position_of(w), c->at) && position_of(w).main - c->at.main <= max_events)
            board(hub, c, w);
    }
    return c;
}

/* Is that change for it? If so the slice has that much less left. */
static bool takes(struct convoy *c, const struct rider *r, const struct mvcc_event *e)
{
    struct mvcc_position at = {e->kv.mod_rev, e->sub};
    uint64_t bytes = e->kv.key.len + value_bytes(e, r->watcher->whole);

    c->looked_at++;
    if (position_is_before(at, r->from) || !position_is_before(at, r->end))
        return false;
    c->bytes_left -= bytes < c->bytes_left ? bytes : c->bytes_left;
    return true;
}

/* Steps past e. False: the slice is over. It ends a little early to end with a revision: half of one cannot be sent, and would be kept in memory. */
static bool moves_on(struct convoy *c, const struct mvcc_event *e)
{
    unsigned spare = e->is_last ? c->max_events / 4 : 0;

    c->at = behind_event(e);
    c->left = left_after(c->left, e->kv.value.len);
    if (!c->unpaused && !position_is_before(c->at, c->end))
        return false;
    return c->left > spare && c->bytes_left > (uint64_t)spare * EVENT_BYTES && c->looked_at < (e->is_last ? DELIVERIES_MAX / 4 * 3 : DELIVERIES_MAX);
}

struct ride {
    struct watch_hub *hub;
    struct convoy *convoy;
    const struct mvcc_event *event;
    bool is_owned; /* it goes to those who watch hub->owner */
};

static void deliver_to_riders(void *arg, struct span_node *node)
{
    const struct ride *x = arg;
    const struct mvcc_event *e = x->event;

    for (struct rider *r = (struct rider *)node; r; r = r->next_alike) {
        struct watcher *w = r->watcher;
        if ((x->is_owned && !hears_of_owned(x->hub, w, e)) || !takes(x->convoy, r, e) || x->hub->deliver_fn(w->arg, e) || w->paused)
            continue;
        pause(x->hub, w);
        x->convoy->unpaused--;
        end_ride(x->convoy, r, w->splits ? behind_event(e) : (struct mvcc_position){e->kv.mod_rev + 1, 0});
    }
}

static bool on_history(const struct mvcc_event *e, void *arg)
{
    struct ride x = *(struct ride *)arg;

    x.event = e;
    spans_holding(x.convoy->spans, e->kv.key, deliver_to_riders, &x);
    x.is_owned = x.convoy->owned && is_owned(x.hub, e);
    if (x.is_owned)
        spans_holding(x.convoy->spans, buf_slice(&x.hub->owner), deliver_to_riders, &x);
    return moves_on(x.convoy, e);
}

/* After the slice the watcher notes how far it has come, and is in step or goes to the end of the line. One that was not reached keeps its place. */
static void alight(struct watch_hub *hub, const struct convoy *c, const struct rider *r)
{
    struct mvcc_position at = position_is_before(r->end, c->at) ? r->end : c->at;
    struct watcher *w = r->watcher;

    if (position_is_before(r->from, at)) {
        w->next = at.main;
        w->next_sub = at.sub;
    } else if (r->from.main <= hub->published) {
        return;
    }
    TAILQ_REMOVE(&hub->behind, w, link);
    if (position_of(w).main > hub->published && !w->paused)
        enter_synced(hub, w);
    else
        TAILQ_INSERT_TAIL(&hub->behind, w, link);
}

static void give_up_if_compacted(struct watch_hub *hub, const struct rider *r)
{
    if (mvcc_history_from(hub->store, r->from.main, r->from.sub, 0, NULL, NULL) != ST_COMPACTED) /* up to 0: it reads nothing */
        return;
    TAILQ_REMOVE(&hub->behind, r->watcher, link);
    TAILQ_INSERT_TAIL(&hub->gone, r->watcher, link);
    r->watcher->gone = true;
}

static bool can_somebody_go_on(const struct watch_hub *hub)
{
    const struct watcher *w;

    TAILQ_FOREACH (w, &hub->behind, link)
        if (!has_to_wait(w))
            return true;
    return false;
}

enum status watch_catch_up(struct watch_hub *hub, unsigned max_events, bool *ret_more)
{
    struct convoy *c = hub->part ? NULL : convoy_new(hub, max_events);
    enum status st;

    *ret_more = hub->part; /* whoever is in step has a part of that revision, and nobody can join them */
    if (!c)
        return ST_OK;
    st = mvcc_history_from(hub->store, c->at.main, c->at.sub, hub->published, on_history, &(struct ride){.hub = hub, .convoy = c});
    for (size_t i = 0; i < c->count; i++) {
        if (st == ST_COMPACTED)
            give_up_if_compacted(hub, &c->riders[i]);
        else
            alight(hub, c, &c->riders[i]);
    }
    free(c);
    hub->last_leads = !hub->last_leads;
    *ret_more = can_somebody_go_on(hub);
    return st == ST_COMPACTED ? ST_OK : st;
}

/* ---- what has to be in memory ---- */

struct mvcc_fetch *watch_foresee(const struct watch_hub *hub, unsigned max_events)
{
    struct convoy *c = convoy_new(hub, max_events);
    struct mvcc_fetch *f = NULL;

    if (c && c->at.main <= hub->published) {
        mvcc_rev last = hub->published - c->at.main < max_events ? hub->published : c->at.main + max_events - 1;
        f = mvcc_fetch_add_history(NULL, hub->store, c->at, last, c->bytes_left);
    }
    free(c);
    return f;
}

struct foreseeing {
    const struct watch_hub *hub;
    struct convoy *convoy; /* whose history it is; NULL: it is published, */
    unsigned left;         /* so many events */
    const struct mvcc_event *event;
    bool previous, whole; /* somebody is told that with it */
    struct mvcc_fetch *fetch;
};

static void ask_place(void *arg, struct span_node *node)
{
    const struct place *p = (struct place *)node;
    struct foreseeing *x = arg;

    x->previous |= p->previous > 0;
    x->whole |= p->whole > 0;
}

static void ask_riders(void *arg, struct span_node *node)
{
    struct foreseeing *x = arg;

    for (const struct rider *r = (struct rider *)node; r; r = r->next_alike) {
        if (!takes(x->convoy, r, x->event))
            continue;
        x->previous |= r->watcher->previous;
        x->whole |= r->watcher->whole;
    }
}

static void foresee_value(struct foreseeing *x, mvcc_rev rev)
{
    const struct mvcc_query q = {.span = {.from = x->event->kv.key, .point = true}, .rev = rev, .values = true};

    x->fetch = mvcc_fetch_add(x->fetch, x->hub->store, &q);
}

static bool foresee_event(const struct mvcc_event *e, void *arg)
{
    bool has_previous = e->is_delete || e->kv.create_rev != e->kv.mod_rev;
    struct foreseeing *x = arg;

    x->event = e;
    x->previous = x->whole = false;
    if (x->convoy)
        spans_holding(x->convoy->spans, e->kv.key, ask_riders, x);
    else if (has_previous)
        spans_holding(x->hub->places, e->kv.key, ask_place, x);
    if (has_previous && x->previous)
        foresee_value(x, e->kv.mod_rev - 1);
    if (e->kv.part_of && x->whole) /* what it builds on may lie in older files than the change */
        foresee_value(x, e->kv.mod_rev);
    if (x->convoy)
        return moves_on(x->convoy, e);
    x->left = left_after(x->left, value_bytes(e, x->whole));
    return x->left;
}

/* What cannot be read is found when it is told. */
static void foresee_history(struct foreseeing *x, mvcc_rev from, int64_t sub, mvcc_rev to)
{
    if (mvcc_history_from(x->hub->store, from, sub, to, foresee_event, x) != ST_OK)
        x->left = 0;
}

struct mvcc_fetch *watch_foresee_values(const struct watch_hub *hub, unsigned max_events)
{
    struct foreseeing x = {.hub = hub, .convoy = watch_reads_values(hub) ? convoy_new(hub, max_events) : NULL};

    if (x.convoy && x.convoy->reads_values)
        foresee_history(&x, x.convoy->at.main, x.convoy->at.sub, hub->published);
    free(x.convoy);
    return x.fetch;
}

struct mvcc_fetch *watch_foresee_publish(const struct watch_hub *hub, unsigned max_events)
{
    struct foreseeing x = {.hub = hub, .left = max_events};

    if (watch_reads_values(hub))
        foresee_history(&x, hub->published + 1, hub->part, mvcc_revision(hub->store));
    return x.fetch;
}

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
