/* SPDX-License-Identifier: Apache-2.0 */
/* What a store counts for the metrics. Nothing else depends on these values, and they are not stored. */
#ifndef MVCC_COUNTERS_H
#define MVCC_COUNTERS_H

#include <stdint.h>

struct mvcc;

struct mvcc_counters {
    uint64_t puts, put_bytes; /* keys and values; of a patch, what is stored */
    uint64_t deletes;         /* calls of mvcc_delete, and keys that a staged write deleted */
    uint64_t compacted_versions;
    uint64_t index_visits; /* keys that ranges and compares have examined */
    uint64_t record_reads; /* lookups of single records, which excludes walks over the whole store */
};

struct mvcc_counters *mvcc_counters(struct mvcc *s);
/* Estimates the bytes of the segments that hold compacted records, and that a rewrite would free. */
uint64_t mvcc_dead_bytes(const struct mvcc *s);
/* Estimates the part of them that is in segments which are worth a rewrite, whether or not the disk has room for one. */
uint64_t mvcc_reclaimable_bytes(const struct mvcc *s);

#endif
