/* SPDX-License-Identifier: Apache-2.0 */
/* The private parts of a node, shared by the files of this room. */
#ifndef RAFTD_NODE_INTERNAL_H
#define RAFTD_NODE_INTERNAL_H

#include "auth/auth.h"
#include "auth/token.h"
#include "common/buf.h"
#include "common/rng.h"
#include "proto/arena.h"
#include "raftd/node/core/apply_control.h"
#include "raftd/node/services/rollback.h"
#include "raftd/node/compaction/compaction.h"
#include "raftd/node/services/compare.h"
#include "raftd/node/disk/commit_mark.h"
#include "raftd/node/disk/disk.h"
#include "raftd/node/lease/lessor.h"
#include "raftd/node/core/clocks.h"
#include "raftd/node/services/version_upgrade.h"
#include "raftd/node/node.h"
#include "raftd/node/core/requests.h"
#include "raftd/node/snapshot/snapshot.h"

struct node {
    struct node_options options;
    struct raft *raft;
    struct raft_status last_status; /* of the core, at the end of the last run */
    struct members members;         /* in force here */
    bool members_changed;           /* members_fn is to be called */
    bool was_run;                   /* node_run was called, and what the log had is applied: a lone member campaigned */
    struct rng rng;
    struct scheduler scheduler;
    struct arena arena; /* requests decoded while applying */
    int64_t now_ns, next_tick_ns;

    struct applying applying;
    struct comparing comparing;
    struct clocks clocks;
    struct node_disk disk;
    struct commit_marks commit_marks;
    struct compaction compaction;
    struct lessor leases;
    struct rollback taking_back;
    struct auth auth;
    struct tokens *tokens;
    raft_index last_at_start; /* of the log: what stands in it until there may be long ago */
    struct node_self self;
    struct requests requests;
    struct snapshots snapshots;
    LIST_HEAD(, backup) backups; /* under way */
};

/* To the owner. */
void node_tell(const struct node *n, const struct node_event *event);
/* To a peer, or to ourselves. */
void node_send(struct node *n, const struct raft_message *m);

#endif
