/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The metrics of a running member: Raft, the store, the log and the other members. A name of etcd is used only for the same quantity.
 * A value that raftd does not measure is omitted. All functions run on the event loop.
 */
#ifndef RAFTD_METRICS_MEMBER_METRICS_H
#define RAFTD_METRICS_MEMBER_METRICS_H

#include "common/metrics.h"
#include "raftd/metrics/transfer_metrics.h"
#include "raftd/node/node.h"
#include "raftd/peer/peers.h"

/* What the node's owner counts from the node's callbacks. */
struct member_counters {
    uint64_t leader_changes, snapshots_sent, snapshots_installed, disk_stalls;
    bool is_disk_stalled;
    struct transfer_table sent, received;
};

void member_counters_on_event(struct member_counters *c, const struct node_event *event);

/* Writes the two gauges that report whether the member has finished starting and knows a leader. */
void member_metrics_write_state(bool is_starting, bool has_leader, struct metrics *m);
void member_metrics_write(struct node *n, struct wal *wal, struct peers *peers, const struct member_counters *c, struct metrics *m);

#endif
