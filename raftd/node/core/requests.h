/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pending requests: writes, linearizable reads, lease requests, membership changes and leadership transfers. Each is in the list for
 * what it waits for. request_move changes the list. request_finish ends a request; its callback may create or cancel others. A request
 * ends at its deadline at the latest. There are at most node_bounds.pending_max.
 */
#ifndef RAFTD_NODE_CORE_REQUESTS_H
#define RAFTD_NODE_CORE_REQUESTS_H

#include <sys/queue.h>
#include <uthash.h>

#include "raftd/node/node.h"

struct node_request {
    uint64_t id; /* identifies its entry; 0 if it has none */
    int64_t start_ns, caller_deadline_ns;
    int64_t deadline_ns; /* the caller's, or the node's own timeout if that is earlier */
    node_done_fn done_fn;
    void *arg;
    struct raft_entry *entry;               /* a write */
    const struct ProtobufCMessage *decoded; /* the decoded payload, owned by the caller; or NULL */
    unsigned operations;                    /* proposal.operations */
    struct raft_entry *change;              /* a membership change */
    raft_term term;                         /* in which Raft last accepted it */
    int64_t taken_ns;                       /* when Raft last accepted it */
    raft_index index;                       /* a read: the commit index at its request, and then its read index */
    uint64_t read_context;                  /* a read: of the first ReadIndex request that was sent for it */
    raft_id heir;                           /* a leadership transfer: the transferee */
    int64_t lease;                          /* a lease request: the lease ID */
    enum lease_question question;
    bool is_proposal;          /* it was created by request_new_write */
    bool is_read;              /* it was created by node_read */
    bool skips_expiries;       /* a read that need not wait for the lease expiries in flight */
    bool allows_deferred;      /* node_allow_deferred */
    struct request_list *list; /* that contains it */
    TAILQ_ENTRY(node_request) link;
    UT_hash_handle hh; /* for requests.by_id */
};
TAILQ_HEAD(request_list, node_request);

/* A leader that should step down offers the leadership to each voter in turn. */
struct lead_offer {
    unsigned place;          /* the index of the last voter that was tried */
    raft_id heir;            /* the current transferee, or 0 */
    unsigned heirless_ticks; /* until the next attempt */
    unsigned yield_ticks;    /* until a tiebreaker's next attempt; it outlasts elections */
};

struct requests {
    uint64_t next_id;
    struct node_request *by_id; /* until applied here */
    unsigned waiting;           /* of all kinds */
    size_t queued_bytes;        /* of writes */
    size_t queued_operations;   /* of transactions */
    int64_t earliest_deadline_ns;
    int64_t link_progress_ns; /* when raft_awaits_link was last true */
    uint64_t reads_failed;
    bool stopping;
    bool leader_was_lost;       /* since the last completed request; selects the error text of a timeout */
    struct request_list ending; /* whose callbacks are about to be called */

    /* writes */
    unsigned proposals_pending;
    uint64_t proposals_failed;
    struct request_list untimed;   /* wait for the wall time (clocks.h) */
    struct request_list early;     /* writes and member changes that wait for LEVEL_MIN */
    struct request_list proposing; /* are passed to Raft in the next run */
    struct request_list offered;   /* accepted by Raft, in that order (lost_writes.c) */
    struct request_list undecided; /* the outcome is unknown; they wait for their deadline */
    bool is_fencing;               /* a fence is in flight */
    unsigned fences_missed;        /* consecutive fences that timed out */
    struct raft_entry **batch;     /* the buffer for one raft_propose */
    size_t batch_cap;

    /* reads */
    struct request_list reading; /* wait for the next ReadIndex request */
    struct request_list asked;   /* wait for the ReadIndex request in flight */
    struct request_list reached; /* wait until their index is applied; ascending */
    uint64_t read_context;       /* of the ReadIndex request in flight, or 0 */
    uint64_t next_context;
    int64_t read_retry_at_ns; /* when that request counts as lost */

    /* leases (raftd/node/lease/lease_renewals.c) */
    struct request_list asking_leases; /* not sent yet */
    struct request_list asked_leases;  /* sent to the leader */

    /* changes */
    struct request_list changing;     /* membership changes not yet accepted by Raft (member_change.c) */
    struct request_list handing_over; /* at most TRANSFER_REQUESTS_MAX transfers (leader_change.c) */
    struct lead_offer offer;
    int64_t change_retry_ns; /* no membership change is proposed before this time */
};

/* ---- all requests ---- */

void requests_init(struct node *n);
void requests_fini(struct node *n);
void requests_on_applied(struct node *n, raft_index applied);
void requests_on_heartbeat(struct node *n);
void requests_expire(struct node *n);
/* Returns the earliest deadline. */
int64_t requests_deadline_ns(const struct node *n);

/* ---- one request ---- */

/* Returns ST_STOPPED or ST_TOO_MANY_REQUESTS if no request can be added. */
enum status requests_admit(const struct node *n) MUST_CHECK;
struct node_request *request_new(struct node *n, int64_t deadline_ns, node_done_fn done_fn, void *arg, struct request_list *list);
/* Queues a write like node_propose, but without admission checks. Returns NULL if it exceeds node_bounds.command_bytes_max. */
struct node_request *request_new_write(struct node *n, const struct principal *who, enum command_kind kind, struct slice payload,
                                       int64_t deadline_ns, node_done_fn done_fn, void *arg);
/* Gives the request a new ID for its next entry. This member never reuses an ID. */
uint64_t request_renumber(struct node *n, struct node_request *r);
/* Return the pending request with that ID or command, or NULL. */
struct node_request *requests_find(struct node *n, uint64_t id);
struct node_request *requests_of_command(struct node *n, const struct command *c);
/* Moves the request to the end of a list, or out of all lists if `to` is NULL. */
void request_move(struct request_list *to, struct node_request *r);
void request_finish(struct node *n, struct node_request *r, enum status st, struct slice answer);
/* Completes the requests in the list `ending`. */
void requests_finish_ending(struct node *n, enum status st);
/* Completes all requests of a list with that status. */
void requests_finish_all(struct node *n, struct request_list *list, enum status st);
/* Returns a unique ID for another use. */
uint64_t requests_next_id(struct node *n);

/* ---- lost_writes.c ---- */

void lost_writes_on_proposed(struct node *n, struct node_request *r);
/* Retries the proposals that an applied entry proves lost. `own` is the request that waits for the entry, or NULL. */
void lost_writes_on_applied(struct node *n, raft_term term, const struct node_request *own);
/* Stops tracking the proposals that a snapshot up to that term may contain. */
void lost_writes_on_restored(struct node *n, raft_term term);
void lost_writes_on_tick(struct node *n);

/* ---- member_change.c ---- */

/* Passes queued membership changes to Raft. */
void changes_send(struct node *n);
/* Queues a change again under a new id. Its previous entry will never be applied. */
void changes_ask_again(struct node *n, struct node_request *r);
/* Handles the leader's rejection of a change that this member forwarded. */
void changes_on_refused(struct node *n, const struct raft_message *m);
/* Sends a follower the rejection of a change that it forwarded. */
void changes_refuse(struct node *n, const struct raft_message *m, enum status st);
/* Validates a change before the leader appends it. `arg` is the node. */
enum status changes_judge(void *arg, const struct raft_entry *entry);

/* ---- leader_change.c ---- */

/* Offers the leadership to each suitable voter in turn. Call it on every tick while this member should not lead. */
void transfer_offer_lead(struct node *n, bool needs_space);
/* Hands a tiebreaker's leadership to an ordinary voter that has caught up. Call it on every tick of a tiebreaker. */
void transfer_yield_lead(struct node *n);
void transfers_run(struct node *n);
void transfers_expire(struct node *n);

#endif
