/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/memory_plan.h"

#include <sys/param.h>

#include "common/limits.h"

static uint64_t clamp(uint64_t bytes, uint64_t min, uint64_t max)
{
    return bytes < min ? min : MIN(bytes, max);
}

/* Of 32 parts, the keys get 16, the clients 6, the log 4, the memtables 3 and the tokens 1. The program gets the rest. */
struct memory_plan memory_plan_compute(uint64_t memory_bytes, uint64_t request_bytes)
{
    uint64_t part = clamp(memory_bytes, MEMORY_BYTES_MIN, UINT64_MAX) / 32;

    return (struct memory_plan){
        .keys_bytes = 16 * part,
        .index_bytes = 8 * part,
        .command_bytes = 8 * part,
        .clients_bytes = 12 * part + clamp(6 * part, 6 * request_bytes, UINT64_MAX),
        .memtable_bytes = clamp(part, 0, NODE_MEMTABLE_BYTES_MAX),
        .spill_bytes = clamp(part / 2, 0, MEMTABLE_BYTES / 2),
        .window_bytes = clamp(2 * part, 4 * request_bytes, RAFT_WINDOW_BYTES_MAX),
        .queue_bytes = clamp(part, 2 * request_bytes, UINT64_MAX),
        .token_bytes = part,
        .decoded_parts = clamp(part / 256, 8ull * TXN_OPS_CEILING, JSON_VALUES_MAX),
    };
}
