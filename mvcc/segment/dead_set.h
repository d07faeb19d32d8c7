/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A set of positions of dead records, which the next rewrite of their segment leaves out. A compaction can move most of the index here, so
 * a position takes about as little memory as it did there, also during the sort. A zeroed set is empty.
 */
#ifndef MVCC_SEGMENT_DEAD_SET_H
#define MVCC_SEGMENT_DEAD_SET_H

#include "mvcc/mvcc.h"

struct dead_chunk;

struct dead_set {
    size_t count;
    struct dead_chunk *first, *last;
    struct dead_chunk **sorted; /* the same chunks as an array; NULL until dead_set_sort */
    size_t sorted_count;
};

void dead_set_add(struct dead_set *d, int64_t main, int64_t sub);
/* Call this after the last dead_set_add and before dead_set_has. */
void dead_set_sort(struct dead_set *d);
bool dead_set_has(const struct dead_set *d, int64_t main, int64_t sub);
/* Moves all positions. Neither set may be sorted. */
void dead_set_move(struct dead_set *from, struct dead_set *to);
/* Moves the positions before revision `end`. Neither set may be sorted. */
void dead_set_split(struct dead_set *from, mvcc_rev end, struct dead_set *to);
void dead_set_each(const struct dead_set *d, void (*fn)(void *arg, int64_t main, int64_t sub), void *arg);
/* Picks up to `count` evenly spread positions. Returns how many. */
size_t dead_set_sample(const struct dead_set *d, size_t count, struct mvcc_position *out);
void dead_set_fini(struct dead_set *d);

#endif
