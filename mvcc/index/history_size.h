/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Estimates the bytes of the records that a compaction would free. A record is counted under the revision that replaced it. Neighbouring
 * revisions share a bucket, so the memory is constant, and a compaction into the middle of a bucket leaves the total a little too high.
 * A zeroed struct is empty.
 */
#ifndef MVCC_INDEX_HISTORY_SIZE_H
#define MVCC_INDEX_HISTORY_SIZE_H

#include "mvcc/mvcc.h"

#define HISTORY_BUCKETS 128u

struct history_size {
    uint64_t bytes; /* of all buckets */
    unsigned count;
    struct history_bucket {
        mvcc_rev last_rev;
        uint64_t bytes;
    } buckets[HISTORY_BUCKETS]; /* oldest first */
};

/* Counts records that revision rev has replaced. rev must not decrease. */
void history_size_add(struct history_size *h, mvcc_rev rev, uint64_t bytes);
/* Subtracts what a compaction to rev frees. */
void history_size_compact(struct history_size *h, mvcc_rev rev);

/* Convert the size of a record to 7 bits and back, which rounds it up by at most a quarter. Class 0 is the size 0. */
unsigned size_class_of(uint64_t bytes);
uint64_t size_class_bytes(unsigned size_class);

#endif
