/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prefetching. A read of data that is not in the page cache would block the store's thread, so another thread can load the records
 * first:
 *
 *     struct mvcc_prefetch *f = mvcc_prefetch_add(NULL, store, &query);
 *     if (f)
 *         ...mvcc_prefetch_run(f) on a worker thread, and after that...
 *     mvcc_range(store, &query, ...);
 *
 * A prefetch is only a hint. If the pages are evicted or the segment is rewritten meanwhile, the range reads from the disk itself.
 */
#ifndef MVCC_STORE_PREFETCH_H
#define MVCC_STORE_PREFETCH_H

#include "mvcc/mvcc.h"

struct mvcc_prefetch;

/*
 * Adds the sealed records that a query reads to f, which may be NULL. Returns f, a new list, or NULL if nothing is to be read. Records
 * beyond a generous limit are not prefetched.
 */
struct mvcc_prefetch *mvcc_prefetch_add(struct mvcc_prefetch *f, struct mvcc *s, const struct mvcc_query *query);
/* Works like mvcc_prefetch_add, and adds the number of index keys visited to *keys_seen. */
struct mvcc_prefetch *mvcc_prefetch_add_counting(struct mvcc_prefetch *f, struct mvcc *s, const struct mvcc_query *query,
                                                 int64_t *keys_seen);
/* Adds the records from each position to the end of its revision. */
struct mvcc_prefetch *mvcc_prefetch_add_history(struct mvcc_prefetch *f, struct mvcc *s, const struct mvcc_position *starts, size_t count,
                                                uint64_t bytes_max);
/* Return the number of records in the list, and its memory in bytes. Both accept NULL. */
size_t mvcc_prefetch_records(const struct mvcc_prefetch *f);
size_t mvcc_prefetch_memory(const struct mvcc_prefetch *f);
/* Reads the records, up to each query's visit_bytes_max. Any thread. */
void mvcc_prefetch_run(struct mvcc_prefetch *f);
/* The result of mvcc_prefetch_run. */
struct mvcc_prefetch_stats {
    size_t hits; /* how many of the last records were cached already */
    bool waited; /* at least one record came from the disk */
};
const struct mvcc_prefetch_stats *mvcc_prefetch_result(const struct mvcc_prefetch *f);
void mvcc_prefetch_free(struct mvcc_prefetch *f);

#endif
