/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Wait queues for locks and elections, compatible with etcd's client recipes. Each waiter creates the key NAME/LEASE, and the key with
 * the lowest create revision is first. A waiter leaves when its key is deleted, for example with its lease. Clients that run the
 * recipe themselves share the same queue.
 */
#ifndef RAFTD_API_LOCKS_WAIT_QUEUE_H
#define RAFTD_API_LOCKS_WAIT_QUEUE_H

#include "mvcc/watch/watch.h"
#include "raftd/api/core/reply.h"

/* Reports changes in a key range. */
struct key_watch {
    void (*changed_fn)(struct api *a, struct key_watch *w); /* called once at the end of a loop iteration with changes */
    struct watcher *watcher;                                /* NULL: stopped */
    bool has_changed;                                       /* it is in the list of those to notify */
    struct wait_queues *queues;
    TAILQ_ENTRY(key_watch) link;
};
/* Starts watching at the next revision. The span must not be empty. After a snapshot, changed_fn may be called without a change. */
void key_watch_start(struct api *a, struct key_watch *w, const struct mvcc_span *span);
void key_watch_stop(struct api *a, struct key_watch *w);

/* The call data of a lock or election call, which takes several steps. */
struct waiter {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct node_request *request; /* the step in progress, or NULL */
    void (*then_fn)(struct waiter *l, enum status st, struct slice result);
    struct buf name, key, value;
    struct buf principal; /* encoded, of its last proposal; a canceled call no longer has one */
    int64_t lease;
    bool is_joined;    /* the key is deleted if the call fails or is canceled */
    bool is_own_lease; /* the lease was granted for this call, and is renewed while it waits */
    struct loop_timer renewal;
    mvcc_rev create_rev;                /* of the key */
    struct key_watch predecessor;       /* watches the key of the preceding waiter */
    void (*first_fn)(struct waiter *l); /* called when the waiter is first; finishes the call */
    const char *expired_text;           /* error message if its lease expires before that */
};

struct waiter *waiter_new(struct api *a, struct grpc_call *call);
/* Proposes a command as the caller and passes the result to then_fn. Fails the call if it cannot be proposed. */
void waiter_propose(struct waiter *l, enum command_kind kind, const ProtobufCMessage *request,
                    void (*then_fn)(struct waiter *l, enum status st, struct slice result));
/* Proposes a transaction that runs `op` only if the waiter's key has this create revision. */
void waiter_propose_if(struct waiter *l, mvcc_rev create_rev, Etcdserverpb__RequestOp *op,
                       void (*then_fn)(struct waiter *l, enum status st, struct slice result));
/* Joins the queue l->name with l->value and l->lease (0: grants a lease of 60 s). Calls first_fn when the waiter is first. */
void waiter_join(struct waiter *l, void (*first_fn)(struct waiter *l), const char *expired_text);
/* Returns the first key of a queue in the local store, allocated in the api's arena, or NULL. */
Mvccpb__KeyValue *wait_queue_first(struct api *a, struct slice name);
/* Finishes the call with st, or with a response that has only a header. Usable as a then_fn. */
void waiter_finish(struct waiter *l, enum status st, struct slice result);
/* Responds and frees the waiter. Its key stays in the queue. */
void waiter_reply(struct waiter *l, const ProtobufCMessage *result);
/* Returns a protobuf field that points into the buffer. */
ProtobufCBinaryData proto_bytes_of_buf(const struct buf *b);
/* Fails the call, leaves the queue and frees the waiter. If text is NULL, the status's own text is used. */
void waiter_fail(struct waiter *l, enum status st, const char *text);

void wait_queues_init(struct api *a);
void wait_queues_fini(struct api *a);
void wait_queues_on_applied(struct api *a);
void wait_queues_on_restored(struct api *a, struct mvcc *store);

/* The services on top of it: lock.c and election.c. */
api_handler api_lock, api_unlock, api_campaign, api_proclaim, api_resign, api_leader, api_observe;
api_call_event api_observe_on_writable, api_observe_on_cancel;

#endif
