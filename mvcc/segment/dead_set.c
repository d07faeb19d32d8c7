/* SPDX-License-Identifier: Apache-2.0 */
/* Sets of positions: gathered in any order, then sorted and looked up. */
#include "mvcc/segment/dead_set.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"

#define PIECE_POSITIONS 1000u

struct dead_piece {
    struct dead_piece *next;
    size_t count;
    struct mvcc_position list[PIECE_POSITIONS];
};

static void link_piece(struct dead_set *d, struct dead_piece *piece)
{
    piece->next = d->first;
    d->first = piece;
    if (!d->last)
        d->last = piece;
    d->count += piece->count;
}

void dead_set_add(struct dead_set *d, int64_t main, int64_t sub)
{
    if (!d->first || d->first->count == PIECE_POSITIONS) {
        struct dead_piece *piece = mem_alloc(sizeof *piece);
        piece->count = 0;
        link_piece(d, piece);
    }
    d->first->list[d->first->count++] = (struct mvcc_position){main, sub};
    d->count++;
}

static void free_pieces(struct dead_set *d)
{
    struct dead_piece *next;

    for (struct dead_piece *piece = d->first; piece; piece = next) {
        next = piece->next;
        free(piece);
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
    for (const struct dead_piece *piece = d->first; piece; piece = piece->next) {
        memcpy(d->sorted + at, piece->list, piece->count * sizeof *d->sorted);
        at += piece->count;
    }
    free_pieces(d);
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

static size_t count_before(const struct dead_piece *piece, mvcc_rev end)
{
    size_t count = 0;

    for (size_t i = 0; i < piece->count; i++)
        count += piece->list[i].main < end;
    return count;
}

/* In most pieces all go, or none. */
void dead_set_split(struct dead_set *from, mvcc_rev end, struct dead_set *to)
{
    struct dead_piece *piece = from->first, *next;

    *from = (struct dead_set){0};
    for (; piece; piece = next) {
        size_t before = count_before(piece, end);
        next = piece->next;
        if (before == piece->count) {
            link_piece(to, piece);
            continue;
        }
        if (!before) {
            link_piece(from, piece);
            continue;
        }
        for (size_t i = 0; i < piece->count; i++)
            dead_set_add(piece->list[i].main < end ? to : from, piece->list[i].main, piece->list[i].sub);
        free(piece);
    }
}

void dead_set_each(const struct dead_set *d, void (*fn)(void *arg, int64_t main, int64_t sub), void *arg)
{
    for (size_t i = 0; d->sorted && i < d->count; i++)
        fn(arg, d->sorted[i].main, d->sorted[i].sub);
    for (const struct dead_piece *piece = d->first; piece; piece = piece->next)
        for (size_t i = 0; i < piece->count; i++)
            fn(arg, piece->list[i].main, piece->list[i].sub);
}

/* At places that are in step with no pattern of writes. */
static size_t sample_list(const struct mvcc_position *list, size_t count, size_t some, struct mvcc_position *out)
{
    for (size_t i = 0; i < some; i++)
        out[i] = list[(i * count + (i * 0x9e3779b1u & UINT32_MAX) % count) / some];
    return some;
}

size_t dead_set_sample(const struct dead_set *d, size_t count, struct mvcc_position *out)
{
    size_t taken = 0, seen = 0;

    if (count > d->count)
        count = d->count;
    if (d->sorted)
        return count ? sample_list(d->sorted, d->count, count, out) : 0;
    for (const struct dead_piece *piece = d->first; piece; piece = piece->next) {
        seen += piece->count;
        taken += sample_list(piece->list, piece->count, count * seen / d->count - taken, out + taken);
    }
    return taken;
}

void dead_set_fini(struct dead_set *d)
{
    free_pieces(d);
    free(d->sorted);
    *d = (struct dead_set){0};
}
