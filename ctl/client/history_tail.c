/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/history_tail.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "common/order.h"
#include "ctl/client/store_view.h"

#define SPARE_EVENTS 100 /* in a window; they cost less than another round trip */
#define WINDOW_GROWTH 4
#define SORTED_KEYS_MAX 5000 /* even if they are older than the history; a member needs about 15 ms for so many */

struct tail {
    const struct history_query *h;
    struct store_view view;
    int64_t wanted;
    int64_t window_events; /* that the next window should have */
    int64_t *revs;         /* of the events so far */
    size_t count, cap;
};

static void tail_fini(struct tail *t)
{
    store_view_fini(&t->view);
    free(t->revs);
}

static int64_t count_missing(const struct tail *t)
{
    return t->wanted - (int64_t)t->count;
}

static void on_event(void *arg, const Mvccpb__Event *e)
{
    struct tail *t = arg;

    t->revs = mem_grow(t->revs, &t->cap, t->count + 1, sizeof *t->revs);
    t->revs[t->count++] = e->kv->mod_revision;
    t->h->event_fn(t->h->arg, e);
}

/* Returns a revision from which on this key alone probably has the missing events, or 0 if it has too few. */
static int64_t estimate_from_key(const struct tail *t, const Mvccpb__KeyValue *kv)
{
    if (kv->version < count_missing(t))
        return 0;
    if (kv->version <= t->window_events)
        return kv->create_revision;
    return kv->mod_revision - (kv->mod_revision - kv->create_revision) / (kv->version - 1) * t->window_events;
}

static int compare_newest_first(const void *a, const void *b)
{
    const Mvccpb__KeyValue *x = *(Mvccpb__KeyValue *const *)a, *y = *(Mvccpb__KeyValue *const *)b;

    return order_int64s(&y->mod_revision, &x->mod_revision);
}

static enum status check_not_compacted(struct tail *t, struct error *ret_error)
{
    Etcdserverpb__RangeResponse *r = NULL;

    return store_view_range(&t->view, &(struct range_args){.key = t->h->from, .rev = t->h->first_rev, .count_only = true}, &r, ret_error);
}

/* Gets the first revision of the query that has not been compacted. */
static enum status find_oldest(struct tail *t, int64_t *ret_rev, struct error *ret_error)
{
    enum status st = check_not_compacted(t, ret_error);

    if (st == ST_COMPACTED)
        return history_find_oldest(t->view.client, t->h->from, t->h->first_rev, ret_rev, ret_error);
    RETURN_IF_ERROR(st);
    *ret_rev = t->h->first_rev;
    return ST_OK;
}

/* Returns the latest start of a window that these keys suggest, or `rev` if that is later. */
static int64_t estimate_from_keys(const struct tail *t, Etcdserverpb__RangeResponse *r, int64_t rev)
{
    if (r->n_kvs)
        qsort(r->kvs, r->n_kvs, sizeof(Mvccpb__KeyValue *), compare_newest_first);
    for (size_t i = 0; i < r->n_kvs; i++) {
        bool has_enough_keys = (int64_t)i + 1 >= count_missing(t);
        int64_t start = has_enough_keys ? r->kvs[i]->mod_revision : estimate_from_key(t, r->kvs[i]);

        rev = MAX(rev, start);
    }
    return rev;
}

/*
 * Gets the start of the window that ends at last_rev. The first page of keys gives an estimate. If there are more keys, the member sorts
 * those that can improve it: they are newer, and within its history. It may refuse to sort so many.
 */
static enum status estimate_start(struct tail *t, int64_t last_rev, int64_t *ret_rev, struct error *ret_error)
{
    struct range_args a = {
        .key = t->h->from, .end = t->h->end, .rev = last_rev, .limit = count_missing(t) + SPARE_EVENTS, .keys_only = true};
    Etcdserverpb__RangeResponse *r = NULL;
    int64_t rev, oldest_rev = 0;

    RETURN_IF_ERROR(store_view_range(&t->view, &a, &r, ret_error));
    rev = estimate_from_keys(t, r, t->h->first_rev);
    if (r->more) {
        enum status st;

        if (r->count > SORTED_KEYS_MAX)
            RETURN_IF_ERROR(find_oldest(t, &oldest_rev, ret_error));
        a.min_mod_rev = MAX(rev + 1, oldest_rev);
        a.limit = count_missing(t);
        a.last_changed_first = true;
        st = store_view_range(&t->view, &a, &r, ret_error);
        if (st == ST_OK)
            rev = estimate_from_keys(t, r, rev);
        else if (st != ST_ANSWER_TOO_LARGE)
            return st;
    }
    *ret_rev = MIN(rev, last_rev);
    return ST_OK;
}

static enum status read_older_windows(struct tail *t, struct history_query *window, struct error *ret_error)
{
    while (count_missing(t) > 0 && window->first_rev > t->h->first_rev) {
        window->last_rev = window->first_rev - 1;
        RETURN_IF_ERROR(estimate_start(t, window->last_rev, &window->first_rev, ret_error));
        RETURN_IF_ERROR(history_read(window, t->view.client, ret_error));
        if (t->window_events < INT64_MAX / WINDOW_GROWTH)
            t->window_events *= WINDOW_GROWTH;
    }
    return ST_OK;
}

enum status history_read_tail(const struct history_query *h, int64_t count, struct client *c, int64_t *ret_first_rev,
                              struct error *ret_error)
{
    CLEANUP(tail_fini) struct tail t = {.h = h, .wanted = count};
    struct history_query window = *h;
    enum status st;

    store_view_init(&t.view, c);
    window.event_fn = on_event;
    window.arg = &t;
    if (count < (h->last_rev - h->first_rev - SPARE_EVENTS) / 2) {
        t.window_events = 2 * count + SPARE_EVENTS;
        window.first_rev = h->last_rev - t.window_events;
    }
    RETURN_IF_ERROR(history_read(&window, c, ret_error));
    st = read_older_windows(&t, &window, ret_error);
    if (st != ST_OK && (st != ST_COMPACTED || h->is_exact))
        return st;
    if (h->is_exact && window.first_rev > h->first_rev)
        RETURN_IF_ERROR(check_not_compacted(&t, ret_error));
    *ret_first_rev = h->first_rev;
    if (count_missing(&t) <= 0) {
        qsort(t.revs, t.count, sizeof *t.revs, order_int64s);
        *ret_first_rev = t.revs[-count_missing(&t)];
    }
    return ST_OK;
}
