/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a node tells of itself, for a log and for counters. It goes on alike whether or not anybody hears it: what its owner has to do is a
 * function of its own in node_options. Events come from within the node, which is not to be called from there.
 */
#ifndef RAFTD_NODE_EVENT_H
#define RAFTD_NODE_EVENT_H

#include "common/principal.h"
#include "mvcc/mvcc.h"
#include "raft/raft.h"

enum node_event_kind {
    NODE_ROLE_CHANGED, /* or its leader, or its term: status */
    NODE_LEVEL_RAISED, /* level: it is in force */
    NODE_LEVEL_HELD,   /* an operator wants a way back to the version before; a start tells it again */
    NODE_LEVEL_RELEASED, /* and no longer */
    /* What an operator wanted was applied: act, member (whom it is about), principal, asked (which member was), index. */
    NODE_OPERATOR_ACTED,

    /* What was published until further notice (rollback.h). */
    NODE_ROLLBACK_STARTED,     /* rev: that one, for nobody has confirmed it */
    NODE_ROLLBACK_FAILED, /* rev, why */

    /* This member's wall clock. */
    NODE_CLOCK_IS_WRONG, /* ahead_ns: writes get the time of most members' instead */
    NODE_CLOCK_RECOVERED,   /* again */

    /* Snapshots: member (at the other end), index; and why, where something did not go as it should. */
    NODE_SNAPSHOT_SENDING,
    NODE_SNAPSHOT_SENT,
    NODE_SNAPSHOT_NOT_NEEDED, /* any more */
    NODE_SNAPSHOT_NOT_SENT,   /* why */
    NODE_SNAPSHOT_RECEIVING,
    NODE_SNAPSHOT_INSTALLED,
    NODE_SNAPSHOT_RESTARTED, /* why: what was there of it is not used */
    NODE_SNAPSHOT_REFUSED,    /* why: it does not begin here */
    NODE_SNAPSHOT_GIVEN_UP,   /* why: here, after it began */

    /* The disk. */
    NODE_SPACE_IS_SHORT,    /* why; missing_bytes must get free for writes to go on */
    NODE_QUOTA_IS_USED_UP,  /* the same, of what is alive */
    NODE_COMPACTED_FOR_SPACE, /* rev: nobody can look at what was before it; at most once a minute */
    NODE_SPACE_RECOVERED,    /* again */
    NODE_DISK_STALLS,       /* the log gets nothing done for an election timeout */
    NODE_DISK_RECOVERED,      /* again */
    NODE_REWRITE_FAILED,     /* why: space that old revisions took does not come back yet */
    NODE_RECORD_UNREADABLE, /* index, why: this entry depends on it, and nothing is applied for now */

    /* Comparisons of what members hold: rev, and but for the first two count, of so many members. */
    NODE_COMPARE_DIFFERS,       /* member: from most */
    NODE_COMPARE_IN_DOUBT,      /* some differ, and no quorum agrees */
    NODE_COMPARE_ALL_ALIKE,     /* all that this one needed to hear of */
    NODE_COMPARE_SOME_ALIKE,    /* the others did not say */
    NODE_COMPARE_IMPOSSIBLE,    /* no two answers could be compared */
    NODE_COMPARE_WAITS,         /* for a quorum, before clients are served */
    NODE_COMPARE_NOT_WITH,      /* member: it has compact_rev, and others_compact_rev is what others have; nothing else */
    NODE_COMPARE_ALARM_REFUSED, /* nothing: CORRUPT is not on yet */
};

/* What its kind does not name is 0. Valid during the call. */
struct node_event {
    enum node_event_kind kind;
    bool is_replayed; /* it comes from an entry that was committed before the start, and is applied again */
    const struct raft_status *status;
    unsigned level;
    uint64_t member, asked;
    const struct principal *principal;
    const char *act;  /* in words, as etcdctl has them */
    const char *whom; /* the user or the role that it is about, as its client spelled it; NULL: neither */
    raft_index index;
    mvcc_rev rev, compact_rev, others_compact_rev;
    unsigned count, of;
    uint64_t missing_bytes;
    int64_t ahead_ns; /* of most members; below 0: behind */
    const char *why;  /* in words */
};

#endif
