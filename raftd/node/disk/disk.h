/* SPDX-License-Identifier: Apache-2.0 */
/*
 * This member's persistent state, and the handling of disk faults. Nothing here waits for the disk: the log has its own thread, and
 * jobs on the storage thread handle all other files.
 *   - restore.c: recovery at startup
 *   - storage.c: messages that wait for the log, checkpoints, and log truncation
 *   - space.c: admission of writes when space is short
 *   - stall.c: detection of a stalled disk
 *   - offers.c: when a follower may commit before its leader
 *   - heal.c: repair of unreadable records
 */
#ifndef RAFTD_NODE_DISK_DISK_H
#define RAFTD_NODE_DISK_DISK_H

#include "raftd/state/commands/command_table.h"
#include "raftd/state/lease/lease_image.h"
#include "raftd/node/core/free_space.h"
#include "raftd/node/node.h"

/* A message that is sent once the log is durable up to its ticket. */
struct held_message {
    uint64_t ticket;
    struct raft_message message; /* carries no entries */
};

/* A batch with entries, a term or a vote that was passed to the log. Raft is notified when its ticket is durable. */
struct stored_batch {
    uint64_t ticket;
    uint64_t batch; /* the core's number */
    size_t bytes;   /* of its entries */
    int64_t start_ns;
};

struct node_log {
    uint64_t last_ticket;      /* of the last write that needs a sync; a commit index does not */
    uint64_t decree_ticket;    /* of the entries that --force-new-cluster wrote, or 0 */
    raft_index decree_index;   /* of the first of them */
    struct held_message *held; /* ring by position: held_from..held_to */
    size_t held_from, held_to, held_cap;
    struct stored_batch *batches; /* a ring: batches_from..batches_to */
    size_t batches_from, batches_to, batches_cap;
    size_t unstored_bytes;     /* in batches that are not durable yet */
    int64_t sync_ns;           /* how long the last batch took to become durable */
    raft_index released_index; /* the log is truncated up to this index */
    bool is_rolled;            /* storage_roll_log has started a new file, and the older ones have not been released yet */
    raft_index retired_index;  /* storage_retire_log waits for a checkpoint of this entry; or 0 */
};

struct node_checkpoint {
    raft_index index; /* of the last one that is durable */
    raft_term term;
    uint64_t applied_bytes; /* apply_bytes when the last one began */
    bool is_running;
    bool is_requested;         /* by the compaction, which cannot rewrite segments before it */
    struct mvcc_seal *starved; /* a checkpoint that found no space and has to be retried */
    struct lease_image leases; /* of the one that is being written */
};

struct node_space {
    bool is_short;
    bool is_quota_used_up;  /* the quota causes the shortage, not the disk */
    unsigned need;          /* the pressure (space_pressure.h) */
    unsigned history_need;  /* the highest pressure that a compaction would relieve */
    int64_t look_at_ns;     /* the time of the next measurement */
    mvcc_rev full_rev;      /* the revision at which space ran out, or 0 */
    int64_t full_ns;        /* the time at which space ran out */
    bool makes_room;        /* writes wait until history up to full_rev is reclaimed */
    uint64_t went_on_bytes; /* apply_bytes when writes resumed */
    int64_t keys;           /* live keys at the last measurement */
    bool has_deletes;       /* keys were deleted after full_rev */
    bool is_second_wait;    /* full_rev was moved past those deletes */
    bool was_unsettled;     /* compaction.is_unsettled at the last measurement, or since then */
    int64_t settled_ns;     /* the last measurement at which compaction.is_unsettled was false */
    uint64_t looks;         /* the last seen value of wal_space.looks */
    uint64_t intake_bytes;  /* how many bytes of unapplied entries a follower accepts */
    uint64_t taken_bytes;   /* how many it has accepted */
    bool alarm_asked;       /* a proposal to raise or clear the alarm is in flight */
    int64_t retry_at_ns;
};

struct node_stall {
    uint64_t durable_ticket; /* as last seen */
    unsigned ticks;          /* without progress while writes are pending */
    unsigned yield_ticks;    /* for which this leader has tried to hand over */
    bool is_on;              /* no progress for an election timeout */
};

struct node_disk {
    struct node_log log;
    struct node_checkpoint checkpoint;
    struct node_space space;
    struct node_stall stall;
    unsigned leaderless_ticks; /* fitness.c */
};

/* ---- restore.c ---- */

/* Restores the members, the leases and the Raft core, and starts the log. Fails as documented for node_new. */
enum status restore_all(struct node *n, struct error *ret_error) MUST_CHECK;
/*
 * Reads the hard state, snapshot index and snapshot term from the log into `o`. The caller unrefs and frees the returned entries.
 * Returns ST_CORRUPT if the log does not match the checkpoint.
 */
enum status restore_log(struct wal *wal, const struct store_dir *dir, const struct mvcc_checkpoint *c, struct raft_options *o,
                        struct raft_entry ***ret_entries, size_t *ret_count, struct error *ret_error) MUST_CHECK;

/* ---- storage.c ---- */

void storage_init(struct node *n, const struct mvcc_checkpoint *checkpoint);
void storage_fini(struct node *n);
/* Writes the entries of --force-new-cluster, which count as committed. */
void storage_decree(struct node *n, const struct raft_hard_state *hard, struct raft_entry **entries, size_t count);
void storage_append(struct node *n, const struct raft_ready *rd);
/* Delays a message until everything appended so far is durable. */
void storage_hold(struct node *n, const struct raft_message *m);
/* Reports the batches that have become durable to Raft. Returns the durable ticket. */
uint64_t storage_report_durable(struct node *n);
/* Removes the next held message that may be sent at that ticket. Returns false if there is none. */
bool storage_next_message(struct node *n, uint64_t durable, struct raft_message *ret_message);
/* Restarts the log after that entry, because a snapshot has replaced the store. */
void storage_on_restored(struct node *n, raft_index index, raft_term term);
/*
 * Returns whether applying must wait for the disk: between commands the memtable has reached bounds.memtable_bytes_max, or within one as
 * much could not be spilled. It also returns true from the moment that a learner or replica has too little memory for the keys.
 */
bool storage_is_out_of_memory(struct node *n);
/* Returns whether the log in memory exceeds window_bytes_max. */
bool storage_is_window_full(const struct node *n);
void storage_maybe_seal(struct node *n);
/* Writes a checkpoint that is due on the calling thread. Returns false if none can start now, or if it found no space. */
bool storage_seal_now(struct node *n);
/* Returns whether a checkpoint is running or due. */
bool storage_has_to_seal(const struct node *n);
/* Completes a checkpoint. Returns false if it found no space and has to be retried; ends the process on any other error. */
bool storage_on_seal_written(struct node *n, struct mvcc_seal *seal, enum status st, const struct error *error);
/* Starts a new file of the log, unless space is scarce or the files before the last such call are still there. */
void storage_roll_log(struct node *n);
/* Writes a checkpoint of all applied entries, and then releases them on disk, even those that a lagging follower needs. */
void storage_retire_log(struct node *n);
/* Truncates the log. Snapshot transfers need the entries after `pin`. */
void storage_forget(struct node *n, raft_index pin);

/* ---- space.c ---- */

#define SPACE_CLEARING_PART 2u /* this fraction of space_low_bytes is reserved for freeing space */

/* Returns whether the disk is short of space. The quota does not count: it limits clients, not replication. */
bool space_is_short_on_disk(const struct node *n);
/* Returns ST_NO_SPACE if the command must not be proposed now. */
enum status space_admit(struct node *n, const struct command_row *row, struct slice payload) MUST_CHECK;
/* Returns whether the log can take that many bytes without using the space that is reserved for the hard state. */
bool space_log_has_room(const struct node *n, uint64_t bytes);
/* Returns whether the members without a NOSPACE alarm form a quorum. */
bool space_has_quorum(const struct node *n);
/* Returns whether alarms stop writes in the whole cluster: the leader has one, or the members without one are no quorum. */
bool space_cluster_is_short(const struct node *n);
/* Returns whether the command is rejected while space is short. */
bool space_is_needed_by(struct node *n, const struct command_row *row, struct slice payload);

/* ---- stall.c ---- */

bool stall_is_on(const struct node *n);
void stall_on_durable(struct node *n, uint64_t durable);
void stall_on_commit_mark_written(struct node *n);
void stall_on_tick(struct node *n);
/* Returns whether the backlog of unwritten entries is at its limit. */
bool stall_is_log_full(const struct node *n);

/* ---- fitness.c ---- */

/* Tells Raft whether this member may lead and vote. */
void fitness_set(struct node *n);
void fitness_on_tick(struct node *n);

/* ---- offers.c ---- */

/* Returns whether a follower may commit the entry before the leader does. */
bool offers_cover(const struct raft_entry *e);
/* Tells Raft whether this member wants offers. */
void offers_on_tick(struct node *n);

/* ---- force_new_cluster.c ---- */

/*
 * Commits the log up to any uncommitted removal of this member, and appends committed entries that remove all other members. They start
 * at (*entries)[*ret_from], and are not on disk yet.
 */
enum status alone_decree(struct node *n, struct raft_options *o, struct raft_entry ***entries, size_t *count, size_t *ret_from,
                         struct error *ret_error) MUST_CHECK;

/* ---- heal.c ---- */

/* Asks the owner to heal, if the store is damaged. */
void heal_on_tick(struct node *n);

#endif
