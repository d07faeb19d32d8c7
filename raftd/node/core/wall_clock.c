/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/node/core/wall_clock.h"

#include <stdlib.h>

#include "common/clock.h"

#define ROUND_TRIP_NS_MAX NS_PER_S           /* the error of an offset is at most half the round trip */
#define SAMPLE_TTL_NS (24 * 3600 * NS_PER_S) /* a free-running clock drifts by seconds in this time */
#define STEP_NS NS_PER_S                     /* a larger jump between two checks is not drift */
#define WRONG_NS NS_PER_S                    /* a larger offset starts the correction */
#define RIGHT_NS (NS_PER_S / 2)              /* an offset of at most this ends it */
#define WALL_NS_MAX (INT64_MAX / 2)          /* the year 2116; differences cannot overflow */

static bool is_plausible(int64_t wall_ns)
{
    return wall_ns > 0 && wall_ns <= WALL_NS_MAX;
}

static struct wall_clock_row *row_of(struct wall_clock *w, uint64_t id)
{
    for (unsigned i = 0; i < w->count; i++)
        if (w->others[i].id == id)
            return &w->others[i];
    return w->count < MEMBERS_MAX ? &w->others[w->count++] : NULL;
}

void wall_clock_add_sample(struct wall_clock *w, uint64_t id, int64_t remote_ns, int64_t sent_ns, int64_t wall_ns)
{
    struct wall_clock_row *row;

    if (!is_plausible(remote_ns) || !is_plausible(sent_ns) || !is_plausible(wall_ns))
        return;
    if (wall_ns < sent_ns || wall_ns - sent_ns > ROUND_TRIP_NS_MAX)
        return;
    row = row_of(w, id);
    if (row)
        *row = (struct wall_clock_row){id, remote_ns - sent_ns - (wall_ns - sent_ns) / 2, wall_ns};
}

void wall_clock_forget(struct wall_clock *w, unsigned at)
{
    w->others[at] = w->others[--w->count];
}

bool wall_clock_check(struct wall_clock *w, int64_t now_ns, int64_t wall_ns)
{
    int64_t step = w->wall_ns ? (wall_ns - w->wall_ns) - (now_ns - w->now_ns) : 0;
    bool is_set = llabs(step) > STEP_NS;

    w->now_ns = now_ns;
    w->wall_ns = wall_ns;
    for (unsigned i = w->count; i-- > 0;)
        if (is_set || wall_ns - w->others[i].received_ns > SAMPLE_TTL_NS)
            wall_clock_forget(w, i);
    return !is_set;
}

bool wall_clock_has_enough_samples(const struct wall_clock *w)
{
    return w->count + 1 >= WALL_CLOCKS_MIN;
}

static int compare(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

    return (x > y) - (x < y);
}

/* For an even count, returns the middle value nearer to the local clock, so that a tie changes nothing. */
static int64_t median(const struct wall_clock *w)
{
    int64_t ahead[MEMBERS_MAX + 1] = {0}, low, high;
    unsigned count = w->count + 1;

    for (unsigned i = 0; i < w->count; i++)
        ahead[i + 1] = w->others[i].ahead_ns;
    qsort(ahead, count, sizeof *ahead, compare);
    low = ahead[(count - 1) / 2];
    high = ahead[count / 2];
    return llabs(low) < llabs(high) ? low : high;
}

/* A correction starts and ends at different offsets, so that it does not flap. */
static int64_t tolerance_ns(const struct wall_clock *w)
{
    return w->correction_ns ? RIGHT_NS : WRONG_NS;
}

void wall_clock_update(struct wall_clock *w)
{
    int64_t off = wall_clock_has_enough_samples(w) ? median(w) : 0;

    w->correction_ns = llabs(off) > tolerance_ns(w) ? off : 0;
}
