/* SPDX-License-Identifier: Apache-2.0 */
/* What raftctl does with a backup file, by its own code. A failure is an alarm. */
#ifndef TESTS_SIM_RAFTCTL_H
#define TESTS_SIM_RAFTCTL_H

#include "mvcc/mvcc.h"
#include "raftd/state/members/members.h"

struct restore_order {
    const char *dir; /* the data directory, which does not exist yet */
    uint64_t token;  /* what --initial-cluster-token contributes to the cluster ID */
    uint64_t member_id;
    const struct members *founders;
    mvcc_rev bump;
    uint64_t random_seed; /* not 0 */
};

/* Appends the trailer to the frames of a backup, reads it back, and returns its revision. */
mvcc_rev raftctl_save(struct buf *bytes);
/* Creates a data directory, which is only as durable as raftctl makes it. Returns the ID of the new cluster. */
uint64_t raftctl_restore(struct slice backup, const struct restore_order *order);

#endif
