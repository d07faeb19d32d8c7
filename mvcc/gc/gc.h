/* SPDX-License-Identifier: Apache-2.0 */
/* Writing records without those that nobody needs: when a memtable is sealed, and when segments are rewritten. */
#ifndef MVCC_GC_GC_H
#define MVCC_GC_GC_H

#include "mvcc/record/delta.h"
#include "mvcc/segment/segment.h"

struct mvcc;

/*
 * What goes: the dead, but for deletions that an older segment may need: without them a key that it still holds would come back at the next
 * start.
 */
struct record_filter {
    struct dead dead;
    bool is_sorted;   /* by who asks first: that takes long */
    mvcc_rev clean;   /* up to here no older segment holds anything of a key that was deleted */
    struct dead kept; /* dead, and written all the same */
};

/* For what begins with segment `at`, or with what is in memory. Takes what is in `dead`. */
void record_filter_init(struct record_filter *x, const struct mvcc *s, size_t at, struct dead *dead);
/* Is the record to be written? Any thread, one at a time. */
bool record_filter_keeps(struct record_filter *x, const uint8_t *record);
/*
 * What is to be written of a record that was taken: that itself, or it whole in `room`, for what it builds on goes. find_fn: finds what is in the same
 * memtable or segment. That happens to records written in formats 1 and 2 alone: delta_chains.h keeps what others build on.
 */
enum status record_filter_materialize(const struct record_filter *x, uint8_t **record, delta_find_fn find_fn, void *arg, struct buf *room) MUST_CHECK;
/* What was written all the same is the new segment's waste. */
void record_filter_finish(struct record_filter *x, struct segment *seg);
void record_filter_fini(struct record_filter *x);

#endif
