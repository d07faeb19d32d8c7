/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One run: whole members (raftd/node with raft, mvcc and the log, on disks in memory) in a world, clients that write and
 * read, and what goes wrong. Storms, in which much goes wrong at once, and calm weather, in which little does and hours pass
 * cheaply, alternate; between them everything heals and must come to rest with equal stores. In the end all members are
 * restarted, and what the clients saw must be true. The parts: client.c and ask.c, fault.c, aim.c, differ.c; run.c joins them.
 *
 * A fleet run also has publishers of staged commits, replicas from its start, and programs of the previous release. It is a kind of its
 * own, so that its random draws do not change the other runs of a seed.
 */
#ifndef TESTS_SIM_RUN_H
#define TESTS_SIM_RUN_H

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/history.h"
#include "tests/sim/member.h"

/* Events that fleet runs must reach. test_sim.c has their descriptions. */
enum run_count {
    COUNT_COMMITS,
    COUNT_MIXED_COMMITS,
    COUNT_REPLICA_COMMITS,
    COUNT_DISCARDS,
    COUNT_ROLLBACKS,
    COUNT_STALE_COMMITS,
    COUNT_MISSING_CHUNKS,
    COUNT_INVALID_COMMITS,
    COUNT_LARGE_COMMITS,
    COUNT_BATCH_CRASHES,
    COUNT_BATCH_SNAPSHOTS,
    COUNT_BATCH_REWRITES,
    COUNT_REPLICA_OPERATIONS,
    COUNT_REPLICA_SNAPSHOTS,
    COUNT_REPLICA_FAULTS,
    COUNT_REPLICA_DIVERGENCES,
    RUN_COUNTS
};

struct run_result {
    uint64_t operations, done, unknown;
    uint64_t crashes, seals, elections, snapshots;
    uint64_t damages, healed_logs, healed_stores, put_off, refused_starts, full_disks, full_seals, log_waits, no_space, store_errors, wipes, dismissed, alones, joined, replicas, grown, differed, old_starts;
    uint64_t user_changes, denied;
    uint64_t compactions, rewrites;
    uint64_t counts[RUN_COUNTS];
    int64_t virtual_ns;
    uint64_t trace; /* digest of all that happened */
};

/* Kinds of runs: of whole members; of bare cores (cores.h); of a fleet. */
enum run_kind { RUN_MEMBERS = 1, RUN_CORES = 2, RUN_FLEET = 4 };

/* Ends the process if anything is not as it must be. trace: tell what happens. dir: for the stores, empty. */
void run_seed(enum run_kind kind, uint64_t seed, const char *dir, bool trace, struct run_result *ret_result);

/* ---- for the parts of a run ---- */

#define CLIENTS 6
#define HOLDERS 3
#define PUBLISHERS 2

enum weather {
    WEATHER_REST, /* nothing new is begun */
    WEATHER_CALM,
    WEATHER_STORM,
};

struct run;

struct client {
    struct run *run;
    unsigned number;
    bool waiting;
    struct sim_member *member;
    struct node_request *request;
    size_t op;
    mvcc_rev last_rev[SIM_KEYS]; /* as it last saw them */
};

/* A client with a lease (leases.c). */
struct holder {
    struct run *run;
    unsigned number;
    int64_t id, ttl_s;
    bool has_lease, waiting;
    int64_t asked_ns;    /* for what is under way, or was last */
    int64_t promised_ns; /* it does not end before */
};

/* A lease that nobody renews any more; id 0: none. */
struct left_lease {
    int64_t id, ttl_s;
    int64_t promised_ns;
    int64_t since_ns; /* as run->served_ns counts */
};

enum publisher_step { PUBLISHER_GRANTS, PUBLISHER_UPLOADS, PUBLISHER_COMMITS };

/* A client that publishes by staged commits (publishers.c). */
struct publisher {
    struct run *run;
    unsigned number;
    bool waiting;
    enum publisher_step step;
    struct sim_member *member; /* of its last request */
    uint64_t plan;
    int64_t ttl_s;
    unsigned chunk;              /* the next one to upload */
    enum commit_purpose purpose; /* of the next commit */
    size_t op;
    mvcc_rev published_rev;
};

/* What a member was when it was last looked at. */
struct moment {
    uint64_t life;
    int64_t began_ns; /* that life, or to hear who leads, as run->served_ns counts */
    bool leads, installs, commits, rewrites;
    unsigned installed;
    struct raft_conf conf;
};

struct run {
    struct world world;
    struct member_world members;
    struct history history;
    struct client clients[CLIENTS];
    struct holder holders[HOLDERS];
    struct left_lease left[2 * HOLDERS]; /* of each holder one that he gave up; and the one that he had in the end */
    int64_t served_ns; /* so long there was a leader with a quorum */
    int64_t looked_ns; /* at leases, last */
    enum weather weather;
    uint64_t epoch;    /* counts changes of the weather: what was planned under an earlier one does not happen */
    int64_t think_ns;  /* of a client between two operations, at most */
    int64_t fault_ns;  /* between two faults, at most */
    int64_t outage_ns; /* how long a member stays away, at most */
    bool alone;        /* one was left alone: once a run */
    bool differed;     /* one was made to, and found */
    unsigned to_add;   /* members that the operator wants to have in place of others */
    uint64_t no_space; /* writes that were refused so */
    unsigned aim;      /* of a thousand moments, how many draw a fault (aim.c) */
    struct moment moments[WORLD_NODES_MAX];
    bool has_users;     /* users.c */
    uint64_t user_changes, denied;
    bool has_compactions; /* compactions.c; in others members compact by themselves, or nobody does */
    int64_t changed_ns; /* when a change of the members was asked for last */
    bool is_fleet;
    struct publisher publishers[PUBLISHERS];
    bool is_replica[WORLD_NODES_MAX]; /* it was added as one by replicas_add */
    uint64_t counts[RUN_COUNTS];
};

/* run.c */
void run_pass(struct run *run, int64_t ticks);
/* Until all that are in the cluster hold all of it, and nobody waits. */
void run_to_rest(struct run *run, const char *when);
/* Ends all faults, and waits until the members have repaired themselves and are at rest. */
void run_heal(struct run *run, const char *when);
/* Waits until no member has a request without a response, not even one of its own. */
void run_end_requests(struct run *run);
/* Returns a member of the cluster; the search starts at `from`. */
struct sim_member *run_some_member(struct run *run, unsigned from);

/* client.c */
void clients_start(struct run *run);
/* Ask that member now; the caller lets it run. */
void client_begin(struct client *c, struct sim_member *m, enum op_kind kind);
int64_t client_wait_ns(const struct run *run);
/* Returns what a status from that member says about an operation. Fails the run if no member may return it. */
enum op_state client_state_of(struct run *run, const struct sim_member *m, enum status st);

/* publishers.c */
void publishers_start(struct run *run);
/* Checks that the member shows no part of a commit. */
void publishers_check_read(struct run *run, struct sim_member *m);
/* Checks that no chunk is left, and deletes the pending key. All leases must have ended. */
void publishers_finish(struct run *run);

/* replicas.c */
/* Adds the spare members as replicas, except for the last `spares_kept`. The cluster must be at rest. */
void replicas_add(struct run *run, unsigned spares_kept);
/* Returns a running replica, or NULL. */
struct sim_member *replicas_find(struct run *run);
/* Checks the replicas in this member's table. */
void replicas_check_table(const struct run *run, const struct sim_member *m);
/* Injects faults into one replica of a cluster at rest. The leader must keep its term and accept writes. */
void replicas_check_isolation(struct run *run);

/* leases.c */
void holders_start(struct run *run);
/* Again and again: is gone what nobody renews? */
void holders_look(struct run *run);
/* What they were told was dropped by the operator. */
void holders_forget(struct run *run);
/* Nobody renews any more. */
void holders_check_ends(struct run *run);

/* users.c */
void users_start(struct run *run);
/* As whom a client asks that member. */
struct principal users_who(struct run *run, const struct sim_member *m, unsigned number);
/* As whom the operator does. */
struct principal users_root(const struct sim_member *m);

/* compactions.c */
void compactions_start(struct run *run);

/* fault.c */
/* One thing goes wrong now, there. */
void faults_strike(struct run *run, struct sim_member *victim);
/* Injects a fault of this member's process or disk. */
void faults_strike_locally(struct run *run, struct sim_member *victim);
void faults_start(struct run *run);
/* Whatever was damaged is read; who cannot heal gets it back. False: nothing is damaged any more. */
bool faults_look_for_damage(struct run *run);
/* Those that ended for good are removed. False: they were. */
bool faults_remove_gone(struct run *run);
/* Requests to add a spare member as a replica. The cluster must be at rest. It may refuse, for example below cluster version 5. */
void faults_add_replica(struct run *run, struct sim_member *spare);
/* differ.c: in the end, and in runs whose members compare what they hold, one comes to hold something else. */
void differ(struct run *run);
/* aim.c: a member ran, and something may have begun that it is bad to disturb. */
void aim_on_run(void *arg, struct sim_member *m);
/* Everything is well again: no separations, no losses, everybody up. */
void faults_heal(struct run *run);

#endif
