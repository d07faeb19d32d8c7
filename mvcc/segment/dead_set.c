/* SPDX-License-Identifier: Apache-2.0 */
/* Positions are delta-encoded in a linked list of small chunks, which is cheap to join, and can be freed while it is read. */
#include "mvcc/segment/dead_set.h"

#include <stdlib.h>

#include "common/codec.h"
#include "common/mem.h"

#define CHUNK_BYTES 480u       /* a lookup decodes one chunk */
#define POSITION_BYTES_MAX 20u /* two varints */
#define SORT_POSITIONS 16384u  /* that are decoded at once for sorting */
#define PIVOT_SAMPLES 63u

struct dead_chunk {
    struct dead_chunk *next;
    struct mvcc_position last;
    uint16_t count, len;
    uint8_t bytes[CHUNK_BYTES]; /* per position, two varints: the change of main in zigzag encoding, and sub */
};

struct cursor {
    struct reader reader;
    struct mvcc_position at;
};

static struct cursor cursor_of(const struct dead_chunk *chunk)
{
    return (struct cursor){.reader = reader_of(slice_of(chunk->bytes, chunk->len))};
}

/* Returns false at the end of the chunk. */
static inline bool cursor_next(struct cursor *c)
{
    uint64_t zigzag;

    if (!reader_left(&c->reader))
        return false;
    zigzag = read_varint(&c->reader);
    c->at.main += zigzag & 1 ? -(int64_t)(zigzag >> 1) : (int64_t)(zigzag >> 1);
    c->at.sub = (int64_t)read_varint(&c->reader);
    return true;
}

void dead_set_add(struct dead_set *d, int64_t main, int64_t sub)
{
    struct dead_chunk *chunk = d->last;
    uint64_t zigzag;

    if (!chunk || chunk->len > CHUNK_BYTES - POSITION_BYTES_MAX) {
        chunk = mem_zero(sizeof *chunk);
        *(d->last ? &d->last->next : &d->first) = chunk;
        d->last = chunk;
    }
    zigzag = main < chunk->last.main ? (uint64_t)(chunk->last.main - main) << 1 | 1 : (uint64_t)(main - chunk->last.main) << 1;
    chunk->len = (uint16_t)(put_varint(put_varint(chunk->bytes + chunk->len, zigzag), (uint64_t)sub) - chunk->bytes);
    chunk->last = (struct mvcc_position){main, sub};
    chunk->count++;
    d->count++;
}

static int compare(const void *a, const void *b)
{
    const struct mvcc_position *x = a, *y = b;

    if (x->main != y->main)
        return x->main < y->main ? -1 : 1;
    return (x->sub > y->sub) - (x->sub < y->sub);
}

/* Moves the positions before `end` to another set. */
static void split(struct dead_set *from, struct mvcc_position end, struct dead_set *to)
{
    struct dead_chunk *chunk = from->first, *next;

    INVARIANT(!from->sorted && !to->sorted);
    *from = (struct dead_set){0};
    for (; chunk; chunk = next) {
        for (struct cursor c = cursor_of(chunk); cursor_next(&c);)
            dead_set_add(compare(&c.at, &end) < 0 ? to : from, c.at.main, c.at.sub);
        next = chunk->next;
        free(chunk);
    }
}

void dead_set_split(struct dead_set *from, mvcc_rev end, struct dead_set *to)
{
    split(from, (struct mvcc_position){end, 0}, to);
}

/* A quicksort that empties `from` and appends to `to`. `list` has space for SORT_POSITIONS, or for all of a smaller set. */
static void sort_into(struct dead_set *from, struct dead_set *to, struct mvcc_position *list)
{
    size_t count;

    while (from->count > SORT_POSITIONS) {
        struct dead_set lower = {0};
        qsort(list, dead_set_sample(from, PIVOT_SAMPLES, list), sizeof *list, compare);
        split(from, list[PIVOT_SAMPLES / 2], &lower);
        INVARIANT(lower.count); /* a record dies only once */
        sort_into(&lower, to, list);
    }
    count = dead_set_sample(from, SORT_POSITIONS, list);
    dead_set_fini(from);
    qsort(list, count, sizeof *list, compare);
    for (size_t i = 0; i < count; i++)
        dead_set_add(to, list[i].main, list[i].sub);
}

void dead_set_sort(struct dead_set *d)
{
    struct dead_set unsorted = *d;
    struct mvcc_position *list;
    size_t cap = 0;

    if (!d->count || d->sorted)
        return;
    list = mem_alloc((d->count < SORT_POSITIONS ? d->count : SORT_POSITIONS) * sizeof *list);
    *d = (struct dead_set){0};
    sort_into(&unsorted, d, list);
    free(list);
    for (struct dead_chunk *chunk = d->first; chunk; chunk = chunk->next) {
        d->sorted = mem_grow(d->sorted, &cap, d->sorted_count + 1, sizeof(struct dead_chunk *));
        d->sorted[d->sorted_count++] = chunk;
    }
}

bool dead_set_has(const struct dead_set *d, int64_t main, int64_t sub)
{
    struct mvcc_position at = {main, sub};
    size_t low = 0, high = d->sorted_count;
    struct cursor c;

    while (low < high) {
        size_t middle = (low + high) / 2;
        if (compare(&d->sorted[middle]->last, &at) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == d->sorted_count)
        return false;
    c = cursor_of(d->sorted[low]);
    while (cursor_next(&c) && compare(&c.at, &at) < 0)
        continue;
    return compare(&c.at, &at) == 0;
}

void dead_set_move(struct dead_set *from, struct dead_set *to)
{
    if (!from->first)
        return;
    INVARIANT(!from->sorted && !to->sorted);
    *(to->last ? &to->last->next : &to->first) = from->first;
    to->last = from->last;
    to->count += from->count;
    *from = (struct dead_set){0};
}

void dead_set_each(const struct dead_set *d, void (*fn)(void *arg, int64_t main, int64_t sub), void *arg)
{
    for (const struct dead_chunk *chunk = d->first; chunk; chunk = chunk->next)
        for (struct cursor c = cursor_of(chunk); cursor_next(&c);)
            fn(arg, c.at.main, c.at.sub);
}

/* Samples one position per equal interval, at a pseudo-random offset so that periodic writes do not bias the sample. */
size_t dead_set_sample(const struct dead_set *d, size_t count, struct mvcc_position *out)
{
    const struct dead_chunk *chunk = d->first;
    size_t chunk_start = 0, next = 0; /* the numbers of the chunk's first position, and of the cursor's next one */
    struct cursor c;

    if (!chunk)
        return 0;
    if (count > d->count)
        count = d->count;
    c = cursor_of(chunk);
    for (size_t i = 0; i < count; i++) {
        size_t first = i * d->count / count, wanted = first + (i * 0x9e3779b1u & UINT32_MAX) % ((i + 1) * d->count / count - first);
        while (wanted >= chunk_start + chunk->count) {
            next = chunk_start += chunk->count;
            chunk = chunk->next;
            c = cursor_of(chunk);
        }
        while (next <= wanted && cursor_next(&c))
            next++;
        out[i] = c.at;
    }
    return count;
}

void dead_set_fini(struct dead_set *d)
{
    struct dead_chunk *next;

    for (struct dead_chunk *chunk = d->first; chunk; chunk = next) {
        next = chunk->next;
        free(chunk);
    }
    free(d->sorted);
    *d = (struct dead_set){0};
}
