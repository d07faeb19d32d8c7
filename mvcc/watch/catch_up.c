/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Catch-up: unsynced watchers read history in bounded batches. Watchers at nearby revisions share a batch. A batch skips the revisions that
 * the lookaheads of all its members rule out. It never waits for a lookahead, so a span with many keys is not delayed by its search.
 */
#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "mvcc/record/record.h"
#include "mvcc/watch/hub.h"

#define FIRST_CHANGE 2 /* revision 1 is the empty store */

#define LOOKAHEADS_MAX 256        /* in a hub; each usually takes 2 KiB */
#define LOOKAHEAD_MEMBERS_MAX 16  /* a larger batch reads every revision once, which is cheaper than a search for each member */
#define LOOKAHEAD_BACKLOG_MIN 16  /* revisions */
#define SEARCH_BUDGET_PER_EVENT 8 /* see lookahead_search */
#define BUSY_DIVISOR 2            /* a watcher is busy if more than this fraction of its last batch was watched */

/* A paused watcher still receives the rest of its current revision, unless it allows revisions to be split. */
static bool is_blocked(const struct watcher *w)
{
    return w->paused && (w->splits || !w->next_sub);
}

/* A watcher that takes part in a batch. */
struct member {
    struct span_node node;    /* only the first member with each span is in the tree */
    unsigned same_span_count; /* valid in that first member */
    struct member *next_same_span;
    struct watcher *watcher;
    struct mvcc_position from, end; /* it receives the changes in [from, end) */
};

/* A part of history and the watchers that share it. Each change is read once and delivered to all members that watch its key. */
struct batch {
    struct mvcc_position at;  /* the next change */
    struct mvcc_position end; /* the latest end of the paused members */
    size_t unpaused;
    struct span_node *spans;
    bool wishes[WATCHER_WISHES]; /* the union of the members' options */
    unsigned max_events, left;
    unsigned visits;     /* members examined, summed over all events */
    uint64_t bytes_left; /* delivery budget */
    bool is_over;
    size_t count;
    struct member members[];
};

static struct mvcc_position position_of(const struct watcher *w)
{
    return (struct mvcc_position){w->next < FIRST_CHANGE ? FIRST_CHANGE : w->next, w->next_sub};
}

static struct mvcc_position position_after(const struct mvcc_event *e)
{
    return e->is_last ? (struct mvcc_position){e->kv.mod_rev + 1, 0} : (struct mvcc_position){e->kv.mod_rev, e->sub + 1};
}

static void set_end(struct batch *c, struct member *r, struct mvcc_position end)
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

static void batch_add(const struct watch_hub *hub, struct batch *c, struct watcher *w)
{
    struct member *r = &c->members[c->count], *first = (struct member *)span_index_find(c->spans, &w->span);

    if (first && first->same_span_count == WATCH_CONVOY_ALIKE_MAX)
        return;
    *r = (struct member){.node.span = w->span, .same_span_count = 1, .watcher = w, .from = position_of(w), .end = {hub->published + 1, 0}};
    c->count++;
    add_wishes(c->wishes, w);
    if (w->paused)
        set_end(c, r, (struct mvcc_position){w->next + 1, 0});
    else
        c->unpaused++;
    if (!first) {
        span_index_add(&c->spans, &r->node);
        return;
    }
    r->next_same_span = first->next_same_span;
    first->next_same_span = r;
    first->same_span_count++;
}

/*
 * Plans the next batch, which the caller frees. Returns NULL if no watcher can proceed. Batches start alternately at the first watcher
 * in the queue and at the one furthest behind, which thereby catches up with the others and then shares their batches.
 */
static struct batch *batch_new(const struct watch_hub *hub, unsigned max_events)
{
    struct watcher *ready[WATCH_CONVOY_MAX], *w;
    size_t count = 0, start = 0;
    struct batch *c;

    for (w = TAILQ_FIRST(&hub->behind); w && count < WATCH_CONVOY_MAX; w = TAILQ_NEXT(w, link)) {
        if (is_blocked(w))
            continue;
        ready[count] = w;
        if (hub->last_leads && position_is_before(position_of(w), position_of(ready[start])))
            start = count;
        count++;
    }
    if (!count)
        return NULL;
    c = mem_alloc(sizeof *c + count * sizeof *c->members);
    *c = (struct batch){
        .at = position_of(ready[start]), .max_events = max_events, .left = max_events, .bytes_left = (uint64_t)max_events * EVENT_BYTES};
    for (size_t i = 0; i < count; i++) {
        w = ready[(start + i) % count];
        if (!position_is_before(position_of(w), c->at) && position_of(w).main - c->at.main <= max_events)
            batch_add(hub, c, w);
    }
    return c;
}

/* Returns whether the member receives the event, and if so charges it to the batch's budget. */
static bool charge_event(struct batch *c, const struct member *r, const struct mvcc_event *e)
{
    struct mvcc_position at = {e->kv.mod_rev, e->sub};
    uint64_t bytes = e->kv.key.len + value_bytes(e, r->watcher->wishes[WATCH_WHOLE]);

    c->visits++;
    if (position_is_before(at, r->from) || !position_is_before(at, r->end))
        return false;
    c->bytes_left -= bytes < c->bytes_left ? bytes : c->bytes_left;
    return true;
}

/*
 * Moves past e. Returns false if the batch is over. A batch ends up to a quarter early at the end of a revision, because a partial
 * revision cannot be sent and would stay in memory.
 */
static bool batch_advance(struct batch *c, const struct mvcc_event *e)
{
    unsigned spare = e->is_last ? c->max_events / 4 : 0;
    bool has_receiver, has_budget;

    c->at = position_after(e);
    c->left = left_after(c->left, e->kv.value.len);
    has_receiver = c->unpaused || position_is_before(c->at, c->end);
    has_budget = c->left > spare && c->bytes_left > (uint64_t)spare * EVENT_BYTES &&
                 c->visits < (e->is_last ? DELIVERIES_MAX / 4 * 3 : DELIVERIES_MAX);
    c->is_over = !has_receiver || !has_budget;
    return !c->is_over;
}

/* Returns the first position from `at` on that may have a change for a member. */
static struct mvcc_position batch_skip(const struct batch *c, struct mvcc_position at)
{
    mvcc_rev first = INT64_MAX;

    if (at.sub || c->count > LOOKAHEAD_MEMBERS_MAX)
        return at;
    for (size_t i = 0; i < c->count && first > at.main; i++) {
        const struct lookahead *l = c->members[i].watcher->lookahead;
        mvcc_rev next = l ? lookahead_next(l, at.main) : at.main;
        if (next < first)
            first = next;
    }
    return (struct mvcc_position){first, 0};
}

static bool is_compacted(const struct watch_hub *hub, struct mvcc_position at)
{
    return mvcc_history_from(hub->store, at.main, at.sub, 0, NULL, NULL) == ST_COMPACTED; /* a range that ends at 0 reads nothing */
}

/* Reads the changes of the batch. event_fn must return the result of batch_advance. */
static enum status batch_read(const struct watch_hub *hub, struct batch *c, mvcc_event_fn event_fn, void *arg)
{
    if (is_compacted(hub, c->at))
        return ST_COMPACTED;
    while (!c->is_over) {
        c->at = batch_skip(c, c->at);
        if (c->at.main > hub->published)
            break;
        RETURN_IF_ERROR(mvcc_history_from(hub->store, c->at.main, c->at.sub, c->at.main, event_fn, arg));
    }
    return ST_OK;
}

struct delivery {
    struct watch_hub *hub;
    struct batch *batch;
    const struct mvcc_event *event;
    bool is_owned; /* deliver to the watchers of hub->owner */
};

static void deliver_to_members(void *arg, struct span_node *node)
{
    const struct delivery *x = arg;
    const struct mvcc_event *e = x->event;

    for (struct member *r = (struct member *)node; r; r = r->next_same_span) {
        struct watcher *w = r->watcher;
        if (x->is_owned && !hub_receives_owned(x->hub, w, e))
            continue;
        if (!charge_event(x->batch, r, e))
            continue;
        if (x->hub->deliver_fn(w->arg, e) || w->paused)
            continue;
        hub_pause(x->hub, w);
        x->batch->unpaused--;
        set_end(x->batch, r, w->splits ? position_after(e) : (struct mvcc_position){e->kv.mod_rev + 1, 0});
    }
}

static bool on_history(const struct mvcc_event *e, void *arg)
{
    struct delivery x = *(struct delivery *)arg;

    x.event = e;
    span_index_each_containing(x.batch->spans, e->kv.key, deliver_to_members, &x);
    x.is_owned = x.batch->wishes[WATCH_OWNED] && hub_is_owned(x.hub, e);
    if (x.is_owned)
        span_index_each_containing(x.batch->spans, buf_slice(&x.hub->owner), deliver_to_members, &x);
    return batch_advance(x.batch, e);
}

/* A paused watcher can stay paused for ever, and must not keep a lookahead from the others. */
static bool has_useful_lookahead(const struct watcher *w)
{
    return w->lookahead && !w->paused && w->next <= lookahead_horizon(w->lookahead);
}

/* Stores the watcher's progress. It becomes synced or moves to the end of the queue; if the batch did not reach it, it stays in place. */
static void finish_member(struct watch_hub *hub, const struct batch *c, const struct member *r)
{
    struct mvcc_position at = position_is_before(r->end, c->at) ? r->end : c->at;
    struct watcher *w = r->watcher;

    if (position_is_before(r->from, at)) {
        w->next = at.main;
        w->next_sub = at.sub;
    } else if (r->from.main <= hub->published) {
        return;
    }
    w->is_busy = c->visits > c->max_events / BUSY_DIVISOR;
    if (!has_useful_lookahead(w))
        hub_drop_lookahead(hub, w);
    TAILQ_REMOVE(&hub->behind, w, link);
    if (position_of(w).main > hub->published && !w->paused)
        hub_enter_synced(hub, w);
    else
        TAILQ_INSERT_TAIL(&hub->behind, w, link);
}

static void cancel_if_compacted(struct watch_hub *hub, const struct member *r)
{
    if (!is_compacted(hub, r->from))
        return;
    TAILQ_REMOVE(&hub->behind, r->watcher, link);
    TAILQ_INSERT_TAIL(&hub->gone, r->watcher, link);
    r->watcher->gone = true;
}

static bool has_runnable_watcher(const struct watch_hub *hub)
{
    const struct watcher *w;

    TAILQ_FOREACH (w, &hub->behind, link)
        if (!is_blocked(w))
            return true;
    return false;
}

enum status watch_catch_up(struct watch_hub *hub, unsigned max_events, bool *ret_more)
{
    struct batch *c = hub->part ? NULL : batch_new(hub, max_events);
    enum status st;

    *ret_more = hub->part; /* while a revision is partly published, no watcher can become synced */
    if (!c)
        return ST_OK;
    st = batch_read(hub, c, on_history, &(struct delivery){.hub = hub, .batch = c});
    for (size_t i = 0; i < c->count; i++) {
        if (st == ST_COMPACTED)
            cancel_if_compacted(hub, &c->members[i]);
        else
            finish_member(hub, c, &c->members[i]);
    }
    free(c);
    hub->last_leads = !hub->last_leads;
    *ret_more = has_runnable_watcher(hub);
    return st == ST_COMPACTED ? ST_OK : st;
}

/* ---- lookaheads ---- */

static bool gains_from_lookahead(const struct watch_hub *hub, const struct watcher *w)
{
    if (w->wishes[WATCH_OWNED]) /* it also receives changes outside its span */
        return false;
    if (w->paused || w->is_busy)
        return false;
    return hub->published - w->next >= LOOKAHEAD_BACKLOG_MIN;
}

void watch_look_ahead(struct watch_hub *hub, unsigned max_events)
{
    CLEANUP(free_cleanup) struct batch *c = batch_new(hub, max_events);
    int64_t budget = (int64_t)max_events * SEARCH_BUDGET_PER_EVENT;

    if (!c || c->count > LOOKAHEAD_MEMBERS_MAX)
        return;
    for (size_t i = 0; i < c->count; i++) {
        struct watcher *w = c->members[i].watcher;
        if (!gains_from_lookahead(hub, w))
            continue;
        if (!w->lookahead && hub->lookahead_count < LOOKAHEADS_MAX) {
            w->lookahead = lookahead_new(&w->span, position_of(w).main, hub->published);
            hub->lookahead_count++;
        }
        if (w->lookahead)
            lookahead_search(w->lookahead, hub->store, &budget);
    }
}

/* ---- prefetching ---- */

struct mvcc_prefetch *watch_foresee(const struct watch_hub *hub, unsigned max_events)
{
    CLEANUP(free_cleanup) struct batch *c = batch_new(hub, max_events);
    CLEANUP(free_cleanup) struct mvcc_position *starts = NULL;
    struct mvcc_position at;
    size_t count = 0;

    if (!c)
        return NULL;
    starts = mem_alloc(max_events * sizeof *starts);
    at = batch_skip(c, c->at);
    while (count < max_events && at.main <= hub->published) {
        starts[count++] = at;
        at = batch_skip(c, (struct mvcc_position){at.main + 1, 0});
    }
    return mvcc_prefetch_add_history(NULL, hub->store, starts, count, c->bytes_left);
}

struct prefetch_plan {
    const struct watch_hub *hub;
    struct batch *batch;
    const struct mvcc_event *event;
    bool wishes[WATCHER_WISHES]; /* of the members that receive the event */
    struct mvcc_prefetch *fetch;
};

static void collect_wishes(void *arg, struct span_node *node)
{
    struct prefetch_plan *x = arg;

    for (const struct member *r = (struct member *)node; r; r = r->next_same_span)
        if (charge_event(x->batch, r, x->event))
            add_wishes(x->wishes, r->watcher);
}

static bool plan_event(const struct mvcc_event *e, void *arg)
{
    struct prefetch_plan *x = arg;

    x->event = e;
    memset(x->wishes, 0, sizeof x->wishes);
    span_index_each_containing(x->batch->spans, e->kv.key, collect_wishes, x);
    x->fetch = hub_prefetch_values(x->hub, x->fetch, e, x->wishes);
    return batch_advance(x->batch, e);
}

struct mvcc_prefetch *watch_foresee_values(const struct watch_hub *hub, unsigned max_events)
{
    struct batch *c = watch_reads_values(hub) ? batch_new(hub, max_events) : NULL;
    struct prefetch_plan x = {.hub = hub, .batch = c};

    if (c && (c->wishes[WATCH_PREVIOUS] || c->wishes[WATCH_WHOLE])) /* read errors are reported on delivery */
        (void)!batch_read(hub, c, plan_event, &x);
    free(c);
    return x.fetch;
}
