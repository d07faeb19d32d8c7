/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Where there is more data than memory, a read may have to wait for the disk, and the store's thread with it. So it can have what a range needs
 * brought into memory on another thread first:
 *
 *     struct mvcc_fetch *f = mvcc_fetch_add(NULL, store, &query);
 *     if (f)
 *         ...mvcc_fetch_run(f) elsewhere, and after that...
 *     mvcc_range(store, &query, ...);
 *
 * Nothing is lost if the kernel has dropped it again by then, or if the store was written anew: the range reads as ever.
 */
#ifndef MVCC_STORE_PREFETCH_H
#define MVCC_STORE_PREFETCH_H

#include "mvcc/mvcc.h"

struct mvcc_fetch;

/*
 * Beside what f has already. NULL, as f may be: all that is read is in the store's own memory. There are bounds, far above what most ask for: what is
 * beyond them is read as ever.
 */
struct mvcc_fetch *mvcc_fetch_add(struct mvcc_fetch *f, struct mvcc *s, const struct mvcc_query *query);
/* The same, and adds to *keys_seen how many keys of the index it walked over for that. */
struct mvcc_fetch *mvcc_fetch_add_counting(struct mvcc_fetch *f, struct mvcc *s, const struct mvcc_query *query, int64_t *keys_seen);
/* All records of these revisions, the first from `sub` on. */
struct mvcc_fetch *mvcc_fetch_add_history(struct mvcc_fetch *f, struct mvcc *s, struct mvcc_position from, mvcc_rev to, uint64_t bytes_max);
/* How many it names, and the bytes that this list takes. NULL is fine. */
size_t mvcc_fetch_records(const struct mvcc_fetch *f);
size_t mvcc_fetch_memory(const struct mvcc_fetch *f);
/* Reads the records, up to each query's visit_bytes_max. Any thread. `widely` is ignored: the kernel decides how much to read around. */
void mvcc_fetch_run(struct mvcc_fetch *f, bool widely);
/* After it. */
struct mvcc_fetched {
    size_t hits;         /* records in a row that were there already, up to the last one */
    bool waited;         /* there was one that was not */
    uint64_t neighbours; /* always 0 */
};
const struct mvcc_fetched *mvcc_fetch_result(const struct mvcc_fetch *f);
void mvcc_fetch_free(struct mvcc_fetch *f);

#endif
