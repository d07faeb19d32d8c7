/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Is this member's wall clock right? The others tell what theirs say, and the median of all, the own one among them, is what most can agree
 * on: one that is wrong is outvoted, its owner's as well. Pure: whoever calls reads the clocks.
 *
 * Offsets are against the own clock and hold as long as nobody sets it, so those of members that are down count for a day.
 */
#ifndef RAFTD_NODE_CORE_WALL_CLOCK_H
#define RAFTD_NODE_CORE_WALL_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/limits.h"

#define WALL_CLOCKS_MIN 3u /* with the own one; of fewer nobody can tell which is wrong */

struct wall_clock {
    struct wall_clock_row {
        uint64_t id;
        int64_t ahead_ns; /* of ours */
        int64_t heard_ns; /* by ours */
    } others[MEMBERS_MAX];
    unsigned count;
    int64_t now_ns, wall_ns; /* when it was looked at last */
    int64_t correction_ns;   /* to add to what it says; 0: it is right, or nobody can tell */
};

/*
 * What another one said, and ours when it was asked and when the answer came. What took long says little, and does not count; nor does what
 * no clock says.
 */
void wall_clock_add_sample(struct wall_clock *w, uint64_t id, int64_t said_ns, int64_t asked_ns, int64_t wall_ns);
/* others[at] */
void wall_clock_forget(struct wall_clock *w, unsigned at);
/*
 * Now and then; now_ns is monotonic. False: since the last time somebody has set the clock, or the machine slept. Nothing is known of the
 * others any more.
 */
bool wall_clock_check(struct wall_clock *w, int64_t now_ns, int64_t wall_ns);
bool wall_clock_has_enough_samples(const struct wall_clock *w);
/* Sets the correction by what is known now. */
void wall_clock_update(struct wall_clock *w);

#endif
