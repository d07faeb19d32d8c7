/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Corrects this member's wall clock by the median of all members' clocks, so that a wrong clock is outvoted. The caller reads the
 * clocks.
 *
 * Offsets are relative to the local clock, and stay valid until that is set. The offset of a member that is down is used for one day.
 */
#ifndef RAFTD_NODE_CORE_WALL_CLOCK_H
#define RAFTD_NODE_CORE_WALL_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/limits.h"

#define WALL_CLOCKS_MIN 3u /* including the local one; with fewer, the wrong one cannot be identified */

struct wall_clock {
    struct wall_clock_row {
        uint64_t id;
        int64_t ahead_ns;    /* relative to the local clock */
        int64_t received_ns; /* by the local clock */
    } others[MEMBERS_MAX];
    unsigned count;
    int64_t now_ns, wall_ns; /* at the last wall_clock_check */
    int64_t correction_ns;   /* to add to the local clock; 0 if it is right or cannot be checked */
};

/* Records a member's time, with the local times of the request and the response. Ignores slow responses and implausible times. */
void wall_clock_add_sample(struct wall_clock *w, uint64_t id, int64_t remote_ns, int64_t sent_ns, int64_t wall_ns);
/* Removes others[at]. */
void wall_clock_forget(struct wall_clock *w, unsigned at);
/*
 * Drops old offsets; call it regularly. now_ns is monotonic. Returns false, and drops all offsets, if the clock was set or the machine
 * was suspended since the last call.
 */
bool wall_clock_check(struct wall_clock *w, int64_t now_ns, int64_t wall_ns);
bool wall_clock_has_enough_samples(const struct wall_clock *w);
/* Recomputes correction_ns. */
void wall_clock_update(struct wall_clock *w);

#endif
