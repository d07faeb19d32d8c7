/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Watches whether this member commits, applies and forwards entries (doc/design/health.md). The cluster report, the lease clock and the
 * fitness to lead depend on it. Time is counted in ticks, so a pause of the process does not count.
 */
#ifndef RAFTD_NODE_CORE_ADVANCE_H
#define RAFTD_NODE_CORE_ADVANCE_H

#include "raft/raft.h"

struct node;

/* For how long an index should have risen, and has not. */
struct standstill {
    raft_index index;
    unsigned ticks;
};

struct advance {
    struct standstill commit;  /* continues through elections */
    struct standstill apply;   /* each step of a long command restarts it */
    struct standstill renewal; /* the applied index, for which keep-alives wait */
    raft_index renewal_index;  /* the lease clock stands until this entry is applied */
    raft_id blocked_leader;    /* proposals have not reached it... */
    unsigned blocked_ticks;    /* ...which is reported for so much longer */
    uint64_t leader_flags;     /* of the leader's last heartbeat */
    bool rejects_renewals;     /* the log has had no space for one, and is still full */
    bool awaits_expiry;        /* one was in flight at the last tick, and linearizable reads wait for it */
    bool has_made_way;         /* it has stepped down, and no leader has followed yet */
};

/* Call it before raft_tick. It may end this member's leadership. */
void advance_on_tick(struct node *n);
/* Sends a heartbeat, with the flags that followers need for their lease clocks and their status. */
void advance_send_heartbeat(const struct node *n, const struct raft_message *m);
/* Examines a heartbeat or a reminder before the core gets it. It does not return if this member has been reverted. */
void advance_on_message(struct node *n, const struct raft_message *m);
/* Returns whether another voter should lead, if one can. */
bool advance_prefers_other_leader(const struct node *n);
/* Stops the lease clocks of all members until this leader has applied its log and the next proposal. */
void advance_await_renewal(struct node *n);
/* Returns whether the leader can serve keep-alives, as far as this member knows. */
bool advance_can_renew_leases(const struct node *n);

#endif
