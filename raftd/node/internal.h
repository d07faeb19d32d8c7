/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The context that all files of the node share. The layers are, lowest first:
 *
 *     core/        pending requests, retries, membership and leader changes, clock skew, storage jobs, pausing the apply loop
 *     disk/        startup, the log, checkpoints, free space, a stalled or corrupt disk
 *     lease/       lease expiry and renewal
 *     propose/     admission of writes and linearizable reads
 *     compaction/  retention, compaction under space pressure, the NOSPACE alarm
 *     snapshot/    snapshots between members, and backups
 *     services/    corruption check, scrubbing, cluster version upgrades, rollbacks
 *     applier.c passes committed entries to the state machine, and node.c runs the Ready loop.
 *
 * Each subject defines its own struct in its own header, so a file sees only those of the layers below it.
 */
#ifndef RAFTD_NODE_INTERNAL_H
#define RAFTD_NODE_INTERNAL_H

#include "common/buf.h"
#include "common/rng.h"
#include "proto/arena.h"
#include "raftd/node/core/lease_clock.h"
#include "raftd/node/node.h"
#include "raftd/state/state.h"

struct node {
    struct node_options options; /* the current store is state.store, not options.store */
    struct state state;
    struct raft *raft;
    struct raft_status last_status; /* at the end of the last run */
    bool was_run;                   /* node_run has applied the log that was found at startup */
    bool is_installing;             /* a snapshot is replacing the store: accept no entries, and start no checkpoint */
    raft_index last_at_start;       /* entries up to this index were in the log at startup, and may be old */
    raft_index replay_end;          /* entries up to this index were committed before startup */
    unsigned level_min;             /* programs below this cluster version refuse to open the data directory */
    int64_t now_ns, next_tick_ns;
    struct lease_clock lease_clock;
    struct memory_plan memory;
    uint64_t incoming_index_bytes; /* set aside for the index of a snapshot that is being installed */
    struct chunk_table reserve_users; /* user ID -> struct index_bytes: what it has taken of the index's reserve (index_limit.h) */
    struct rng rng;
    struct scheduler scheduler;
    struct arena arena;          /* for decoded requests; each user resets it */
    TAILQ_HEAD(, node_job) jobs; /* on the storage thread */
    LIST_HEAD(, backup) backups; /* in progress */

    struct advance *advance;
    struct ahead *ahead;
    struct applying *applying;
    struct requests *requests;
    struct clocks *clocks;
    struct node_disk *disk;
    struct commit_marks *commit_marks;
    struct lessor *lessor;
    struct compaction *compaction;
    struct kept_hashes *kept_hashes;
    struct snapshots *snapshots;
    struct comparing *comparing;
    struct scrub *scrub;
    struct version_upgrade *upgrade;
    struct rollback *rollback;
};

/* ---- core/context.c ---- */

/* Reports an event to the owner. */
void node_report_event(const struct node *n, const struct node_event *event);
/* Starts or stops the lease clock, depending on whether leases can be renewed. */
void node_update_lease_clock(struct node *n);
/* Returns the plan of the smallest voter, which limits the commands and the index. */
struct memory_plan node_voter_plan(const struct node *n);
/* Returns whether this cluster compacts history when it runs out of space or memory. */
bool node_compacts_under_pressure(const struct node *n);
/* Returns the memory of this member for the index and its reserve. Clients get what is not used of it. */
uint64_t node_index_pool_bytes(const struct node *n);
/* Returns whether this member does not vote, and the voters may accept more keys than it can hold. */
bool node_is_undersized(const struct node *n);
/* Reports a configuration that takes effect at entry `index`. Returns false if it has to wait for node_voters_kept. */
bool node_tell_voters(const struct node *n, raft_index index, const struct raft_conf *conf) MUST_CHECK;
/* Has the owner close the data directory to programs below `level`. Returns false until that is durable. */
bool version_is_persisted(const struct node *n, unsigned level) MUST_CHECK;
/* Returns whether the cluster has reached LEVEL_MIN, as far as this member has applied the log. */
bool version_allows_writes(const struct node *n);
/* Runs a job on the storage thread, after all earlier ones. */
void node_job_start(struct node *n, struct node_job *job);
/* Frees the remaining jobs, after that thread has stopped. */
void jobs_fini(struct node *n);

#endif
