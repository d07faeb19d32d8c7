/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Logs that this member has no leader, and which voting members it cannot reach: once an election has had time to finish, and then once
 * a minute. Initialize the struct with zeros and election_ns.
 */
#ifndef RAFTD_SERVER_QUORUM_MONITOR_H
#define RAFTD_SERVER_QUORUM_MONITOR_H

#include "raftd/node/node.h"
#include "raftd/peer/peers.h"

struct quorum_monitor {
    int64_t election_ns;

    /* private */
    int64_t next_log_ns; /* 0 while there is a leader */
    bool has_logged;
};

/* Call this at every Raft tick. */
void quorum_monitor_on_tick(struct quorum_monitor *m, struct node *node, const struct peers *peers, int64_t now_ns);

#endif
