/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One run of whole members. Clients and an operator use the cluster through phases of frequent faults (storms) and of rare ones. The
 * safety checks run all the time (rules.h, history.h). Then all faults end, and progress is checked (progress.c).
 *
 * A fleet run also has publishers of staged commits, replicas from its start, and members of different sizes.
 */
#ifndef TESTS_SIM_RUN_H
#define TESTS_SIM_RUN_H

#include "tests/sim/member.h"

#define CLIENTS 6
#define HOLDERS 3
#define PUBLISHERS 2
#define LEASE_TTL_MAX_S 4
#define REQUEST_TICKS 100 /* the longest timeout of a request */

struct run;

/* `dir` is an empty directory for the members' files. */
void run_seed(uint64_t seed, bool is_fleet, const char *dir);
/* line_trials.c: a run on slow lines, without other faults */
void line_trials_run(uint64_t seed, const char *dir);
/* Starts three or five members with raftd's default timers, and waits for a leader. */
void trial_start_cluster(struct run *run, const char *dir);
/* disk_trials.c: a run on slow disks */
void disk_trials_run(uint64_t seed, const char *dir);
/* Draws one sync time of up to two election timeouts for all members, and returns it. */
int64_t disks_slow_down(struct cluster *c);

/* ---- for the parts of a run ---- */

struct client {
    struct run *run;
    unsigned number;
    struct sim_member *member; /* of its last operation */
    size_t op;
    bool waiting;
    struct node_request *request;
    size_t write_bytes;
    ProtobufCMessage *decoded;   /* the pending write, if the node was given it in this form too */
    enum status status;          /* of its last operation */
    mvcc_rev last_rev[SIM_KEYS]; /* the mod revisions that it saw last */
};

/* A lease exists on every member that has applied entry `index`, until at least `until_ns`. */
struct lease_promise {
    int64_t id, until_ns;
    raft_index index;
};

/* A client with a lease (leases.c). */
struct holder {
    struct run *run;
    unsigned number;
    struct sim_member *member; /* of its last request */
    struct op request;
    int64_t id, ttl_s;
    bool has_lease, waiting;
    struct lease_promise current, abandoned;
};

enum publisher_step { PUBLISHER_GRANTS, PUBLISHER_UPLOADS, PUBLISHER_COMMITS };

/* A client that publishes by staged commits (publishers.c). */
struct publisher {
    struct run *run;
    unsigned number;
    bool waiting;
    enum publisher_step step;
    struct sim_member *member; /* of its last request */
    struct op request;         /* if that is a grant or an upload */
    uint64_t plan;
    int64_t ttl_s;
    unsigned chunk;              /* the next one to upload */
    enum commit_purpose purpose; /* of the next commit */
    size_t op;
    mvcc_rev published_rev;
    enum status status; /* of its last commit */
};

/* A client that saves a backup of one member (backups.c). */
struct saver {
    struct run *run;
    struct sim_member *member;
    struct backup *backup; /* NULL between two backups */
    struct buf bytes;
    uint64_t step;      /* identifies its current timer */
    bool is_restored;   /* the cluster is lost after this backup */
    bool has_confirmed; /* it was saved, and a quorum has confirmed it */
    /* when it began */
    unsigned installed;
    mvcc_rev acknowledged, joined; /* the newest revision that a client knew: then, and before the member joined */
    raft_index committed;
};

/* The backup from which the cluster is about to be restored. There is none if it has no bytes. */
struct saved_backup {
    struct buf bytes;
    mvcc_rev rev;
    raft_index index;
};

/* The state of a member after its last run (aim.c). */
struct moment {
    uint64_t life;
    bool leads, sends, installs, commits, rewrites;
    unsigned installed;
    struct raft_conf conf;
};

struct run {
    struct world world;
    struct cluster cluster;
    struct client clients[CLIENTS];
    struct holder holders[HOLDERS];
    struct publisher publishers[PUBLISHERS];
    struct saver savers[WORLD_NODES_MAX];
    struct saved_backup saved;
    struct moment moments[WORLD_NODES_MAX];
    bool is_fleet, has_users, has_compactions;
    bool has_generator;  /* generated requests come all the time, and not only as a fault */
    int64_t think_ns;    /* the longest pause of a client */
    int64_t fault_ns;    /* the longest time between two faults */
    unsigned aim;        /* of a thousand critical moments, so many draw a fault */
    unsigned repairs;    /* of a thousand rounds of the operator, so many look for corruption */
    unsigned replicas;   /* the operator adds the spares below this number as replicas */
    unsigned to_add;     /* voters that the operator adds in place of lost ones */
    int64_t changed_ns;  /* when a membership change was last requested */
    bool was_alone;      /* --force-new-cluster is used at most once between two restores */
    int64_t deadline_ns; /* of the progress check; 0 until the faults have ended */
};

/* run.c: the operator has dropped the revisions after `rev`, and with them what clients saw */
void run_drop_after(struct run *run, mvcc_rev rev);

/* client.c */
void clients_start(struct run *run);
/* Starts an operation on a member that is awake. */
void client_begin(struct client *c, struct sim_member *m, enum op_kind kind);
/* Returns the deadline of a request to that member. */
int64_t client_deadline_ns(const struct sim_member *m);
/* Returns what a status says about an operation, and checks that it had a cause. */
enum op_state client_state_of(const struct sim_member *m, const struct op *op, enum status st);
enum op_user client_draw_user(struct run *run);
/* Records in `op` what client_state_of needs to know of the member that gets it now, and returns the principal of op->user. */
struct principal client_prepare(const struct sim_member *m, unsigned number, struct op *op);

/* leases.c */
void holders_start(struct run *run);
/* Checks that no lease has ended early on this member. */
void holders_check(const struct run *run, const struct sim_member *m);
/* Returns the time before which a TTL that is requested now cannot end. */
int64_t lease_earliest_end_ns(const struct world *w, int64_t ttl_s);
/* Voids what was promised of all leases. */
void holders_forget(struct run *run);
/* Keeps what was promised of the holders' leases that a backup of entry `index` has. */
void holders_on_restore(struct run *run, raft_index index);

/* lease_trials.c: call it when the faults have ended. It stops members, and starts them again. */
void lease_trials_run(struct run *run);

/* publishers.c */
void publishers_start(struct run *run);
/* Sends a commit that discards the publisher's last plan to a member that is awake. */
void publisher_discard(struct publisher *p, struct sim_member *m);

/* operator.c; the member that gets a request must be awake */
void operator_start(struct run *run);
/* Compacts all but the last `kept` revisions. */
void operator_compact(struct sim_member *m, int64_t kept);
void operator_change_members(struct run *run, struct sim_member *m, enum member_change_kind kind, unsigned number);
void operator_hold_version(struct sim_member *m, bool is_on);
/* Makes a random administrative request. */
void operator_meddle(struct run *run, struct sim_member *m);

/* generated.c: proposes a few generated commands on a member that is awake */
void generated_send(struct run *run, struct sim_member *m);

/* backups.c */
/* Begins a backup, if the member serves one. With `is_restored`, the cluster is then lost and restored from it. */
void saver_start(struct run *run, struct sim_member *m, bool is_restored);
void saver_stop(struct saver *s);

/* fault.c */
void faults_start(struct run *run);
/* Injects a random fault. */
void faults_strike(struct run *run, struct sim_member *victim);
/* Soon leaves one member, which starts with --force-new-cluster and probably has to apply the newest entries again. */
void faults_aim_alone(struct run *run);
/* Injects the last fault of a run. */
void faults_strike_last(struct run *run);
/* Returns how many members have corrupt or lost data. With `conf`, only its voters count. */
unsigned faults_count_damaged(struct cluster *c, const struct raft_conf *conf);
/* Repairs the network and the disks, and starts all members. A pause or a stall lasts until its end. */
void faults_end(struct run *run);

/* aim.c: call it after each run of a member */
void aim_on_run(struct run *run, struct sim_member *m);

/* latent.c: corrupts what no request reads on all members, waits for their scrubs, and restarts them */
void latent_strike(struct run *run);

/* progress.c */
/* Waits until all members have reached the goal at the same time. */
void progress_await(struct run *run, bool (*is_reached)(struct run *run, struct sim_member *m), const char *goal);
void progress_check(struct run *run);

#endif
