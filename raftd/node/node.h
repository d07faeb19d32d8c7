/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A member of the cluster without its event loop: consensus core, log, store and the requests that wait for them, bound
 * together by the Ready loop. Decides; its owner acts: it calls node_run after every round of events, node_tick as time passes, and
 * gives it the functions to send a message and to hear of applied revisions. One thread; nothing here blocks. The
 * simulator runs it as it is.
 *
 * A write: node_propose -> log of a quorum -> applied here -> done_fn with the answer. A linearizable read: node_read ->
 * ReadIndex -> applied that far -> done_fn, which then reads the store. Both give up at their deadline (etcd: 5 s + 2
 * election timeouts): ST_TIMEOUT then means that the outcome is unknown. The node's own timeout restarts while a slow transfer that
 * requests wait for makes progress; the caller's deadline never moves.
 */
#ifndef RAFTD_NODE_NODE_H
#define RAFTD_NODE_NODE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "auth/auth.h"
#include "common/clock.h"
#include "common/error.h"
#include "common/limits.h"
#include "common/principal.h"
#include "common/scheduler.h"
#include "common/slice.h"
#include "mvcc/mvcc.h"
#include "raft/raft.h"
#include "raftd/state/commands/command.h"
#include "raftd/state/kv/kv.h"
#include "raftd/node/core/memory_plan.h"
#include "raftd/node/core/retention.h"
#include "raftd/node/event.h"
#include "raftd/state/members/cluster_version.h"
#include "raftd/state/members/members.h"
#include "raftd/state/members/membership.h"
#include "mvcc/store_dir.h"
#include "raftd/wal/wal.h"

#define TOKEN_TTL_NS (300 * (int64_t)1000000000) /* etcd's default */
#define HEALING_MEMBERS_MIN 3u /* voters; with fewer, no leader can be elected without the one that lost its log */

struct command_row;
struct state;
struct tokens;
struct node;
struct node_request; /* something a client waits for */
struct snapshot_message;

/* Work on files that nobody waits for. The node's; the owner only passes it on. */
struct node_job {
    void (*run_fn)(struct node_job *job);                  /* on the storage thread */
    void (*done_fn)(struct node *n, struct node_job *job); /* called by node_on_job_done; NULL: nothing */
    void (*free_fn)(struct node *n, struct node_job *job); /* after that, and when the node ends before it */
    TAILQ_ENTRY(node_job) link;
};

/* What may queue in a node: above it requests are refused (ST_TOO_MANY_REQUESTS), and messages wait or are not heard. */
struct node_bounds {
    size_t inflight_bytes_max;    /* unanswered appends a follower */
    size_t uncommitted_bytes_max; /* proposals; as much again while they wait for a leader */
    size_t unstored_bytes_max;    /* entries that wait for the own disk */
    uint64_t apply_lag_max;       /* entries that are committed and not applied */
    unsigned pending_max;         /* requests */
    uint64_t hashed_bytes_max;    /* a larger store is not hashed when it is compacted */
    uint64_t memtable_bytes_max;  /* no further entry is applied until a memtable of this size is being flushed */
    size_t record_bytes_max;      /* of a key and its value; it must be the same on all members */
    size_t command_bytes_max;     /* of the data of an entry that this member proposes */
};

/* As raftd has it (common/limits.h). */
#define NODE_BOUNDS \
    ((struct node_bounds){RAFT_INFLIGHT_BYTES_MAX, RAFT_UNCOMMITTED_BYTES_MAX, RAFT_UNSTORED_BYTES_MAX, RAFT_APPLY_LAG_MAX, PENDING_REQUESTS_MAX, \
                          KEPT_HASH_STORE_BYTES_MAX, NODE_MEMTABLE_BYTES_MAX, RECORD_BYTES_MAX, COMMAND_BYTES_MAX})

/* Proof that the log is committed up to an entry. The owner keeps the newest one for the next start (disk/commit_mark.h). */
struct commit_mark {
    raft_index index; /* 0: there is no mark */
    raft_term term;   /* of that entry */
    /* This member led that term as the only voter: its later entries are committed once stored, until one changes the members. */
    bool is_only_voter;
};

/* One step of applying a command. Most commands take a single step. */
struct node_apply_step {
    raft_index index;
    const struct command *command;
    int64_t took_ns;
    bool is_last;
    enum status status; /* the command's result, in its last step */
};

/*
 * Returns how long a client pauses after a write that took work_ns to apply (doc/design/scheduling.md). The maximum is below the timeouts
 * of clients, so that a revert can follow a large publication.
 */
#define PAUSE_WORK_NS_MIN (10 * NS_PER_MS)
#define PAUSE_FACTOR 20
#define PAUSE_NS_MAX (3 * NS_PER_S)
static inline int64_t node_pause_ns(int64_t work_ns)
{
    return work_ns < PAUSE_WORK_NS_MIN ? 0 : work_ns < PAUSE_NS_MAX / PAUSE_FACTOR ? work_ns * PAUSE_FACTOR : PAUSE_NS_MAX;
}

/* What is known besides the member table, for node_has_caught_up. */
enum node_catch_up {
    CATCH_UP_BY_TABLE,  /* the member has caught up if the table has a publication of it */
    CATCH_UP_REPAIRING, /* it has lost entries that it had applied, so an earlier publication proves nothing */
    CATCH_UP_DONE,      /* as after a successful node_publish */
};

struct node_options {
    uint64_t cluster_id, member_id;
    const struct members *initial;   /* of a new cluster; an old one has its own */
    struct mvcc *store;              /* stays the caller's; replaced when a snapshot is installed: restored_fn */
    struct mvcc_options store_options; /* how to open the one that replaces it; dir is not looked at */
    struct store_dir *dir;           /* where stores are; stays the caller's, kept up to date */
    struct wal *wal;                 /* opened, not started; stays the caller's */
    int64_t tick_ns;                 /* --heartbeat-interval */
    unsigned election_ticks;         /* --election-timeout in ticks */
    size_t message_bytes_max;        /* of entries in one message; RAFT_MESSAGE_BYTES_MAX */
    unsigned inflight_messages_max;  /* unanswered appends a follower; RAFT_INFLIGHT_MESSAGES_MAX */
    struct node_bounds bounds;       /* NODE_BOUNDS */
    uint64_t random_seed;
    int64_t now_ns;                  /* monotonic */
    enum node_catch_up catch_up;
    bool force_new_cluster;          /* continue as the only member, with the whole log */
    bool is_frozen;                  /* change no key without a request (common/backup_mount.h) */
    uint64_t memory_bytes;           /* --memory-bytes, which this member publishes; 0: unknown */
    uint64_t command_memory_bytes;   /* tests only: the memory budget of its commands; 0: by the smallest voter */
    uint64_t index_bytes_max;        /* tests only: the index limit; 0: by the smallest voter */
    uint64_t quota_bytes;            /* --quota-backend-bytes: the store's size limit; 0: only the disk limits it */
    bool compacts_under_pressure;          /* compact history before space runs out */
    struct retention retention;      /* --auto-compaction-retention: its first two fields */
    int64_t corrupt_check_ns;        /* --corrupt-check-time: a leader has all compare what they hold; 0: never */
    int64_t scrub_ns;                /* --scrub-time: between two times that all records are read from the disk; 0: never */
    bool strict_reconfig_check;      /* no change of the members that could cost the quorum: connected_fn */
    unsigned learners_max;           /* --max-learners */
    unsigned level;                  /* LEVEL_NOW (cluster_version.h); tests use more to pretend a later release */
    unsigned level_min;              /* programs below it are locked out of the data directory (level_fn) */
    bool is_tiebreaker;              /* --tiebreaker: lead only while no ordinary voter can */
    bool holds_level;                /* --hold-cluster-version: advertise no version above the cluster's */
    unsigned slice_keys;             /* MOVE_SLICE_KEYS; does not affect the replicated state */
    size_t apply_turn_bytes;         /* APPLY_TURN_BYTES; 0: no limit */
    struct kv_limits limits;         /* KV_LIMITS; --max-txn-ops, --max-request-bytes */
    uint64_t snapshot_count;         /* --snapshot-count: beyond it and catchup, applied entries are forgotten... */
    uint64_t snapshot_catchup;       /* --snapshot-catchup-entries: ...but for so many, for members just behind */
    int64_t token_ttl_ns;            /* --auth-token-ttl; 0: TOKEN_TTL_NS */
    size_t window_bytes_max;         /* RAFT_WINDOW_BYTES_MAX */
    size_t snapshot_chunk_bytes;     /* SNAPSHOT_CHUNK_BYTES */
    uint64_t space_floor_bytes;      /* SPACE_FLOOR_BYTES */
    uint64_t space_low_bytes;        /* with less space than that on the disk, clients' writes are refused; 0: while there is any */
    struct commit_mark commit_mark;  /* the last one that commit_mark_fn stored; an older one or none is safe */
    /* Store the mark, without a sync, then call node_on_commit_mark_written: later, never from within. NULL: marks are not used. */
    void (*commit_mark_fn)(void *arg, const struct commit_mark *mark);
    /* Copy and send, or drop. Messages of one call are in order. */
    void (*send_fn)(void *arg, const struct raft_message *m);
    /* The same of messages about snapshots. */
    void (*send_snapshot_fn)(void *arg, const struct snapshot_message *m);
    /* A request came in: call node_run at the end of this round. */
    void (*work_fn)(void *arg);
    /* The store moved to a newer revision, or was compacted (watches). */
    void (*applied_fn)(void *arg);
    /* An index is about to be loaded: enforce node_client_bytes, and return freed memory to the kernel. May be NULL. */
    void (*make_room_fn)(void *arg);
    /* These entries go into the log, so the owner can prefetch their records (node_prefetch_entries). May be NULL. */
    void (*logged_fn)(void *arg, struct raft_entry *const *entries, size_t count);
    /* Reports each step after the replay at startup, timed by stopwatch_ns_fn, so that the owner can charge the client. May be NULL. */
    void (*apply_step_fn)(void *arg, const struct node_apply_step *step);
    /* Returns whether the leader accepts a staged commit from another member now. If not, that member retries it as lost. May be NULL. */
    bool (*admit_commit_fn)(void *arg, const struct command *c);
    /* Start writing this seal on the storage thread; node_seal_written when it is done. */
    void (*seal_fn)(void *arg, struct mvcc_seal *seal);
    /* Run this job on the storage thread, after all before it (seals too), then node_on_job_done: later, never from within. */
    void (*job_fn)(void *arg, struct node_job *job);
    /*
     * A snapshot replaced the store: whoever holds the old one changes over to `store`, which holds all that it did and more, at the
     * same revisions. The old one is closed after.
     */
    void (*restored_fn)(void *arg, struct mvcc *store);
    /* The members, alarms, users or permissions have changed. Called at the end of a run. May be NULL. */
    void (*members_fn)(void *arg);
    /*
     * So many voters (members_voters) as of entry `index`, which is about to be in force here. True: it may be, whatever a start after a
     * crash knows of it (voters.h). False: not before node_voters_kept; until then nothing is applied, all else goes on, and the same is
     * told again. After a start what was told before comes again. NULL: nobody is told.
     */
    bool (*voters_fn)(void *arg, raft_index index, unsigned count);
    /*
     * Lock programs below that version out of the data directory. Return true once that is durable. After false, the call is repeated;
     * node_voters_kept triggers a retry. NULL: there are no older programs.
     */
    bool (*level_fn)(void *arg, unsigned level);
    /* Since when we are connected to a member without a break, by the clock of now_ns; INT64_MAX: we are not. NULL: to nobody. */
    int64_t (*connected_fn)(void *arg, uint64_t member_id);
    /* Returns the state of the link to a member. May be NULL. */
    struct raft_link (*link_fn)(void *arg, uint64_t member_id);
    /* The leader has changed; 0: there is none. May be NULL. */
    void (*leader_fn)(void *arg, uint64_t leader);
    /*
     * A record of the store was found damaged, and those that are connected suffice as a quorum without us. Does not return, or there are no
     * others to get it back from: then reads of it go on failing, and so do writes that depend on it. NULL is fine.
     */
    void (*damaged_fn)(void *arg);
    /*
     * This voter lacks entries that it has acknowledged to `leader`, and must never vote again. With `is_intact`, the leader lacks entries
     * that this member has committed. Does not return. May be NULL.
     */
    void (*reverted_fn)(void *arg, uint64_t leader, bool is_intact);
    /* Receives events for logs and metrics. May be NULL. */
    void (*event_fn)(void *arg, const struct node_event *event);
    /* The process must end: storage is damaged or refused. Does not return. */
    void (*fail_fn)(void *arg, const char *text);
    /* The wall clock, for the commit times in proposals. */
    int64_t (*wall_ns_fn)(void *arg);
    /* node_tick's clock, for requests that come before the first tick after a pause. NULL: it is as of the last tick. */
    int64_t (*now_ns_fn)(void *arg);
    /* A clock that is not cached, which shows how long the process did not run. NULL: such time counts against leases. */
    int64_t (*raw_ns_fn)(void *arg);
    /* An entry that takes longer to apply is reported as NODE_APPLY_SLOW, timed by a clock that is not cached. 0: nothing is timed. */
    int64_t slow_apply_ns;
    int64_t (*stopwatch_ns_fn)(void);
    void *arg;
};

/*
 * Restores from the store's checkpoint and the log behind it; also finishes the installation of a snapshot that a crash interrupted
 * between the store and the log. ST_CORRUPT if they do not belong together.
 */
enum status node_new(const struct node_options *options, struct node **ret_node, struct error *ret_error) MUST_CHECK;
/* After the storage thread was stopped, if jobs were under way. */
void node_free(struct node *n); /* waiting requests end with ST_STOPPED */

/* ---- events ---- */
void node_step(struct node *n, const struct raft_message *m);
/* Time is now_ns: ticks that are due, deadlines that passed. Returns when it wants to be called again at the latest. */
int64_t node_tick(struct node *n, int64_t now_ns);
/* The log's durable ticket may have grown. */
void node_on_wal(struct node *n);
void node_on_seal_written(struct node *n, struct mvcc_seal *seal, enum status st, const struct error *error);
void node_on_job_done(struct node *n, struct node_job *job);
void node_on_commit_mark_written(struct node *n);
/* Of what voters_fn was told, nothing has to wait any more. Not from within it. */
void node_voters_kept(struct node *n);
/* From a member, or of any content. */
void node_on_snapshot_message(struct node *n, const struct snapshot_message *m);
void node_on_unreachable(struct node *n, uint64_t member_id);
/* Reports that a member's process has ended (raft_gone). */
void node_on_member_exited(struct node *n, uint64_t member_id);
/*
 * Returns the records that applying these entries, or the first of many, may read from disk, or NULL if there are none
 * (mvcc/store/prefetch.h). Responses are not covered. only_spans omits single keys.
 */
struct mvcc_prefetch *node_prefetch_entries(struct node *n, struct raft_entry *const *entries, size_t count, bool only_spans);
/* Returns the records that a command's response and its check in node_propose (apply_foresee) may read from disk, or NULL. */
struct mvcc_prefetch *node_prefetch_proposal(struct node *n, const struct proposal *p, bool only_spans);
/* Pauses applying at entry `from` until the returned hold is resumed. Returns NODE_HOLDS_MAX, without pausing, if no hold is free. */
#define NODE_HOLDS_MAX 64u
unsigned node_pause_applying(struct node *n, raft_index from);
void node_resume_applying(struct node *n, unsigned hold);
/* Everything that piled up: store, send, apply, answer. Call at the end of every round of events. */
void node_run(struct node *n);
/* Returns whether applying needs more runs. The owner then calls node_tick and node_run again after serving other events. */
bool node_has_pending_work(const struct node *n);
/* Returns the run queue of this member, which node_tick runs. Queueing a task calls work_fn: call node_tick by scheduler_next_ns. */
struct scheduler *node_scheduler(struct node *n);

/* ---- requests; `who` is the client, or NULL for this member, and is logged with the command ---- */

/*
 * answer: protobuf bytes of the response (empty unless ST_OK), valid during the call. The callback may propose, read and
 * cancel other requests; its own has ended.
 */
typedef void (*node_done_fn)(void *arg, enum status st, struct slice answer);
/*
 * Takes ownership of a long response from within node_done_fn, without a copy. The response follows NODE_ANSWER_HEAD_BYTES for the
 * caller to fill. Returns false if the caller has to copy it.
 */
#define NODE_ANSWER_HEAD_BYTES 5u
bool node_take_response(struct node *n, struct slice answer, struct buf *ret_answer);
/* Allows long parts of this write's response to be read later (kv_deferred.h). */
void node_allow_deferred(struct node_request *r);
/* Returns those parts for kv_range_init_deferred, or NULL if the response is complete. Call it from within node_done_fn. */
struct kv_deferred *node_deferred_response(struct node *n, struct slice answer);

/*
 * Replicate and apply a request of the given kind; payload is copied. *ret_request may be used to cancel. A refusal is
 * returned at once, without done_fn: ST_TOO_MANY_REQUESTS, ST_REQUEST_TOO_LARGE, ST_NO_SPACE,
 * ST_CORRUPT_CLUSTER, ST_CORRUPT or ST_IO (what it depends on cannot be read here), ST_STOPPED. Without a leader it waits for one.
 */
enum status node_propose(struct node *n, const struct principal *who, enum command_kind kind, struct slice payload, int64_t deadline_ns,
                         node_done_fn done_fn, void *arg, struct node_request **ret_request) MUST_CHECK;
/* Like node_propose, for a request that may be decoded already. */
enum status node_submit_proposal(struct node *n, const struct principal *who, const struct proposal *p, int64_t deadline_ns,
                               node_done_fn done_fn, void *arg, struct node_request **ret_request) MUST_CHECK;

/* Wait until a read here is linearizable. ST_CORRUPT: nothing is applied here, for a record cannot be read. */
enum status node_read(struct node *n, int64_t deadline_ns, node_done_fn done_fn, void *arg,
                      struct node_request **ret_request) MUST_CHECK;

/*
 * Sends a lease request to the leader. The response is a number of seconds (8 bytes, little-endian). LEASE_RENEW returns the TTL, or 0
 * if the lease does not exist. LEASE_TIME_TO_LIVE returns the remaining time, or -1. Fails with ST_TOO_MANY_REQUESTS, ST_STOPPED or
 * ST_UNKNOWN_METHOD; done_fn may also get ST_NO_SPACE.
 */
enum lease_question { LEASE_RENEW = 1, LEASE_TIME_TO_LIVE = 2 };
enum status node_request_lease(struct node *n, enum lease_question question, int64_t id, int64_t deadline_ns, node_done_fn done_fn, void *arg,
                           struct node_request **ret_request) MUST_CHECK;

/*
 * Give leadership to the voter `to`. done_fn is called with ST_OK once it is known here that it leads (this member may be it),
 * and with ST_TIMEOUT_TRANSFER when it does not come to pass: within an election timeout, for that long writes wait. Refusals:
 * ST_NOT_LEADER, ST_BAD_TRANSFEREE (no member, a learner, or one that the alarm CORRUPT names), ST_TOO_MANY_REQUESTS, ST_STOPPED.
 */
enum status node_transfer_leader(struct node *n, uint64_t to, int64_t deadline_ns, node_done_fn done_fn, void *arg,
                                 struct node_request **ret_request) MUST_CHECK;
/*
 * Who would lead soonest after this leader: of the voters that are there and could (one that recovers, whose disk stalls, or that the alarm CORRUPT names, cannot) the
 * one that holds the most of the log; one that is short of space only if all are. 0: nobody, or it does not lead.
 * An ordinary voter is preferred to a tiebreaker.
 */
uint64_t node_heir(const struct node *n);

/*
 * Change who is in the cluster. done_fn is called without an answer once the change is applied here, and node_members() has it then;
 * or with the leader's refusal, or ST_TIMEOUT: it may come to pass yet. One change after the other is made; who asks meanwhile
 * waits. Refused at once: as node_propose; ST_NOT_ENOUGH_STARTED, ST_UNHEALTHY.
 */
enum status node_change_members(struct node *n, const struct principal *who, const struct member_change *change, int64_t deadline_ns,
                                node_done_fn done_fn, void *arg, struct node_request **ret_request) MUST_CHECK;

/*
 * Publishes the name, client URLs and incarnation of `self`, and this member's version. Pending calls share done_fn and arg. Fails like
 * node_propose, or with ST_OTHER_INCARNATION if the cluster knows another data directory for this member.
 */
enum status node_publish(struct node *n, const struct member *self, int64_t deadline_ns, node_done_fn done_fn, void *arg) MUST_CHECK;
/*
 * Sets or releases a hold on the cluster version. If the version rose meanwhile, version_is_held is false in done_fn. Fails like
 * node_propose, or with ST_NO_CLUSTER_VERSION before node_publish has succeeded.
 */
enum status node_hold_version(struct node *n, const struct principal *who, bool is_on, int64_t deadline_ns, node_done_fn done_fn, void *arg,
                            struct node_request **ret_request) MUST_CHECK;

/*
 * Compare what is stored here with what the others have of it, as etcd's --initial-corrupt-check. may_serve: a quorum holds the
 * same. Else a quorum does not, or some differ and nobody knows who is right. Until that is known, however long, done_fn is not called: silence
 * of the others is no answer. Once.
 */
typedef void (*node_compared_fn)(void *arg, bool may_serve);
void node_compare_at_start(struct node *n, node_compared_fn done_fn, void *arg);

/*
 * Returns whether a new request would complete soon. If not, requests are still accepted but queue in order, so the caller should
 * delay those that can wait. With is_vital, the threshold is half of the node's limits.
 */
bool node_has_capacity(const struct node *n, bool is_vital);
/* Returns whether space has run out but is being reclaimed, so that a write can succeed after a short wait. */
bool node_is_freeing_space(const struct node *n);
/* Returns the store's size and its quota. */
void node_get_sizes(const struct node *n, uint64_t *ret_used, uint64_t *ret_quota);
/* Returns how many bytes can be written, without compaction, before writes are rejected. */
uint64_t node_available_bytes(const struct node *n);
/* Returns the free disk space that temporary files must leave, so that they cause no space pressure. */
uint64_t node_disk_floor_bytes(const struct node *n);
/* Returns the memory and the disk space that a command gets if this member proposes it now (kv_budget.h). */
uint64_t node_command_memory(const struct node *n);
uint64_t node_command_disk(const struct node *n);
/* Returns the plan for --memory-bytes. */
const struct memory_plan *node_memory_plan(const struct node *n);
/* Returns about how much memory the index of keys and the leases take (index_limit.h). */
uint64_t node_index_bytes(const struct node *n);
/* Returns that without the history, which gives way when the index is nearly full. */
uint64_t node_live_index_bytes(const struct node *n);
/* Return the memory that the index leaves for clients, and how much of it one response may take. */
size_t node_client_bytes(const struct node *n);
size_t node_response_bytes_max(const struct node *n);
/* Returns whether this member is still reclaiming the space of a compaction up to `rev`. */
bool node_is_reclaiming(const struct node *n, mvcc_rev rev);
/*
 * Returns the hash of a compacted revision, which may be unfinished (mvcc_hash_begin), and the compact revision before it. Returns
 * false if the hash was not kept (compaction/kept_hashes.h).
 */
bool node_kept_hash(const struct node *n, mvcc_rev rev, struct mvcc_hasher *ret_hash, mvcc_rev *ret_compact_rev);

/* The client has gone: done_fn is not called. A proposal may still be applied. */
void node_cancel(struct node *n, struct node_request *request);

/* ---- what is the case ---- */
void node_get_raft_status(const struct node *n, struct raft_status *ret_status);
/* Returns the leader's view of a member. Fails like raft_get_progress. */
enum status node_get_progress(const struct node *n, uint64_t member_id, struct raft_progress *ret_progress) MUST_CHECK;
/* Returns whether there is a leader, and it has been unable to commit for several election timeouts. */
bool node_is_commit_stuck(const struct node *n);
/* Returns whether this member leads, and has yet to apply a write that a follower may have acknowledged to its client. */
bool node_lags_behind_offer(const struct node *n);
/* Returns whether this member has stopped applying committed entries, or its proposals do not reach the leader. */
bool node_is_stuck(const struct node *n);
/* The background work that is pending, and counters since the start. */
struct node_activity {
    bool writes_log, applies, writes_checkpoint, compacts, transfers_snapshot, runs_storage_jobs;
    uint64_t applied_index, first_index, wal_bytes, wal_syncs;
    unsigned proposals_pending;
    uint64_t proposals_failed; /* they timed out, or were dropped or canceled, before they were applied here */
    uint64_t reads_failed, leases_expired;
    bool receives_snapshot;
};
void node_get_activity(const struct node *n, struct node_activity *ret_activity);
/* Count the snapshot transfers in progress to, and from, a member. */
unsigned node_snapshots_to(const struct node *n, uint64_t member_id);
unsigned node_snapshots_from(const struct node *n, uint64_t member_id);
struct mvcc *node_store(struct node *n);
const struct kv_limits *node_limits(const struct node *n);
const struct members *node_members(const struct node *n);
/*
 * Returns whether this member has applied its own publication, and so everything that was committed before it first started or last lost
 * data. Until then it serves only health and status (raftd/api/core/catch_up_gate.h), and its timers change no data (node_tick).
 */
bool node_has_caught_up(const struct node *n);
/* Does this member not vote (yet)? */
bool node_is_learner(const struct node *n); /* true of a replica too */
bool node_is_replica(const struct node *n);
/* Returns the entry that is being applied at this moment, or NULL. It is for a signal handler on the node's thread. */
const struct raft_entry *node_entry_in_progress(const struct node *n);
/* Returns whether this member is a learner as in etcd, which rejects most requests. */
bool node_is_plain_learner(const struct node *n);
/* Like members_alarms. A replica adds its own NOSPACE alarm, which is not in the log. */
unsigned node_alarms(const struct node *n, unsigned type, struct alarm *ret_list);
/* Returns whether an alarm of this type makes this member unhealthy. The alarms of a replica affect no other member. */
bool node_has_alarm(const struct node *n, enum alarm_type type);
/* The alarm CORRUPT is on for this member: what it holds is not what the others do. */
bool node_is_corrupt(const struct node *n);
/* Nothing that is stored here is to be told: CORRUPT is on for this member, or for nobody in particular, so that it may be this one. */
bool node_refuses_reads(const struct node *n);
/* Return the leases, the clock by which they expire (core/lease_clock.h), the minimum TTL, and an unused lease ID. */
const struct leases *node_leases(const struct node *n);
int64_t node_lease_clock(const struct node *n);
int64_t node_lease_ttl_min(const struct node *n);
int64_t node_new_lease_id(struct node *n);
/* Returns the users and their permissions. */
const struct auth *node_auth(const struct node *n);
/* Returns the replicated state, for reading. A long command may be half applied. */
const struct state *node_state(const struct node *n);
/* Returns the monotonic time. */
int64_t node_clock(const struct node *n);
/* Returns the clients' tokens, which expire by node_clock. */
struct tokens *node_tokens(const struct node *n);
/* For response headers. */
void node_get_header(const struct node *n, struct kv_header *ret_header);
int64_t node_election_timeout_ns(const struct node *n);
/* etcd: 5 s + 2 election timeouts */
int64_t node_request_timeout_ns(const struct node *n);
/* Returns when a request that has waited since start_ns times out, unless a slow transfer makes further progress. */
int64_t node_request_expiry_ns(const struct node *n, int64_t start_ns);

#endif
