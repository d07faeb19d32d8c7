/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a command from adding more to the index than its proposer allowed, from LEVEL_0_5 on (doc/design/limits.md).
 *
 * The size of the index differs between members, so no command may depend on it. The state has a counter instead, members.index_growth,
 * which only rises. A proposer adds the space that it has left to the counter, and writes that ceiling into the command. So commands that
 * are proposed at the same time, on any members, share that space. The formulas are part of the cluster version.
 */
#ifndef RAFTD_STATE_AUTH_INDEX_GROWTH_H
#define RAFTD_STATE_AUTH_INDEX_GROWTH_H

#include "raftd/state/state.h"

#define LEASE_MEMORY_FACTOR 4u /* per accounted byte of a lease or leased key: the tables, and their copy during a flush */

/* Returns the ID of the user who is charged for a command, or 0. That of a rollback is the publisher. */
uint64_t index_user(const struct principal *who);
/* Adds a write of the current command to s->growth. Fails with ST_INDEX_FULL if that passes the command's ceiling. */
enum status index_growth_charge(struct state *s, const struct kv_write *w) MUST_CHECK;

#endif
