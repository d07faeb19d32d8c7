/* SPDX-License-Identifier: Apache-2.0 */
/* This member's part in raising the cluster version. cluster_version.h describes the protocol. */
#ifndef RAFTD_NODE_SERVICES_VERSION_UPGRADE_H
#define RAFTD_NODE_SERVICES_VERSION_UPGRADE_H

#include "raftd/node/node.h"

struct version_upgrade {
    bool is_published;        /* this process has published the member's attributes */
    bool is_republishing;     /* a proposal that publishes them again is in progress */
    bool needs_republish;     /* they have to be published again */
    raft_term published_term; /* in which they were last published */
    unsigned published_level; /* the cluster version at which they were last applied */
    bool is_raising;          /* a COMMAND_LEVEL is in progress */
    bool is_held;             /* as last reported to the owner */
    uint64_t awaited_id;      /* the member that blocks LEVEL_MIN, as last reported */
    node_done_fn done_fn;     /* of node_publish */
    void *arg;
};

/* Takes the next step of an upgrade. Called on every tick, and after a change of the members. */
void version_upgrade_step(struct node *n);
/* Returns whether this member is publishing its attributes, or locking older programs out so that the version can be raised. */
bool version_upgrade_is_pending(const struct node *n);
/* Ends the process if this program is too old to apply the entry. Returns false if the entry has to wait for version_is_persisted. */
bool version_upgrade_admits(struct node *n, const struct raft_entry *e) MUST_CHECK;
/* Notes that a member has published its attributes. has_old_hold: it does not know the newest hold. */
void version_upgrade_on_published(struct node *n, const struct member *member, bool has_old_hold);

#endif
