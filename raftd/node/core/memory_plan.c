/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/memory_plan.h"

#include "common/limits.h"

#define FLUSH_BYTES_MAX (1u << 30) /* the highest --memtable-bytes */

static uint64_t at_most(uint64_t bytes, uint64_t max)
{
    return bytes < max ? bytes : max;
}

/* A large write holds the log window, two memtables, the part that is not spilled, and its keys: eleven sixteenths in all. */
struct memory_plan memory_plan_compute(uint64_t memory_bytes)
{
    uint64_t m = memory_bytes > MEMORY_BYTES_MIN ? memory_bytes : MEMORY_BYTES_MIN;
    uint64_t window = at_most(m / 8, RAFT_WINDOW_BYTES_MAX);

    return (struct memory_plan){
        .flush_bytes = at_most(m / 16, FLUSH_BYTES_MAX),
        .memtable_bytes_max = at_most(m / 8, NODE_MEMTABLE_BYTES_MAX),
        .spill_bytes = at_most(m / 16, MEMTABLE_BYTES / 2),
        .window_bytes_max = window > WAL_RECORD_BYTES_MAX ? window : WAL_RECORD_BYTES_MAX,
        .response_bytes_max = at_most(m / 3, RESPONSE_BYTES_MAX),
        .unsent_bytes_max = m / 4,
        .command_bytes = m / 4,
        .index_bytes_max = m / 4,
    };
}
