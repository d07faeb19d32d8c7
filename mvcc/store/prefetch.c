/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/store/prefetch.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/record.h"

#define TARGETS_MAX 65536u      /* per prefetch */
#define BYTES_MAX (64ull << 20) /* per prefetch */
#define HISTORY_TARGETS_MAX 8192u

struct target {
    struct segment *segment; /* referenced */
    struct mvcc_position at;
    unsigned query; /* index in `queries` */
};

struct query {
    bool values;
    bool whole_revisions; /* also load the following records of each target's revision */
    uint64_t bytes_left;
};

struct mvcc_prefetch {
    struct query *queries;
    size_t query_count, query_cap;
    struct target *targets;
    size_t count, cap;
    struct mvcc_prefetch_stats result;
};

struct collector {
    struct mvcc *store;
    struct mvcc_prefetch *fetch; /* NULL until the first target is added */
    bool values;
};

static void add_target(struct collector *a, struct mvcc_position at)
{
    struct segment *segment = segment_set_find(&a->store->segments, at.main);
    struct mvcc_prefetch *f = a->fetch;

    if (!segment || (f && f->count == TARGETS_MAX))
        return;
    if (!f)
        f = a->fetch = mem_zero(sizeof *f);
    f->targets = mem_grow(f->targets, &f->cap, f->count + 1, sizeof *f->targets);
    f->targets[f->count++] = (struct target){segment_ref(segment), at, (unsigned)f->query_count};
}

/* Visits the records of a chain up to `end`. */
struct chain_walk {
    struct collector *collector;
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
            add_target(w->collector, w->last);
        segment = segment_set_find(&w->collector->store->segments, main);
        w->next_rev = segment ? segment_meta(segment)->next_rev : INT64_MAX;
    }
    w->last = at;
}

/*
 * Adds a version (mvcc_place_fn). segment_prefetch follows a chain only within one segment, so this also adds the chain's last record
 * in each earlier segment.
 */
static void add_version(void *arg, struct slice key, struct mvcc_position at)
{
    struct collector *a = arg;
    const struct chain *chain = a->values ? delta_chains_find(&a->store->chains, key, at) : NULL;

    if (chain)
        delta_chain_each(chain, on_chain_record, &(struct chain_walk){.collector = a, .end = at});
    add_target(a, at);
}

/* Adds the query that the most recently added targets belong to. */
static struct mvcc_prefetch *add_query(struct mvcc_prefetch *f, struct query q)
{
    if (!f)
        return NULL;
    f->queries = mem_grow(f->queries, &f->query_cap, f->query_count + 1, sizeof *f->queries);
    f->queries[f->query_count++] = q;
    return f;
}

struct mvcc_prefetch *mvcc_prefetch_add_counting(struct mvcc_prefetch *f, struct mvcc *s, const struct mvcc_query *query,
                                                 int64_t *keys_seen)
{
    struct collector a = {s, f, query->values};

    if (f && f->count == TARGETS_MAX)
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

struct mvcc_prefetch *mvcc_prefetch_add_history(struct mvcc_prefetch *f, struct mvcc *s, const struct mvcc_position *starts, size_t count,
                                                uint64_t bytes_max)
{
    struct collector a = {s, f, true};

    for (size_t i = 0; i < count && mvcc_prefetch_records(a.fetch) < HISTORY_TARGETS_MAX; i++)
        add_target(&a, starts[i]);
    return add_query(a.fetch, (struct query){.values = true, .whole_revisions = true, .bytes_left = bytes_max});
}

size_t mvcc_prefetch_records(const struct mvcc_prefetch *f)
{
    return f ? f->count : 0;
}

size_t mvcc_prefetch_memory(const struct mvcc_prefetch *f)
{
    return f ? f->cap * sizeof *f->targets : 0;
}

/* ---- reading ---- */

static uint64_t load_target(const struct target *p, struct query *q, struct buf *scratch, bool *waited)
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

void mvcc_prefetch_run(struct mvcc_prefetch *f)
{
    struct segment *opened = NULL; /* at most one resting segment is open at a time, to save file descriptors */
    CLEANUP(buf_fini) struct buf scratch = {0};
    uint64_t sum = 0;

    for (const struct target *p = f->targets; p < f->targets + f->count && sum < BYTES_MAX; p++) {
        bool waited = false;
        if (!f->queries[p->query].bytes_left)
            continue;
        if (p->segment != opened && segment_rests(p->segment)) {
            if (opened)
                segment_release_file(opened);
            opened = p->segment;
        }
        sum += load_target(p, &f->queries[p->query], &scratch, &waited);
        f->result.hits = waited ? 0 : f->result.hits + 1;
        f->result.waited = f->result.waited || waited;
    }
    if (opened)
        segment_release_file(opened);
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
        segment_unref(f->targets[i].segment);
    free(f->queries);
    free(f->targets);
    free(f);
}
