/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/free_space.h"

#include <sys/param.h>

#include "raftd/node/core/apply_control.h"
#include "raftd/node/internal.h"

#define UNDER_WAY_PART 4u /* this fraction of space_low_bytes is for writes in flight; the rest is for freeing space */

uint64_t space_free_bytes(const struct node *n)
{
    struct wal_space space;
    uint64_t taken = SPACE_WRITE_COPIES * (apply_bytes(n) - n->applying->measured_bytes);

    wal_get_space(n->options.wal, &space);
    return space.free_bytes > taken ? space.free_bytes - taken : 0;
}

/*
 * A revision that cannot be flushed would keep the member from ever freeing space. A byte takes up to 1.6 bytes during the flush,
 * because of parity, and because TDB grows its file by a quarter. A spilled byte takes 2.6, because the spill file lasts until the
 * flush ends. The reserve always holds the lower bound.
 */
uint64_t node_command_disk(const struct node *n)
{
    uint64_t left = space_free_bytes(n), spill_bytes = n->options.store_options.spill_bytes;
    struct mvcc_stats stats;

    mvcc_get_stats(n->state.store, &stats);
    left = left / 8 * 5;
    left = left > stats.memtable_bytes ? left - stats.memtable_bytes : 0;
    if (spill_bytes && left > spill_bytes)
        left = spill_bytes + (left - spill_bytes) / 13 * 8;
    return left > space_in_flight_max(n) ? left : space_in_flight_max(n);
}

uint64_t space_in_flight_max(const struct node *n)
{
    uint64_t part = n->options.space_low_bytes / UNDER_WAY_PART;
    uint64_t max = MIN(n->memory.queue_bytes / 4, NODE_BUSY_BYTES);

    return part && part < max ? part : max;
}

uint64_t space_in_flight_share(const struct node *n)
{
    unsigned voters = members_voters(&n->state.members.conf);

    if (voters > 1 && space_free_bytes(n) / voters < n->options.space_low_bytes)
        return space_in_flight_max(n) / voters;
    return space_in_flight_max(n);
}
