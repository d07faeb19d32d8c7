/* SPDX-License-Identifier: Apache-2.0 */
/* Where a store is larger than memory, what is applied waits for the disk first (node_pause_applying). */
#ifndef TESTS_SIM_SLOW_READS_H
#define TESTS_SIM_SLOW_READS_H

#include "raft/raft.h"

struct sim_member;

/* node_options.logged_fn of a member: now and then it takes some ticks. */
void slow_reads_on_logged(void *member, struct raft_entry *const *entries, size_t count);
/* Delays the next batch of the command that the member is applying, as if that command were very large. */
void slow_reads_prolong(struct sim_member *m, int64_t ns);

#endif
