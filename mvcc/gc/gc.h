/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Garbage collection. After a compaction the index forgets old versions and marks their records dead (compact.c). Dead records are left
 * out when a memtable is sealed, and when segments are rewritten (rewrite.c).
 */
#ifndef MVCC_GC_GC_H
#define MVCC_GC_GC_H

#include "mvcc/segment/segment.h"

/* Marks a record dead. */
void store_forget(void *store, int64_t main, int64_t sub);
/* Marks the record of a forgotten version dead, unless a later delta may build on it (version_list_forget_fn). */
void store_forget_version(void *store, int64_t main, int64_t sub);
/* Returns whether mvcc_weigh_begin has work to do. */
bool store_awaits_weighing(const struct mvcc *s);

/*
 * Selects the records of a new segment. It drops dead records, but keeps a tombstone while an older segment may hold its key, because the
 * key would otherwise come back at the next start.
 */
struct record_filter {
    struct dead_set dead;
    bool is_sorted;       /* sorting is slow, so the writing thread does it on first use */
    mvcc_rev clean;       /* no older segment holds a key that was deleted up to this revision */
    struct dead_set kept; /* dead tombstones that were written anyway */
};

/* Prepares for a segment that takes index `at` among the store's segments. Takes over the contents of `dead`. */
void record_filter_init(struct record_filter *x, const struct mvcc *s, size_t at, struct dead_set *dead);
/* Returns whether to write the record. Any thread, one at a time. */
bool record_filter_keeps(struct record_filter *x, const uint8_t *record);
/* Records the kept tombstones as the new segment's garbage. */
void record_filter_finish(struct record_filter *x, struct segment *seg);
void record_filter_fini(struct record_filter *x);

#endif
