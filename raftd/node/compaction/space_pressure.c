/* SPDX-License-Identifier: Apache-2.0 */
/* How much history goes at once. */
#include "raftd/node/compaction/space_pressure.h"

#include "common/limits.h"

#define LAST_PART 4 /* a fourth of all space, at most GIVING_WAY_BYTES_MAX */
#define STEPS_MAX 16

unsigned space_pressure_percent(uint64_t left, uint64_t all)
{
    uint64_t part = all / LAST_PART < GIVING_WAY_BYTES_MAX ? all / LAST_PART : GIVING_WAY_BYTES_MAX;

    return left >= part ? 0 : SPACE_PRESSURE_MAX - (unsigned)(left * SPACE_PRESSURE_MAX / part);
}

static mvcc_rev share_of(mvcc_rev revisions, unsigned need)
{
    return revisions / SPACE_PRESSURE_MAX * need + revisions % SPACE_PRESSURE_MAX * need / SPACE_PRESSURE_MAX;
}

mvcc_rev space_pressure_step(const struct history *h, unsigned need)
{
    mvcc_rev step, least = (h->to - h->from) / STEPS_MAX + 1, old = h->recent - h->from, may_go = old > 0 ? old : h->to - h->from;

    if (old <= 0)
        need = need > SPACE_PRESSURE_MAX / 2 ? 2 * need - SPACE_PRESSURE_MAX : 0;
    if (!need || may_go <= 0)
        return 0;
    step = share_of(may_go, need);
    if (step < least)
        step = least;
    return h->from + (step < may_go ? step : may_go);
}
