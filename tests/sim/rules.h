/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The safety checks of whole members. They run during all faults, and add disks, stores, member tables and queues to the rules of Raft
 * (core_rules.h). history.h checks the responses to clients.
 */
#ifndef TESTS_SIM_RULES_H
#define TESTS_SIM_RULES_H

#include "raftd/node/event.h"
#include "tests/sim/core_rules.h"

#define RESTORED_INDEX 1 /* the log of a restored cluster begins after it */

struct cluster;
struct sim_member;

/* What the checks remember of a member. */
struct member_watch {
    raft_index checkpoint;    /* the applied index of its durable store */
    raft_term stored_term;    /* of the most up-to-date log that it has ever stored... */
    raft_index stored_index;  /* ...and its last entry */
    raft_index replica_since; /* the first entry after which a member table had it as a replica, or 0 */
    raft_index acknowledged;  /* the last write that it has acknowledged, and has to know after a restart */
    raft_index wal_kept;      /* the last entry of its WAL that --force-new-cluster must keep... */
    raft_term wal_kept_term;  /* ...and its term */
    bool has_forked;          /* --force-new-cluster has kept entries in the place of others that the lost members had committed */
    raft_index forced;        /* the last entry that --force-new-cluster has appended */
    unsigned pressure_ticks;  /* for so many more ticks, it may compact for lack of space */
    bool measures_retention;  /* it has taken its first sample for the retention in this life */
    bool is_short;            /* it has reported a lack of space, and no recovery */
    raft_index checked_index; /* its state was last compared after this entry */
    mvcc_rev revision;        /* of its store, in this life */
    mvcc_rev noted;           /* notes.h: its changes are recorded up to here */
    int64_t time_error_ns;    /* how far the time of its last committed write was behind */
    uint64_t stalled_at;      /* the last durable batch of its WAL at the last tick... */
    unsigned stalled_ticks;   /* ...and for how many ticks before that */
    raft_index stuck_at;      /* the cluster's commit index at the last tick... */
    unsigned stuck_ticks;     /* ...and for how many ticks this member has waited for it to rise */
    unsigned yield_ticks;     /* for which it could have left its leadership to the others */
};

struct rules {
    struct core_rules core;
    struct rule_command *commands; /* that are committed */
    raft_index commands_upto;
    struct rule_state *states; /* by applied index */
    size_t states_cap;
    mvcc_rev compacted;   /* the newest compaction of any member */
    mvcc_rev compactable; /* the newest that was requested, or that a member had under space pressure */
    int64_t *revision_ns; /* by revision: when the first member had it... */
    size_t revisions_cap;
    mvcc_rev newest;             /* ...up to this one */
    mvcc_rev inherited;          /* the newest revision that a member had when it began to measure the retention */
    int64_t wall_offset_max_ns;  /* of any member so far */
    bool had_wrong_clock;
    mvcc_rev auth_disabled;      /* the newest revision when the last request to disable authentication was committed */
    raft_term term;              /* the highest of any member that is not a replica */
    struct sim_member *diverged; /* the simulator has changed its data; or NULL */
};

void rules_init(struct cluster *c);
void rules_fini(struct rules *r);

/* The cluster starts again from a backup of entry `index`, with `bump` added to its revision. */
void rules_on_restore(struct cluster *c, raft_index index, mvcc_rev bump);
void rules_before_start(struct sim_member *m);
void rules_on_start(struct sim_member *m);
void rules_on_end(struct sim_member *m);
void rules_before_run(struct sim_member *m);
void rules_on_run(struct sim_member *m);
/* Call it after a tick of its core. */
void rules_on_tick(struct sim_member *m);
void rules_on_send(struct sim_member *m, const struct raft_message *message);
void rules_on_stepped(struct sim_member *m, const struct raft_message *message);
void rules_on_event(struct sim_member *m, const struct node_event *e);
/* The member has acknowledged the write that it applies. */
void rules_on_acknowledged(struct sim_member *m);
/* The member reports corruption. */
void rules_on_corruption(const struct sim_member *m, const char *why);
/* The member has accepted a write, while so many requests of clients, with so many bytes of writes, had no response. */
void rules_on_accepted(const struct sim_member *m, unsigned requests, size_t bytes);

#endif
