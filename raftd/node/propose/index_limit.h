/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the index of keys and leases within the voters' memory (doc/design/limits.md). A member loads the whole index at startup, so one
 * that does not fit would stop it for good. The proposer works out what a command may add, and the state machine enforces it.
 */
#ifndef RAFTD_NODE_PROPOSE_INDEX_LIMIT_H
#define RAFTD_NODE_PROPOSE_INDEX_LIMIT_H

#include "raftd/node/core/requests.h"
#include "raftd/state/commands/command_table.h"

/* Returns ST_INDEX_FULL for a lease grant that does not fit. It has no ceilings to stop it. */
enum status index_limit_check(struct node *n, const struct principal *who, const struct proposal *p) MUST_CHECK;
/* Writes the ceilings into a new request's command, unless the index is far from its limit. */
void index_limit_set_ceilings(struct node *n, const struct principal *who, const struct proposal *p, struct node_request *r);
/* Charges the user of an applied command for its part of the reserve. */
void index_limit_on_applied(struct node *n, const struct apply_result *result);

#endif
