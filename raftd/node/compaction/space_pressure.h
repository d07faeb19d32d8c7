/* SPDX-License-Identifier: Apache-2.0 */
/*
 * History gives way to data before space runs out: the oldest first, in steps, after each of which is cleared up and looked again. Pure: told what is
 * there and how much it is needed, it says how far the next step goes.
 *
 * Need is how much of the last part of the space is used up, in per cent: 0 is before that part, and at 100 nothing is left. A step is that share of what may
 * go, and a sixteenth of all history at least. So who writes slowly keeps most of it, and who writes faster than small steps can free gets large ones.
 * The last minutes stay until nothing older is left and half of that part is used up, too.
 */
#ifndef RAFTD_NODE_COMPACTION_SPACE_PRESSURE_H
#define RAFTD_NODE_COMPACTION_SPACE_PRESSURE_H

#include "mvcc/mvcc.h"

#define SPACE_PRESSURE_MAX 100u

/* left: what can be written before writes are refused; all: that and what the store takes. */
unsigned space_pressure_percent(uint64_t left, uint64_t all);

struct history {
    mvcc_rev from;   /* compacted up to there */
    mvcc_rev recent; /* here the last minutes begin */
    mvcc_rev to;     /* what is later does not go before it is old */
};

/* The revision to compact, or 0. */
mvcc_rev space_pressure_step(const struct history *h, unsigned need);

#endif
