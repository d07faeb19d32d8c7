/* SPDX-License-Identifier: Apache-2.0 */
/* The metrics of snapshot transfers between members. As in etcd, a member appears in them with its first transfer. */
#ifndef RAFTD_METRICS_TRANSFER_METRICS_H
#define RAFTD_METRICS_TRANSFER_METRICS_H

#include "common/metrics.h"
#include "raftd/node/node.h"

struct transfer_counters {
    uint64_t member_id, successes, failures;
    int64_t begun_ns;
    struct histogram durations; /* of the successes */
};

/* The transfers in one direction. Initialize with zeros. When it is full, a new member replaces the oldest. */
struct transfer_table {
    struct transfer_counters members[MEMBERS_MAX];
    unsigned added;
};

void transfer_metrics_on_event(struct transfer_table *sent, struct transfer_table *received, const struct node_event *event);
void transfer_metrics_write(const struct transfer_table *sent, const struct transfer_table *received, const struct node *n,
                            struct metrics *m);

#endif
