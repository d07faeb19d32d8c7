/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records that nobody needs any more, by their position: what a segment is written without. There may be millions, and whoever adds one must not
 * wait until all are copied, so they are gathered in pieces, and sorted into one list before they are looked up. A zeroed one is empty.
 */
#ifndef MVCC_SEGMENT_DEAD_SET_H
#define MVCC_SEGMENT_DEAD_SET_H

#include "mvcc/mvcc.h"

struct dead_piece;

struct dead {
    size_t count;
    struct dead_piece *first, *last; /* only the first has room */
    struct mvcc_position *sorted;    /* NULL: they are in pieces */
};

void dead_add(struct dead *d, int64_t main, int64_t sub);
/* Once all are there, before dead_has. */
void dead_sort(struct dead *d);
bool dead_has(const struct dead *d, int64_t main, int64_t sub);
/* All go over, however many. Neither is sorted. */
void dead_move(struct dead *from, struct dead *to);
/* Those before `end` go over; the same. */
void dead_split(struct dead *from, mvcc_rev end, struct dead *to);
void dead_each(const struct dead *d, void (*fn)(void *arg, int64_t main, int64_t sub), void *arg);
/* So many of them, from all parts alike, or all if there are fewer. Returns how many. */
size_t dead_sample(const struct dead *d, size_t count, struct mvcc_position *out);
void dead_fini(struct dead *d);

#endif
