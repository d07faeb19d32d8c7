/* SPDX-License-Identifier: Apache-2.0 */
/* Divides a member's memory among the buffers that one request can fill (doc/design/limits.md). Pure. */
#ifndef RAFTD_NODE_CORE_MEMORY_PLAN_H
#define RAFTD_NODE_CORE_MEMORY_PLAN_H

#include <stdint.h>

#define MEMORY_BYTES_MIN (64u << 20) /* a smaller limit counts as this one */

/* Above every --memtable-bytes. With the largest entry (MOVE_BYTES_MAX) on top, the memtable still fits into a segment of 4 GiB. */
#define NODE_MEMTABLE_BYTES_MAX (1280ull << 20)

struct memory_plan {
    uint64_t flush_bytes;        /* an upper bound on --memtable-bytes */
    uint64_t memtable_bytes_max; /* node_bounds */
    uint64_t spill_bytes;        /* mvcc_options */
    uint64_t window_bytes_max;   /* node_options */
    uint64_t response_bytes_max; /* node_bounds */
    uint64_t unsent_bytes_max;   /* above it, no large response is exempt from the budget */
    uint64_t command_bytes;      /* the memory budget of one command (kv_budget.h) */
    uint64_t index_bytes_max;    /* above it, new keys are rejected (index_limit.h) */
};

struct memory_plan memory_plan_compute(uint64_t memory_bytes);

#endif
