/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What this member keeps on its disk, and a disk that does not do its part. Nothing waits for it here: the log has a thread, and all other
 * files are worked on by jobs.
 *   restore.c: what a start finds there
 *   storage.c: what leaves when what is durable, checkpoints of the store, and what may be forgotten
 *   space.c: which writes are admitted when space is short
 *   stall.c: a disk that gets nothing done
 *   heal.c: a record that cannot be read
 */
#ifndef RAFTD_NODE_DISK_DISK_H
#define RAFTD_NODE_DISK_DISK_H

#include "raftd/state/commands/command_table.h"
#include "raftd/state/lease/lease_image.h"
#include "raftd/node/node.h"

/* A message that may leave once the log is durable up to a ticket. */
struct held_message {
    uint64_t ticket;
    struct raft_message message; /* carries no entries */
};

/* A batch of entries with the log: when its ticket is durable, the core hears of it. */
struct stored_batch {
    uint64_t ticket;
    uint64_t batch; /* the core's number */
    size_t bytes;   /* of its entries */
};

struct node_log {
    uint64_t last_ticket;      /* of what has to be durable: a commit index need not */
    uint64_t decree_ticket;    /* --force-new-cluster: of what was decreed at the start; 0: nothing was */
    struct held_message *held; /* ring by position: held_from..held_to */
    size_t held_from, held_to, held_cap;
    struct stored_batch *batches; /* the same */
    size_t batches_from, batches_to, batches_cap;
    size_t unstored_bytes;     /* in batches that are not durable yet */
    raft_index released_index; /* up to there it was told to forget */
};

struct node_checkpoint {
    raft_index index; /* of the last one that is durable */
    raft_term term;
    uint64_t applied_bytes; /* apply_bytes when the last one began */
    bool is_running;
    bool is_requested;         /* by the compaction, which cannot rewrite segments before it */
    struct mvcc_seal *starved; /* found no space: to be written again */
    struct lease_image leases; /* of the one that is being written */
};

struct node_space {
    bool is_short;
    bool is_quota_used_up;  /* that is why, and the disk has space */
    unsigned need;          /* that history gives way (space_pressure.h) */
    int64_t look_at_ns;     /* for it */
    mvcc_rev full_rev;      /* the newest when nothing was left; 0: there is some */
    int64_t full_ns;        /* since then */
    bool makes_room;        /* writes wait until history up to there has gone: */
    uint64_t went_on_bytes; /* apply_bytes when they went on */
    int64_t keys;           /* alive at the last look */
    bool has_deletes;       /* keys were deleted after full_rev */
    bool is_second_wait;    /* full_rev was moved past those deletes */
    bool was_unsettled;     /* compaction.is_unsettled at the last look */
    int64_t settled_ns;     /* the last look at which it was false */
    uint64_t looks;         /* at the disk, so far (struct wal_space), */
    uint64_t seen_bytes;    /* and apply_bytes at the last one */
    uint64_t intake_bytes;  /* of entries that are not applied, that a follower has space for, */
    uint64_t taken_bytes;   /* and that it has */
    bool alarm_asked;       /* a proposal to raise or end the alarm is under way */
    int64_t retry_at_ns;
};

struct node_stall {
    uint64_t durable_ticket; /* as last seen */
    unsigned ticks;          /* since it moved, with something to write */
    bool is_on;              /* for an election timeout */
};

struct node_disk {
    struct node_log log;
    struct node_checkpoint checkpoint;
    struct node_space space;
    struct node_stall stall;
    unsigned leaderless_ticks; /* fitness.c */
};

/* ---- restore.c ---- */

/* The members and the core; the log is started. Refused is what node_new refuses. */
enum status restore_all(struct node *n, struct error *ret_error) MUST_CHECK;
/*
 * What the log says that the core begins with (o->hard, snapshot_index and _term), and the entries behind that, the caller's to unref and to free.
 * ST_CORRUPT: it does not belong to a store with that checkpoint.
 */
enum status restore_log(struct wal *wal, const struct store_dir *dir, const struct mvcc_checkpoint *c, struct raft_options *o,
                        struct raft_entry ***ret_entries, size_t *ret_count, struct error *ret_error) MUST_CHECK;

/* ---- storage.c ---- */

void storage_init(struct node *n, const struct mvcc_checkpoint *checkpoint);
void storage_fini(struct node *n);
/* --force-new-cluster: these entries are committed as they are written. */
void storage_decree(struct node *n, const struct raft_hard_state *hard, struct raft_entry **entries, size_t count);
void storage_append(struct node *n, const struct raft_ready *rd);
/* Until all that was appended is durable. */
void storage_hold(struct node *n, const struct raft_message *m);
/* Reports the batches that have become durable to Raft. Returns the durable ticket. */
uint64_t storage_report_durable(struct node *n);
/* Removes the next held message that may be sent at that ticket. Returns false if there is none. */
bool storage_next_message(struct node *n, uint64_t durable, struct raft_message *ret_message);
/* Another store took the place of the old one, and the log begins behind that entry. */
void storage_on_restored(struct node *n, raft_index index, raft_term term);
void storage_maybe_seal(struct node *n);
/* A checkpoint is being written, or is due. */
bool storage_has_to_seal(const struct node *n);
/* Completes a checkpoint. Returns false if it found no space and has to be retried; ends the process on any other error. */
bool storage_on_seal_written(struct node *n, struct mvcc_seal *seal, enum status st, const struct error *error);
/* Truncates the log. Snapshot transfers need the entries after `pin`. */
void storage_forget(struct node *n, raft_index pin);

/* ---- space.c ---- */

#define SPACE_WRITE_COPIES 2u  /* a write is stored in the log and in a segment */
#define SPACE_CLEARING_PART 2u /* this fraction of space_low_bytes is reserved for freeing space */

/* Is the disk itself short of space? A quota is for what clients write, and not for what others have written already. */
bool space_is_short_on_disk(const struct node *n);
/* Of the disk, as far as it is known: what was written since the last look at it is taken off. On a busy one that is long ago. */
uint64_t space_free_bytes(const struct node *n);
/* Bytes of clients' writes that may be under way at once: when nothing is left, the reserve has space for them. */
uint64_t space_in_flight_max(const struct node *n);
/* ST_NO_SPACE: such a command is not to be proposed now. */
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
/* So much waits for the disk that nothing may be added. */
bool stall_is_log_full(const struct node *n);

/* ---- fitness.c ---- */

/* Tells Raft whether this member may lead and vote. */
void fitness_set(struct node *n);
void fitness_on_tick(struct node *n);

/* ---- force_new_cluster.c ---- */

/*
 * Cuts the log at the known commit index, and appends committed entries that remove all other members. They start at
 * (*entries)[*ret_from], and are not on disk yet.
 */
enum status alone_decree(struct node *n, struct raft_options *o, struct raft_entry ***entries, size_t *count, size_t *ret_from,
                         struct error *ret_error) MUST_CHECK;

/* ---- heal.c ---- */

/* Asks the owner to heal, if the store is damaged. */
void heal_on_tick(struct node *n);

#endif
