/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What clients wait for here: writes, linearizable reads, changes of the members and of the leader. Each stands in one list, which says
 * what it waits for; it moves on by request_move and ends with request_finish, whose callback may ask for more, or cancel others.
 * A request lives until its deadline at the latest, and there are no more of them than node_bounds.pending_max.
 */
#ifndef RAFTD_NODE_CORE_REQUESTS_H
#define RAFTD_NODE_CORE_REQUESTS_H

#include <sys/queue.h>
#include <uthash.h>

#include "raftd/node/node.h"

struct node_request {
    uint64_t id; /* by which its entry is known; 0: it has none */
    int64_t deadline_ns;
    node_done_fn done_fn;
    void *arg;
    struct raft_entry *entry;               /* a write */
    const struct ProtobufCMessage *decoded; /* its payload, of whoever proposed it; or NULL */
    unsigned operations;                    /* as its proposal says */
    struct raft_entry *change;              /* a change of the members */
    raft_term term;                         /* in which Raft took it, last... */
    int64_t taken_ns;                       /* ...and when */
    raft_index index;                       /* a read whose point is known: wait until this is applied */
    raft_id heir;                           /* a change of leader: to whom */
    int64_t lease;                          /* a question about it */
    enum lease_question question;
    bool allows_deferred;         /* node_allow_deferred */
    struct request_list *list; /* which one it stands in */
    TAILQ_ENTRY(node_request) link;
    UT_hash_handle hh; /* those with an id */
};
TAILQ_HEAD(request_list, node_request);

/* Of a leader that should not be it, to one voter after the other. */
struct lead_offer {
    unsigned place;          /* among the voters, of whom it was made to last */
    raft_id heir;            /* to whom it is made; 0: to nobody */
    unsigned heirless_ticks; /* before it is made again */
};

struct requests {
    uint64_t next_id;
    struct node_request *by_id; /* until applied here */
    unsigned waiting;           /* of all kinds */
    size_t queued_bytes;        /* of writes */
    size_t queued_operations;   /* of transactions */
    int64_t earliest_deadline_ns;
    bool stopping;
    bool leader_was_lost;       /* since the last answered request: colours a timeout's text */
    struct request_list ending; /* whose callbacks are about to be called */

    /* writes */
    struct request_list untimed;   /* wait until it is known when now is (raftd/node/core/clocks.c) */
    struct request_list early;     /* their command is one of the next level, which is about to be in force */
    struct request_list proposing; /* to hand to Raft at the next run */
    struct request_list offered;   /* with Raft, in the order in which it took them (lost_writes.c) */
    struct request_list undecided; /* they may have been done, and nobody will tell: until their deadline */
    bool is_fencing;               /* one more write than clients wait for is under way */
    unsigned fences_missed;        /* in a row: they came too late, or never */
    struct raft_entry **batch;     /* room for the entries of one raft_propose */
    size_t batch_cap;

    /* reads */
    struct request_list reading; /* of no attempt */
    struct request_list asked;   /* of the attempt under way */
    struct request_list reached; /* wait until an index is applied, ascending */
    uint64_t read_context;       /* of the attempt under way; 0: none */
    uint64_t next_context;
    int64_t read_retry_at_ns; /* a lost attempt is repeated then */

    /* leases (raftd/node/lease/lease_renewals.c) */
    struct request_list asking_leases; /* nobody yet */
    struct request_list asked_leases;  /* the leader */

    /* changes */
    struct request_list changing;     /* of the members, that Raft has not taken (raftd/node/core/member_change.c) */
    struct request_list handing_over; /* of the leader, TRANSFER_REQUESTS_MAX at most (leader_change.c) */
    struct lead_offer offer;
    int64_t change_retry_ns; /* no membership change is proposed before this time */
};

/* Those in which requests wait until their deadline; changes of leader have one of their own. */
#define REQUEST_LISTS 11
void requests_get_lists(struct requests *q, struct request_list *ret_lists[REQUEST_LISTS]);

/* ---- the node's rounds ---- */

void requests_init(struct node *n);
void requests_fini(struct node *n);
void requests_on_applied(struct node *n, raft_index applied);
void requests_expire(struct node *n);
/* The next deadline. */
int64_t requests_deadline_ns(const struct node *n);

/* ---- one request ---- */

/* ST_STOPPED, ST_TOO_MANY_REQUESTS */
enum status requests_admit(const struct node *n) MUST_CHECK;
struct node_request *request_new(struct node *n, int64_t deadline_ns, node_done_fn done_fn, void *arg, struct request_list *list);
/* A write, as node_propose, but nothing stands against it. */
struct node_request *request_new_write(struct node *n, const struct principal *who, enum command_kind kind, struct slice payload,
                                       int64_t deadline_ns, node_done_fn done_fn, void *arg);
/* As it goes into the log: nothing while there may be programs that do not know it. */
struct slice request_encode_principal(const struct node *n, const struct principal *who, uint8_t ret_bytes[PRINCIPAL_BYTES_MAX]);
/* It is known by another id from here on, which no request of this member had before: for its next entry. */
uint64_t request_renumber(struct node *n, struct node_request *r);
/* NULL: nobody waits for that here. */
struct node_request *requests_find(struct node *n, uint64_t id);
struct node_request *requests_of_command(struct node *n, const struct command *c);
/* To the end of another list; NULL: to none. */
void request_move(struct request_list *to, struct node_request *r);
void request_finish(struct node *n, struct node_request *r, enum status st, struct slice answer);
/* Those that were put aside, in the list `ending`. */
void requests_finish_ending(struct node *n, enum status st);
/* Completes all requests of a list with that status. */
void requests_finish_all(struct node *n, struct request_list *list, enum status st);
/* An id for something else than a request. */
uint64_t requests_next_id(struct node *n);

/* ---- lost_writes.c: what Raft took, until it is applied or certainly lost, and offered anew ---- */

/* Before Raft is handed anything. */
void lost_writes_configure(struct node *n);
void lost_writes_on_proposed(struct node *n, struct node_request *r);
/* An entry of that term was; own: or NULL, who waits for it here. */
void lost_writes_on_applied(struct node *n, raft_term term, const struct node_request *own);
/* A snapshot took the place of entries up to that term. */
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

/* ---- leader_change.c: at the end of every run, and with every tick ---- */

/* With every tick while this member should not lead: if it does, the lead is offered to one voter after the other that could take it. */
void transfer_offer_lead(struct node *n, bool needs_space);
void transfers_run(struct node *n);
void transfers_expire(struct node *n);

#endif
