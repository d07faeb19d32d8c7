/* SPDX-License-Identifier: Apache-2.0 */
/* Positions are collected in a linked list of chunks, which is cheap to split and join. Sorting turns it into one array. */
#include "mvcc/segment/dead_set.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"

#define CHUNK_POSITIONS 1000u

struct dead_chunk {
    struct dead_chunk *next;
    size_t count;
    struct mvcc_position list[CHUNK_POSITIONS];
};

static void link_chunk(struct dead_set *d, struct dead_chunk *chunk)
{
    chunk->next = d->first;
    d->first = chunk;
    if (!d->last)
        d->last = chunk;
    d->count += chunk->count;
}

void dead_set_add(struct dead_set *d, int64_t main, int64_t sub)
{
    if (!d->first || d->first->count == CHUNK_POSITIONS) {
        struct dead_chunk *chunk = mem_alloc(sizeof *chunk);
        chunk->count = 0;
        link_chunk(d, chunk);
    }
    d->first->list[d->first->count++] = (struct mvcc_position){main, sub};
    d->count++;
}

static void free_chunks(struct dead_set *d)
{
    struct dead_chunk *next;

    for (struct dead_chunk *chunk = d->first; chunk; chunk = next) {
        next = chunk->next;
        free(chunk);
    }
    d->first = d->last = NULL;
}

static int compare(const void *a, const void *b)
{
    const struct mvcc_position *x = a, *y = b;

    if (x->main != y->main)
        return x->main < y->main ? -1 : 1;
    return (x->sub > y->sub) - (x->sub < y->sub);
}

void dead_set_sort(struct dead_set *d)
{
    size_t at = 0;

    if (!d->first)
        return;
    d->sorted = mem_alloc(d->count * sizeof *d->sorted);
    for (const struct dead_chunk *chunk = d->first; chunk; chunk = chunk->next) {
        memcpy(d->sorted + at, chunk->list, chunk->count * sizeof *d->sorted);
        at += chunk->count;
    }
    free_chunks(d);
    qsort(d->sorted, d->count, sizeof *d->sorted, compare);
}

bool dead_set_has(const struct dead_set *d, int64_t main, int64_t sub)
{
    struct mvcc_position at = {main, sub};

    return d->count && bsearch(&at, d->sorted, d->count, sizeof *d->sorted, compare);
}

void dead_set_move(struct dead_set *from, struct dead_set *to)
{
    if (!from->first)
        return;
    INVARIANT(!from->sorted && !to->sorted);
    from->last->next = to->first;
    to->first = from->first;
    if (!to->last)
        to->last = from->last;
    to->count += from->count;
    *from = (struct dead_set){0};
}

static size_t count_before(const struct dead_chunk *chunk, mvcc_rev end)
{
    size_t count = 0;

    for (size_t i = 0; i < chunk->count; i++)
        count += chunk->list[i].main < end;
    return count;
}

/* Most chunks lie entirely on one side of `end`, and are relinked without copying. */
void dead_set_split(struct dead_set *from, mvcc_rev end, struct dead_set *to)
{
    struct dead_chunk *chunk = from->first, *next;

    *from = (struct dead_set){0};
    for (; chunk; chunk = next) {
        size_t before = count_before(chunk, end);
        next = chunk->next;
        if (before == chunk->count || !before) {
            link_chunk(before == chunk->count ? to : from, chunk);
            continue;
        }
        for (size_t i = 0; i < chunk->count; i++)
            dead_set_add(chunk->list[i].main < end ? to : from, chunk->list[i].main, chunk->list[i].sub);
        free(chunk);
    }
}

void dead_set_each(const struct dead_set *d, void (*fn)(void *arg, int64_t main, int64_t sub), void *arg)
{
    for (size_t i = 0; d->sorted && i < d->count; i++)
        fn(arg, d->sorted[i].main, d->sorted[i].sub);
    for (const struct dead_chunk *chunk = d->first; chunk; chunk = chunk->next)
        for (size_t i = 0; i < chunk->count; i++)
            fn(arg, chunk->list[i].main, chunk->list[i].sub);
}

/* Samples one position per equal interval, at a pseudo-random offset so that periodic writes do not bias the sample. */
static size_t sample_list(const struct mvcc_position *list, size_t count, size_t sample_count, struct mvcc_position *out)
{
    for (size_t i = 0; i < sample_count; i++)
        out[i] = list[(i * count + (i * 0x9e3779b1u & UINT32_MAX) % count) / sample_count];
    return sample_count;
}

size_t dead_set_sample(const struct dead_set *d, size_t count, struct mvcc_position *out)
{
    size_t taken = 0, seen = 0;

    if (count > d->count)
        count = d->count;
    if (d->sorted)
        return count ? sample_list(d->sorted, d->count, count, out) : 0;
    for (const struct dead_chunk *chunk = d->first; chunk; chunk = chunk->next) {
        seen += chunk->count;
        taken += sample_list(chunk->list, chunk->count, count * seen / d->count - taken, out + taken);
    }
    return taken;
}

void dead_set_fini(struct dead_set *d)
{
    free_chunks(d);
    free(d->sorted);
    *d = (struct dead_set){0};
}
