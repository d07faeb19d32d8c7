/* SPDX-License-Identifier: Apache-2.0 */
/* Watchers that are behind read history, a slice at a time and as many as can together. */
#include <stdlib.h>
#include <string.h>

#include "common/limits.h"
#include "common/mem.h"
#include "mvcc/record/record.h"
#include "mvcc/watch/hub.h"

#define FIRST_CHANGE 2 /* revision 1 is the empty store */

/* In the middle of a revision only those stop that may, or whose slice is over. */
static bool has_to_wait(const struct watcher *w)
{
    return w->paused && (w->splits || !w->next_sub);
}

/* A watcher in a convoy (below). */
struct rider {
    struct span_node node; /* in the convoy's spans, for the first rider of each span */
    unsigned alike;        /* of that first one: how many riders have its span */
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
    bool wishes[WATCHER_WISHES]; /* some rider has it */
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

static void add_wishes(bool wishes[WATCHER_WISHES], const struct watcher *w)
{
    for (int i = 0; i < WATCHER_WISHES; i++)
        wishes[i] |= w->wishes[i];
}

static void board(const struct watch_hub *hub, struct convoy *c, struct watcher *w)
{
    struct rider *r = &c->riders[c->count], *first = (struct rider *)span_index_find(c->spans, &w->span);

    if (first && first->alike == WATCH_CONVOY_ALIKE_MAX)
        return;
    *r = (struct rider){.node.span = w->span, .alike = 1, .watcher = w, .from = position_of(w), .end = {hub->published + 1, 0}};
    c->count++;
    add_wishes(c->wishes, w);
    if (w->paused)
        end_ride(c, r, (struct mvcc_position){w->next + 1, 0});
    else
        c->unpaused++;
    if (!first) {
        span_index_add(&c->spans, &r->node);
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
    *c = (struct convoy){
        .at = position_of(ready[leader]), .max_events = max_events, .left = max_events, .bytes_left = (uint64_t)max_events * EVENT_BYTES};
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
    uint64_t bytes = e->kv.key.len + value_bytes(e, r->watcher->wishes[WATCH_WHOLE]);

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
    return c->left > spare && c->bytes_left > (uint64_t)spare * EVENT_BYTES &&
           c->looked_at < (e->is_last ? DELIVERIES_MAX / 4 * 3 : DELIVERIES_MAX);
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
        if ((x->is_owned && !hub_receives_owned(x->hub, w, e)) || !takes(x->convoy, r, e) || x->hub->deliver_fn(w->arg, e) || w->paused)
            continue;
        hub_pause(x->hub, w);
        x->convoy->unpaused--;
        end_ride(x->convoy, r, w->splits ? behind_event(e) : (struct mvcc_position){e->kv.mod_rev + 1, 0});
    }
}

static bool on_history(const struct mvcc_event *e, void *arg)
{
    struct ride x = *(struct ride *)arg;

    x.event = e;
    span_index_each_containing(x.convoy->spans, e->kv.key, deliver_to_riders, &x);
    x.is_owned = x.convoy->wishes[WATCH_OWNED] && hub_is_owned(x.hub, e);
    if (x.is_owned)
        span_index_each_containing(x.convoy->spans, buf_slice(&x.hub->owner), deliver_to_riders, &x);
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
        hub_enter_synced(hub, w);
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

struct mvcc_prefetch *watch_foresee(const struct watch_hub *hub, unsigned max_events)
{
    struct convoy *c = convoy_new(hub, max_events);
    struct mvcc_prefetch *f = NULL;

    if (c && c->at.main <= hub->published) {
        mvcc_rev last = hub->published - c->at.main < max_events ? hub->published : c->at.main + max_events - 1;
        f = mvcc_prefetch_add_history(NULL, hub->store, c->at, last, c->bytes_left);
    }
    free(c);
    return f;
}

struct foreseeing {
    const struct watch_hub *hub;
    struct convoy *convoy;
    const struct mvcc_event *event;
    bool wishes[WATCHER_WISHES]; /* of those who are told of it */
    struct mvcc_prefetch *fetch;
};

static void ask_riders(void *arg, struct span_node *node)
{
    struct foreseeing *x = arg;

    for (const struct rider *r = (struct rider *)node; r; r = r->next_alike)
        if (takes(x->convoy, r, x->event))
            add_wishes(x->wishes, r->watcher);
}

static bool foresee_event(const struct mvcc_event *e, void *arg)
{
    struct foreseeing *x = arg;

    x->event = e;
    memset(x->wishes, 0, sizeof x->wishes);
    span_index_each_containing(x->convoy->spans, e->kv.key, ask_riders, x);
    x->fetch = hub_prefetch_values(x->hub, x->fetch, e, x->wishes);
    return moves_on(x->convoy, e);
}

struct mvcc_prefetch *watch_foresee_values(const struct watch_hub *hub, unsigned max_events)
{
    struct convoy *c = watch_reads_values(hub) ? convoy_new(hub, max_events) : NULL;
    struct foreseeing x = {.hub = hub, .convoy = c};

    if (c && (c->wishes[WATCH_PREVIOUS] || c->wishes[WATCH_WHOLE])) /* what cannot be read is found when it is told */
        (void)!mvcc_history_from(hub->store, c->at.main, c->at.sub, hub->published, foresee_event, &x);
    free(c);
    return x.fetch;
}
