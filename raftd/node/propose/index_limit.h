/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the index of keys and leases within the voters' memory (doc/design/limits.md). A member loads the whole index at startup, so one
 * that does not fit would stop it for good. The size differs between members, so only the proposer checks it.
 */
#ifndef RAFTD_NODE_PROPOSE_INDEX_LIMIT_H
#define RAFTD_NODE_PROPOSE_INDEX_LIMIT_H

#include <stdint.h>

#include "common/status.h"

struct node;
struct proposal;

/* Returns ST_INDEX_FULL if the index is at its limit, and the proposal may add to it. */
enum status index_limit_check(struct node *n, const struct proposal *p) MUST_CHECK;
/* Returns the memory budget of a move. `pending` counts this member's moves that are not applied yet, including this one. */
uint64_t index_limit_move_budget(const struct node *n, unsigned pending);

#endif
