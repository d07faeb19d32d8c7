/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/store/prefetch.h"

#include <stdlib.h>

#include "common/mem.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/record.h"

#define PLACES_MAX 65536u       /* of a fetch */
#define BYTES_MAX (64ull << 20) /* likewise */
#define HISTORY_PLACES_MAX 8192u

struct place {
    struct segment *segment; /* referenced */
    struct mvcc_position at;
    unsigned query; /* the first is 0 */
};

struct query {
    bool values;
    bool whole_revisions; /* not only the record that is told */
    uint64_t bytes_left;
};

struct mvcc_prefetch {
    struct query *queries;
    size_t query_count, query_cap;
    struct place *places;
    size_t count, cap;
    struct mvcc_prefetch_stats result;
};

struct adding {
    struct mvcc *store;
    struct mvcc_prefetch *fetch; /* NULL: there is no place yet */
    bool values;
};

static void add_place(struct adding *a, struct mvcc_position at)
{
    struct segment *segment = segment_set_find(&a->store->segments, at.main);
    struct mvcc_prefetch *f = a->fetch;

    if (!segment || (f && f->count == PLACES_MAX))
        return;
    if (!f)
        f = a->fetch = mem_zero(sizeof *f);
    f->places = mem_grow(f->places, &f->cap, f->count + 1, sizeof *f->places);
    f->places[f->count++] = (struct place){segment_ref(segment), at, (unsigned)f->query_count};
}

/* The records of a chain before `end`. */
struct chain_walk {
    struct adding *adding;
    struct mvcc_position end, last;
    mvcc_rev next_rev; /* of the segment that holds `last` */
};

static void on_chain_record(void *arg, int64_t main, int64_t sub)
{
    struct chain_walk *w = arg;
    const struct mvcc_position at = {main, sub};
    const struct segment *segment;

    if (position_is_before(w->end, at))
        return;
    if (main >= w->next_rev) {
        if (w->next_rev)
            add_place(w->adding, w->last);
        segment = segment_set_find(&w->adding->store->segments, main);
        w->next_rev = segment ? segment_meta(segment)->next_rev : INT64_MAX;
    }
    w->last = at;
}

/* mvcc_place_fn. What a record builds on is found within its file: so of each file before that, the last record of the chain is named. */
static void add_version(void *arg, struct slice key, struct mvcc_position at)
{
    struct adding *a = arg;
    const struct chain *chain = a->values ? delta_chains_find(&a->store->chains, key, at) : NULL;

    if (chain)
        delta_chain_each(chain, on_chain_record, &(struct chain_walk){.adding = a, .end = at});
    add_place(a, at);
}

/* Whose places were added last. */
static struct mvcc_prefetch *add_query(struct mvcc_prefetch *f, struct query q)
{
    if (!f)
        return NULL;
    f->queries = mem_grow(f->queries, &f->query_cap, f->query_count + 1, sizeof *f->queries);
    f->queries[f->query_count++] = q;
    return f;
}

struct mvcc_prefetch *mvcc_prefetch_add_counting(struct mvcc_prefetch *f, struct mvcc *s, const struct mvcc_query *query, int64_t *keys_seen)
{
    struct adding a = {s, f, query->values};

    if (f && f->count == PLACES_MAX)
        return f;
    *keys_seen += mvcc_foresee(s, query, add_version, &a);
    return add_query(a.fetch,
                     (struct query){.values = query->values, .bytes_left = query->visit_max ? query->visit_bytes_max : UINT64_MAX});
}

struct mvcc_prefetch *mvcc_prefetch_add(struct mvcc_prefetch *f, struct mvcc *s, const struct mvcc_query *query)
{
    int64_t keys_seen = 0;

    return mvcc_prefetch_add_counting(f, s, query, &keys_seen);
}

struct mvcc_prefetch *mvcc_prefetch_add_history(struct mvcc_prefetch *f, struct mvcc *s, struct mvcc_position from, mvcc_rev to, uint64_t bytes_max)
{
    struct adding a = {s, f, true};

    for (; from.main <= to && (!a.fetch || a.fetch->count < HISTORY_PLACES_MAX); from = (struct mvcc_position){from.main + 1, 0})
        add_place(&a, from);
    return add_query(a.fetch, (struct query){.values = true, .whole_revisions = true, .bytes_left = bytes_max});
}

size_t mvcc_prefetch_records(const struct mvcc_prefetch *f)
{
    return f ? f->count : 0;
}

size_t mvcc_prefetch_memory(const struct mvcc_prefetch *f)
{
    return f ? f->cap * sizeof *f->places : 0;
}

/* ---- reading ---- */

static uint64_t touch_place(const struct place *p, struct query *q, struct buf *scratch, bool *waited)
{
    struct mvcc_position at = p->at;
    uint64_t sum = 0, bytes;

    do {
        bytes = segment_prefetch(p->segment, at, q->values, scratch, waited);
        q->bytes_left -= bytes < q->bytes_left ? bytes : q->bytes_left;
        sum += bytes;
        at.sub++;
    } while (q->whole_revisions && bytes && q->bytes_left);
    return sum;
}

void mvcc_prefetch_run(struct mvcc_prefetch *f, bool widely)
{
    struct segment *opened = NULL; /* at most one resting segment is open at a time, to save file descriptors */
    struct buf scratch = {0};
    uint64_t sum = 0;

    (void)widely;
    for (const struct place *p = f->places; p < f->places + f->count && sum < BYTES_MAX; p++) {
        bool waited = false;
        if (!f->queries[p->query].bytes_left)
            continue;
        if (p->segment != opened && segment_rests(p->segment)) {
            if (opened)
                segment_release_file(opened);
            opened = p->segment;
        }
        sum += touch_place(p, &f->queries[p->query], &scratch, &waited);
        f->result.hits = waited ? 0 : f->result.hits + 1;
        f->result.waited = f->result.waited || waited;
    }
    if (opened)
        segment_release_file(opened);
    buf_fini(&scratch);
}

const struct mvcc_prefetch_stats *mvcc_prefetch_result(const struct mvcc_prefetch *f)
{
    return &f->result;
}

void mvcc_prefetch_free(struct mvcc_prefetch *f)
{
    if (!f)
        return;
    for (size_t i = 0; i < f->count; i++)
        segment_unref(f->places[i].segment);
    free(f->queries);
    free(f->places);
    free(f);
}
