/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A simulated member: raftd's node, WAL, store, limiter and peer admission, and how they start and crash. The WAL is on a disk in memory;
 * all other files are real. A power failure takes what was not synced from both. A process that is only killed loses nothing.
 */
#ifndef TESTS_SIM_MEMBER_H
#define TESTS_SIM_MEMBER_H

#include <setjmp.h>

#include "common/clock.h"
#include "raftd/api/core/rate_limit.h"
#include "raftd/datadir/storage.h"
#include "raftd/node/node.h"
#include "raftd/worker/version_keeper.h"
#include "raftd/worker/voters_keeper.h"
#include "tests/sim/damage.h"
#include "tests/sim/history.h"
#include "tests/sim/lines.h"
#include "tests/sim/rules.h"
#include "tests/unit/memory_disk.h"
#include "tests/unit/unsynced.h"

#define MEMBER_WORK_MAX 32
#define SIM_CLUSTER_ID 0xc1
#define SIM_WALL_NS 1000000000000000000 /* the correct wall time at the start of a run */
#define FASTEST_CLOCK_PERCENT 110
#define WALL_OFFSET_MAX_NS (3600 * NS_PER_S)

/* A job of the storage thread: one of the three. */
struct member_work {
    struct mvcc_seal *seal;
    struct node_job *job;
    struct storage_job *io;
    enum status status; /* of a seal */
    struct error error;
};

/* The version of a pretended later release. It changes no command, and makes every run pass through the three steps of an upgrade. */
#define LEVEL_NEXT (LEVEL_NOW + 1)

/* What is reset when a member starts. */
struct member_process {
    unsigned program;       /* the highest cluster version that it supports */
    int64_t clock_base_ns;  /* its monotonic clock starts here... */
    unsigned clock_percent; /* ...and runs at this speed */
    int64_t disk_stalled_until_ns, storage_stalled_until_ns;
    uint64_t tick; /* identifies its current timer */
    bool log_step_due;
    bool cuts_writing;                    /* the power fails during the next write of its WAL */
    bool store_fails;                     /* the writes of its storage thread fail */
    bool mark_fails;                      /* the writes of its commit mark fail, so an old one stays */
    bool had_full_disk, had_write_error;  /* since the start */
    bool is_ending;                       /* it is no member any more, and is about to exit */
    bool log_is_new;                      /* the start has replaced a corrupt WAL */
    unsigned read_error_at;               /* during the start, the n-th call to the WAL's disk and all later ones fail; 0: none */
    unsigned installed;                   /* snapshots */
    uint64_t heard_life[WORLD_NODES_MAX]; /* of each peer, the life whose handshake it has accepted */
};

struct sim_member {
    struct cluster *cluster;
    struct world *world;
    struct actor *actor;
    unsigned number; /* its ID is number + 1 */
    uint64_t life;   /* counts its starts */
    struct member_process process;
    struct member_watch watch;
    struct damage damage;
    char latent_log[64]; /* the file of its WAL in which latent.c has flipped a byte, or empty */

    char dir[200];
    struct unsynced *unsynced; /* what a power failure takes from that directory */
    struct disk *disk;         /* of the WAL */
    struct data_dir data;
    struct storage files;
    struct mvcc *store;
    struct node *node; /* NULL while it is down */
    struct roster *roster;
    struct limiter *limiter; /* admits the commits that other members forward */
    struct applied_work applied_work;
    struct voters_keeper voters;
    struct version_keeper level;
    struct commit_mark commit_mark, next_commit_mark; /* in its file; being written */
    struct commit_mark flushed_commit_mark;           /* an earlier one, which the kernel has written to the disk */
    struct member_work work[MEMBER_WORK_MAX];
    unsigned work_count;
    jmp_buf on_log_failure, on_exit;

    /* Options that differ between members. */
    uint64_t snapshot_count, snapshot_catchup, memory_bytes, command_memory_bytes;
    bool is_tiebreaker;
    int64_t wall_offset_ns;
    int64_t sync_ns; /* each sync of its WAL takes up to this long; 0: its disk is healthy */

    bool met_by[WORLD_NODES_MAX]; /* the peers that know its data directory */
    unsigned requested;           /* a bit for each kind of membership change that was requested for it */
    mvcc_rev requested_rev; /* of a spare: the newest revision that a client knew before the first of these */
    bool has_heard;               /* from a peer, in any life */
    uint64_t wiped_in;            /* its data directory was emptied after this life; 0: never */
    unsigned closed_to;           /* while it is down: the lowest version that may start on its directory */
    bool needs_upgrade;           /* its next start is with the newest program */
    bool is_alone;                /* it starts with --force-new-cluster, until that is durable */
    bool is_reverted;             /* its disk has returned to an earlier state */
    bool is_gone;                 /* it never starts again */
    bool has_left;                /* it has exited after its removal, and only the operator starts it again */
    bool is_full;                 /* its disk */
    bool had_full_disk;           /* in any life */
    bool is_dying;                /* it is crashing, so its WAL may fail */
};

struct cluster {
    struct world *world;
    unsigned count, founders; /* the others are spares that can be added */
    struct sim_member members[WORLD_NODES_MAX];
    uint64_t id; /* a restore changes it */
    struct members initial;
    struct node_options options; /* those that all members share */
    uint64_t segment_bytes;      /* of the WAL */
    unsigned old_program;        /* half of the starts use this version, if the data directory allows it */
    bool clocks_jump;            /* all wall clocks jump at random; otherwise one is wrong */
    bool is_faultless;           /* the faults have ended for good */
    bool has_slow_reads;         /* applying may have to wait for the disk */
    unsigned slow_disk;          /* of a thousand WAL syncs, so many take long... */
    unsigned late_news;          /* ...and so many are reported late to the node */
    unsigned sync_jitter;        /* a sync takes up to so many percent less than a member's sync_ns */
    int64_t outage_ns;           /* the longest duration of a fault */
    struct lines lines;
    struct rules rules;
    struct history history;
    void (*ran_fn)(void *arg, struct sim_member *m); /* called after each run of a node */
    void (*crash_fn)(void *arg, struct sim_member *m); /* called before its node is freed */
    void (*alone_fn)(void *arg, mvcc_rev rev);       /* --force-new-cluster has dropped the revisions after `rev` */
    void *arg;
};

void cluster_init(struct cluster *c, struct world *w, unsigned founders, unsigned spares, const char *dir);
void cluster_fini(struct cluster *c);
/* Ends all members, and replaces them by machines with empty disks that no message of the old ones reaches. */
void cluster_lose(struct cluster *c);
/* Returns the running member that has applied the most, or NULL. */
struct sim_member *cluster_newest(struct cluster *c);
/* Returns a member that considers itself the leader, or NULL. The search starts at `from`, because there may be two. */
struct sim_member *cluster_leader(struct cluster *c, unsigned from);
/* Returns a random member, in any state. */
struct sim_member *cluster_draw(struct cluster *c);

/* Gives all members disks whose syncs take that long, or healthy ones for 0. */
void cluster_set_sync_time(struct cluster *c, int64_t sync_ns);

/* latent.c: flips the byte of m->latent_log on the WAL's disk, or back on a copy of it. */
void latent_flip_log(const struct sim_member *m, struct disk *d);

void member_start(struct sim_member *m);
enum member_end { MEMBER_KILLED, MEMBER_POWER_CUT, MEMBER_POWER_CUT_WRITING, MEMBER_SYNC_FAILS, MEMBER_ENDS };
void member_crash(struct sim_member *m, enum member_end how);
/* Starts a member that is down, within that time. */
void member_start_within(struct sim_member *m, int64_t limit_ns);
/* Empties the data directory of a member that is down. It then starts like a founder. */
void member_wipe(struct sim_member *m);
/* Gives a member that is down an earlier WAL, which it then owns, and commit mark. It must have written no checkpoint since. */
void member_revert(struct sim_member *m, struct disk *wal, struct commit_mark mark);
/* Call it after anything was done to the node. The member may be down afterwards. */
void member_run(struct sim_member *m);
/* Calls fn, which calls the node, and then member_run. The node may end its process in either. */
void member_call(struct sim_member *m, void (*fn)(struct sim_member *m, void *arg), void *arg);
/* Publishes its name and version, and retries until that succeeds. */
void member_publish(struct sim_member *m);
/* Returns whether the newest member table has this member. */
bool member_is_in(const struct sim_member *m);
/* Returns whether the operator has requested that change for this member. */
bool member_was_requested(const struct sim_member *m, enum member_change_kind kind);
bool member_is_awake(const struct sim_member *m);
/* Returns its monotonic time. */
int64_t member_now(const struct sim_member *m);

#endif
