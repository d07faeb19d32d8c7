/* SPDX-License-Identifier: Apache-2.0 */
/* Divides a member's memory into the pools for keys, clients, memtables and the log (doc/design/limits.md). Pure. */
#ifndef RAFTD_NODE_CORE_MEMORY_PLAN_H
#define RAFTD_NODE_CORE_MEMORY_PLAN_H

#include <stdint.h>

#define MEMORY_BYTES_MIN (64u << 20) /* a smaller limit counts as this one */

/* Above every --memtable-bytes. With the largest entry (MOVE_BYTES_MAX) on top, the memtable still fits into a segment of 4 GiB. */
#define NODE_MEMTABLE_BYTES_MAX (1280ull << 20)

struct memory_plan {
    uint64_t keys_bytes;    /* the index, its reserve, and the keys of the command that is being applied */
    uint64_t index_bytes;   /* above it, new keys are rejected; the reserve for repairs is half as much again (index_limit.h) */
    uint64_t command_bytes; /* the budget of a command (kv_budget.h); about half of what it charges is not part of the index */
    uint64_t clients_bytes; /* all that connections hold, together with the index, which has priority */
    uint64_t memtable_bytes, spill_bytes; /* each of the two memtables can have the sum of these */
    uint64_t window_bytes;                /* of the log in memory */
    uint64_t queue_bytes;                 /* of entries that wait for the disk, and again of messages that wait for peers */
    uint64_t token_bytes;                 /* of the table of simple tokens */
    uint64_t decoded_parts;               /* the fields or JSON values of one request, which is decoded outside the pools */
};

/* The log and the clients always get the space for a few requests of request_bytes, which is --max-request-bytes. */
struct memory_plan memory_plan_compute(uint64_t memory_bytes, uint64_t request_bytes);

#endif
