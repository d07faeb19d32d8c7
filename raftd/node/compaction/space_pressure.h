/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides how much history to compact before space runs out. The oldest history goes first, in steps; the caller reclaims and measures
 * the space after each step. These functions are pure.
 *
 * Pressure is the used percentage of the last part of the space: 0 before that part, 100 when nothing is left. A step compacts that
 * percentage of the eligible history, and at least 1/16 of all history. So slow writers keep most of their history, and fast writers
 * get large steps. Recent history is eligible only when nothing older is left and the pressure exceeds 50.
 */
#ifndef RAFTD_NODE_COMPACTION_SPACE_PRESSURE_H
#define RAFTD_NODE_COMPACTION_SPACE_PRESSURE_H

#include "mvcc/mvcc.h"

#define SPACE_PRESSURE_MAX 100u

/* Returns the pressure. `left` bytes can still be written; `all` is that plus the size of the store. */
unsigned space_pressure_percent(uint64_t left, uint64_t all);
/* Returns the value of `left` below which a store of this size is under pressure. */
uint64_t space_pressure_onset(uint64_t store_bytes);

/* Returns whether freeing `history_bytes` makes a difference: they must be at least `least_bytes`, and an eighth of what is left. */
bool space_pressure_is_relieved(uint64_t history_bytes, uint64_t left, uint64_t least_bytes);

struct history {
    mvcc_rev from;   /* the current compact revision */
    mvcc_rev recent; /* the first revision of the last few minutes */
    mvcc_rev to;     /* later revisions are compacted only when they are no longer recent */
};

/* Returns the revision to compact at this pressure, or 0. */
mvcc_rev space_pressure_step(const struct history *h, unsigned pressure);

#endif
