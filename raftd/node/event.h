/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Events that the node reports for logs and metrics. The node does not depend on their handling; actions that the owner must take have
 * their own callbacks in node_options. The handler must not call the node.
 *
 * The comment of each kind names the fields of struct node_event that it sets.
 */
#ifndef RAFTD_NODE_EVENT_H
#define RAFTD_NODE_EVENT_H

#include "common/principal.h"
#include "mvcc/mvcc.h"
#include "raft/raft.h"

enum node_event_kind {
    NODE_ROLE_CHANGED,   /* status: the role, leader or term changed */
    NODE_LEADER_STUCK,   /* index: this leader steps down, because that entry reaches no quorum */
    NODE_LEVEL_RAISED,   /* level: the new cluster version */
    NODE_LEVEL_BLOCKED,  /* member: it is too old, and writes wait until it is upgraded or removed */
    NODE_LEVEL_HELD,     /* an operator holds the cluster version; repeated after a restart */
    NODE_LEVEL_RELEASED, /* the hold was released */
    /* An administrative command was applied: act, member (its target), principal, asked (the member that proposed it), index. */
    NODE_OPERATOR_ACTED,

    /* Changes that need a confirmation (rollback.h). */
    NODE_ROLLBACK_STARTED,  /* rev: it was not confirmed and is rolled back */
    NODE_ROLLBACK_FAILED,   /* rev, why */
    NODE_ROLLBACK_LEFT_OUT, /* rev, file: an expiring file has not returned */

    /* This member's wall clock. */
    NODE_CLOCK_IS_WRONG,  /* ahead_ns: writes get the majority's time instead */
    NODE_CLOCK_RECOVERED, /* the clock is used again */

    /* Snapshots: member (the peer), index. */
    NODE_SNAPSHOT_SENDING,
    NODE_SNAPSHOT_SENT,
    NODE_SNAPSHOT_NOT_NEEDED, /* the transfer became unnecessary */
    NODE_SNAPSHOT_NOT_SENT,   /* why */
    NODE_SNAPSHOT_RECEIVING,
    NODE_SNAPSHOT_INSTALLED,
    NODE_SNAPSHOT_RESTARTED, /* why: the partial snapshot is discarded */
    NODE_SNAPSHOT_REFUSED,   /* why: the receiver did not start */
    NODE_SNAPSHOT_GIVEN_UP,  /* why: the receiver aborted */

    /* The disk. */
    NODE_SPACE_IS_SHORT,      /* why; missing_bytes must be freed for writes to resume */
    NODE_QUOTA_IS_USED_UP,    /* why, missing_bytes: the live data exceeds the quota */
    NODE_COMPACTED_FOR_SPACE, /* rev: compacted under space pressure; at most once a minute */
    NODE_SPACE_RECOVERED,     /* the shortage has ended */
    NODE_DISK_STALLS,         /* the log made no progress for an election timeout */
    NODE_DISK_RECOVERED,      /* the stall has ended */
    NODE_REWRITE_FAILED,      /* why: a segment rewrite failed, so its space is not reclaimed yet */
    NODE_SCRUB_FAILED,        /* why: the scrub has found a corrupt record that is still readable history, or live */
    NODE_SEGMENT_REPAIRED,    /* a rewrite has replaced a corrupt segment, and no data was lost */
    NODE_SPILL_FAILED,        /* index, why: a large revision stays in memory */
    NODE_MEMORY_TOO_SMALL,    /* index: this member, which does not vote, has stopped applying at this entry */
    NODE_RECORD_UNREADABLE,   /* index, why: applying is paused at this entry */
    NODE_APPLY_SLOW,          /* index, took_ns */

    /* The corruption check: rev. All but the first two also set `count` of `of` members. */
    NODE_COMPARE_DIFFERS,       /* member: it differs from the majority */
    NODE_COMPARE_IN_DOUBT,      /* some differ, and no quorum agrees */
    NODE_COMPARE_ALL_ALIKE,     /* all required members agree */
    NODE_COMPARE_SOME_ALIKE,    /* some agree; the others did not respond */
    NODE_COMPARE_IMPOSSIBLE,    /* no two answers could be compared */
    NODE_COMPARE_WAITS,         /* for a quorum, before clients are served */
    NODE_COMPARE_NOT_WITH,      /* only member, its compact_rev, and others_compact_rev */
    NODE_COMPARE_ALARM_REFUSED, /* no fields: the CORRUPT alarm could not be raised yet */
};

/* Fields that the kind does not use are 0. Pointers are valid during the callback. */
struct node_event {
    enum node_event_kind kind;
    bool is_replayed; /* caused by an entry that was committed before the start */
    const struct raft_status *status;
    unsigned level;
    uint64_t member, asked;
    const struct principal *principal;
    const char *act;  /* named like the etcdctl command */
    const char *whom; /* the user or role concerned, as the client sent it; or NULL */
    const char *file; /* escaped for display */
    raft_index index;
    mvcc_rev rev, compact_rev, others_compact_rev;
    unsigned count, of;
    uint64_t missing_bytes;
    int64_t ahead_ns; /* relative to the majority; negative if behind */
    int64_t took_ns;
    const char *why; /* an error message */
};

#endif
