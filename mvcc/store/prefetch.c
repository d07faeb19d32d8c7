/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/store/prefetch.h"

#include <stdlib.h>

#include "common/mem.h"
#include "mvcc/store/internal.h"
#include "mvcc/record/record.h"

#define PLACES_MAX 65536u       /* of a fetch */
#define BYTES_MAX (64ull << 20) /* likewise */
#define HISTORY_PLACES_MAX 8192u
#define SOME_MAX 128u
#define SMALL_BYTES 65536u
#define CLOSE_BYTES 4096u /* from one record to the next: else what lies around is the values of a few, which nobody may want */

struct place {
    size_t file;
    struct mvcc_position at;
    unsigned query; /* the first is 0 */
};

struct query {
    bool values;
    bool whole_revisions; /* not only the record that is told */
    uint64_t bytes_left;
};

struct mvcc_fetch {
    char *dir;
    struct segment_file *files;
    size_t file_count, file_cap;
    struct query *queries;
    size_t query_count, query_cap;
    struct place *places;
    size_t count, cap;
    struct mvcc_fetched result;
};

struct adding {
    struct mvcc *store;
    struct mvcc_fetch *fetch; /* NULL: there is no place yet */
    bool values;
};

/* Neighbours are asked for together: the one of the last place comes first. */
static size_t file_of(struct mvcc_fetch *f, const struct segment *segment)
{
    uint64_t sequence = segment_meta(segment)->sequence;
    size_t i = f->count ? f->places[f->count - 1].file : 0;

    if (i < f->file_count && f->files[i].sequence == sequence)
        return i;
    for (i = 0; i < f->file_count; i++)
        if (f->files[i].sequence == sequence)
            return i;
    f->files = mem_grow(f->files, &f->file_cap, f->file_count + 1, sizeof *f->files);
    segment_file_init(&f->files[f->file_count++], segment);
    return i;
}

static void add_place(struct adding *a, struct mvcc_position at)
{
    const struct segment *segment = store_segment_of(a->store, at.main);
    struct mvcc_fetch *f = a->fetch;

    if (!segment || (f && f->count == PLACES_MAX))
        return;
    if (!f) {
        f = a->fetch = mem_zero(sizeof *f);
        f->dir = mem_text(a->store->dir);
    }
    f->places = mem_grow(f->places, &f->cap, f->count + 1, sizeof *f->places);
    f->places[f->count++] = (struct place){file_of(f, segment), at, (unsigned)f->query_count};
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
        segment = store_segment_of(w->adding->store, main);
        w->next_rev = segment ? segment_meta(segment)->next_rev : INT64_MAX;
    }
    w->last = at;
}

/* mvcc_place_fn. What a record builds on is found within its file: so of each file before that, the last record of the chain is named. */
static void add_version(void *arg, struct slice key, struct mvcc_position at)
{
    struct adding *a = arg;
    const struct chain *chain = a->values ? chains_find(&a->store->chains, key, at) : NULL;

    if (chain)
        chain_each(chain, on_chain_record, &(struct chain_walk){.adding = a, .end = at});
    add_place(a, at);
}

/* Whose places were added last. */
static struct mvcc_fetch *add_query(struct mvcc_fetch *f, struct query q)
{
    if (!f)
        return NULL;
    f->queries = mem_grow(f->queries, &f->query_cap, f->query_count + 1, sizeof *f->queries);
    f->queries[f->query_count++] = q;
    return f;
}

struct mvcc_fetch *mvcc_fetch_add_counting(struct mvcc_fetch *f, struct mvcc *s, const struct mvcc_query *query, int64_t *keys_seen)
{
    struct adding a = {s, f, query->values};

    if (f && f->count == PLACES_MAX)
        return f;
    *keys_seen += mvcc_foresee(s, query, add_version, &a);
    return add_query(a.fetch,
                     (struct query){.values = query->values, .bytes_left = query->visit_max ? query->visit_bytes_max : UINT64_MAX});
}

struct mvcc_fetch *mvcc_fetch_add(struct mvcc_fetch *f, struct mvcc *s, const struct mvcc_query *query)
{
    int64_t keys_seen = 0;

    return mvcc_fetch_add_counting(f, s, query, &keys_seen);
}

struct mvcc_fetch *mvcc_fetch_add_history(struct mvcc_fetch *f, struct mvcc *s, struct mvcc_position from, mvcc_rev to, uint64_t bytes_max)
{
    struct adding a = {s, f, true};

    for (; from.main <= to && (!a.fetch || a.fetch->count < HISTORY_PLACES_MAX); from = (struct mvcc_position){from.main + 1, 0})
        add_place(&a, from);
    return add_query(a.fetch, (struct query){.values = true, .whole_revisions = true, .bytes_left = bytes_max});
}

size_t mvcc_fetch_records(const struct mvcc_fetch *f)
{
    return f ? f->count : 0;
}

size_t mvcc_fetch_memory(const struct mvcc_fetch *f)
{
    return f ? f->cap * sizeof *f->places : 0;
}

/* ---- reading ---- */

/* One file at a time: what a process may have open is for others. */
struct reading {
    struct segment_file *file; /* NULL: none yet */
    uint64_t *neighbours;      /* fill.h */
};

static bool enter_file(struct reading *r, const char *dir, struct segment_file *file)
{
    if (r->file == file)
        return file->file.fd >= 0;
    if (r->file)
        segment_file_close(r->file);
    r->file = file;
    if (!segment_file_open(file, dir))
        return false;
    if (file->record_bytes <= CLOSE_BYTES)
        file->file.neighbours = r->neighbours;
    return true;
}

static int compare_files(const void *a, const void *b)
{
    size_t x = ((const struct place *)a)->file, y = ((const struct place *)b)->file;

    return (x > y) - (x < y);
}

static uint64_t touch_place(const struct reading *r, struct query *q, struct mvcc_position at, bool *waited)
{
    uint64_t sum = 0, bytes;

    do {
        bytes = segment_prefetch(r->file, at, q->values, waited);
        q->bytes_left -= bytes < q->bytes_left ? bytes : q->bytes_left;
        sum += bytes;
        at.sub++;
    } while (q->whole_revisions && bytes && q->bytes_left);
    return sum;
}

/* Some neighbours, file by file. Returns how many bytes. */
static uint64_t touch_some(struct mvcc_fetch *f, struct reading *r, struct place *places, size_t count)
{
    uint64_t sum = 0;

    if (count > 1)
        qsort(places, count, sizeof *places, compare_files);
    for (struct place *p = places; p < places + count; p++) {
        struct query *q = &f->queries[p->query];
        bool waited = false;
        if (!q->bytes_left || !enter_file(r, f->dir, &f->files[p->file]))
            continue;
        sum += touch_place(r, q, p->at, &waited);
        f->result.hits = waited ? 0 : f->result.hits + 1;
        f->result.waited = f->result.waited || waited;
    }
    return sum;
}

/* As many at once as are small: of long ones only the first may be wanted. */
void mvcc_fetch_run(struct mvcc_fetch *f, bool widely)
{
    size_t at = 0, some = 1, left;
    struct reading r = {.neighbours = widely ? &f->result.neighbours : NULL};
    uint64_t sum = 0, bytes;

    while (at < f->count && sum < BYTES_MAX) {
        left = f->count - at;
        some = some < left ? some : left;
        bytes = touch_some(f, &r, f->places + at, some);
        at += some;
        sum += bytes;
        some = bytes > SMALL_BYTES ? 1 : some < SOME_MAX ? 2 * some : SOME_MAX;
    }
    if (r.file)
        segment_file_close(r.file);
}

const struct mvcc_fetched *mvcc_fetch_result(const struct mvcc_fetch *f)
{
    return &f->result;
}

void mvcc_fetch_free(struct mvcc_fetch *f)
{
    if (!f)
        return;
    for (size_t i = 0; i < f->file_count; i++)
        segment_file_fini(&f->files[i]);
    free(f->files);
    free(f->dir);
    free(f->queries);
    free(f->places);
    free(f);
}
