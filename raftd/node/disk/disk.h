/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What this member keeps on its disk, and a disk that does not do its part. Nothing waits for it here: the log has a thread, and all other
 * files are worked on by jobs.
 *   restore.c: what a start finds there
 *   storage.c: what leaves when what is durable, checkpoints of the store, and what may be forgotten
 *   space.c: a disk that runs full, before it is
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
    TAILQ_HEAD(, node_job) jobs; /* under way */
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
void storage_release_durable(struct node *n);
/* Another store took the place of the old one, and the log begins behind that entry. */
void storage_on_restored(struct node *n, raft_index index, raft_term term);
void storage_maybe_seal(struct node *n);
/* A checkpoint is being written, or is due. */
bool storage_has_to_seal(const struct node *n);
void storage_forget(struct node *n);

/* ---- jobs.c ---- */

/* On the storage thread, after all that were started before. */
void node_job_start(struct node *n, struct node_job *job);
/* After that thread ended. */
void jobs_fini(struct node *n);

/* ---- space.c ---- */

bool space_is_short(const struct node *n);
/* The same of the disk alone: a quota is for what clients write, and not for what others have written already. */
bool space_is_short_on_disk(const struct node *n);
/*
 * The revision up to which history may go before it is old. While others go on, a member that stays short of space does not cost them each new revision: what
 * was written since goes later.
 */
mvcc_rev space_history_end(const struct node *n);
/* Of the disk, as far as it is known: what was written since the last look at it is taken off. On a busy one that is long ago. */
uint64_t space_free_bytes(const struct node *n);
/* Bytes of clients' writes that may be under way at once: when nothing is left, the reserve has space for them. */
uint64_t space_under_way_max(const struct node *n);
/* As it is told to clients: what the store takes, and what it may take (0 of options.quota_bytes: with what the disk has left). */
void space_get_sizes(const struct node *n, uint64_t *ret_used, uint64_t *ret_quota);
/* ST_NO_SPACE: such a command is not to be proposed now. */
enum status space_admit(struct node *n, const struct command_row *row, struct slice payload) MUST_CHECK;
/* raft_step, but for what finds no room: of a proposal the entries that grow the store, of an append all of it (ST_NO_SPACE). */
enum status space_step(struct node *n, const struct raft_message *m);
void space_on_starved_seal(struct node *n, struct mvcc_seal *seal);
void space_on_tick(struct node *n);

/* ---- stall.c ---- */

bool stall_is_on(const struct node *n);
void stall_on_durable(struct node *n, uint64_t durable);
void stall_on_commit_mark_written(struct node *n);
void stall_on_tick(struct node *n);
/* So much waits for the disk that nothing may be added. */
bool stall_is_log_full(const struct node *n);

/* ---- heal.c ---- */

/* Asks the owner to heal, if the store is damaged. */
void heal_on_tick(struct node *n);

#endif
