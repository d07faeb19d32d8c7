/* SPDX-License-Identifier: Apache-2.0 */
/* Passes committed entries to the state machine, acts on the results, and completes the requests that wait for them. */
#ifndef RAFTD_NODE_APPLIER_H
#define RAFTD_NODE_APPLIER_H

#include "raftd/node/node.h"

#define APPLY_PREFETCH_MAX 16u

/* Prefetches the keys that the first APPLY_PREFETCH_MAX of these entries put (mvcc_expect). */
void apply_prefetch(const struct node *n, struct raft_entry *const *entries, size_t count);
/* Applies an entry, or one step of it. Returns false if the entry has to be passed again later (apply_control.h). */
bool apply_entry(struct node *n, const struct raft_entry *e) MUST_CHECK;

#endif
