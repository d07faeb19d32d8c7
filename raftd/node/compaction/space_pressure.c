/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/compaction/space_pressure.h"

#include <sys/param.h>

#include "common/limits.h"

#define LAST_PART 4 /* pressure starts in the last quarter, or the last GIVING_WAY_BYTES_MAX */
#define STEPS_MAX 16
#define RELIEF_PARTS 8

unsigned space_pressure_percent(uint64_t left, uint64_t all)
{
    uint64_t part = MIN(all / LAST_PART, GIVING_WAY_BYTES_MAX);

    return left >= part ? 0 : SPACE_PRESSURE_MAX - (unsigned)(left * SPACE_PRESSURE_MAX / part);
}

uint64_t space_pressure_onset(uint64_t store_bytes)
{
    return store_bytes / (LAST_PART - 1) < GIVING_WAY_BYTES_MAX ? store_bytes / (LAST_PART - 1) : GIVING_WAY_BYTES_MAX;
}

bool space_pressure_is_relieved(uint64_t history_bytes, uint64_t left, uint64_t least_bytes)
{
    return history_bytes >= least_bytes && history_bytes >= left / RELIEF_PARTS;
}

mvcc_rev space_pressure_step(const struct history *h, unsigned pressure)
{
    mvcc_rev step, least = (h->to - h->from) / STEPS_MAX + 1, old = h->recent - h->from, eligible = old > 0 ? old : h->to - h->from;

    if (old <= 0)
        pressure = pressure > SPACE_PRESSURE_MAX / 2 ? 2 * pressure - SPACE_PRESSURE_MAX : 0;
    if (!pressure || eligible <= 0)
        return 0;
    step = eligible / SPACE_PRESSURE_MAX * pressure + eligible % SPACE_PRESSURE_MAX * pressure / SPACE_PRESSURE_MAX;
    if (step < least)
        step = least;
    return h->from + (step < eligible ? step : eligible);
}
