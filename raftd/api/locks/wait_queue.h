/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Standing in line for a name, as etcd's recipes do it: everybody has a key NAME/LEASE, and whose was made first is first. It ends with his
 * key, and so with his lease. Clients that do the same by themselves stand in the same line.
 */
#ifndef RAFTD_API_LOCKS_WAIT_QUEUE_H
#define RAFTD_API_LOCKS_WAIT_QUEUE_H

#include "mvcc/watch.h"
#include "raftd/api/core/reply.h"

/* Who wants to hear that something changed in a span of keys. */
struct line_watch {
    void (*called_fn)(struct api *a, struct line_watch *w); /* at the end of a round, once however much it was */
    struct watcher *watcher;                                /* NULL: it hears nothing */
    bool is_called;
    TAILQ_ENTRY(line_watch) link;
};
/* From now on. */
enum status line_watch_begin(struct api *a, struct line_watch *w, const struct mvcc_span *span) MUST_CHECK;
void line_watch_end(struct api *a, struct line_watch *w);

/* A call that takes several steps; its call data. */
struct in_line {
    struct api_pending pending;
    struct api *api;
    struct grpc_call *call;
    struct node_request *request; /* the step under way, or NULL */
    void (*then_fn)(struct in_line *l, enum status st, struct slice answer);
    struct buf name, key, value;
    int64_t lease;
    bool is_joined;    /* the key is his place, and goes when he does */
    bool is_own_lease; /* made for this call: it is kept alive while that waits */
    struct loop_timer renewal;
    mvcc_rev create_rev;                 /* of the key */
    struct line_watch before;            /* of the key of who stands before him */
    void (*first_fn)(struct in_line *l); /* he is first. Answers, and ends it */
    const char *expired;                 /* what he hears whose lease was over before */
};

struct in_line *line_new(struct api *a, struct grpc_call *call);
/* The next step: a command, and what then. */
void line_ask(struct in_line *l, enum command_kind kind, const ProtobufCMessage *request,
              void (*then_fn)(struct in_line *l, enum status st, struct slice answer));
/* A transaction that holds while the key has this creating revision: then it does `op`, else nothing. */
void line_ask_if(struct in_line *l, mvcc_rev create_rev, Etcdserverpb__RequestOp *op,
                 void (*then_fn)(struct in_line *l, enum status st, struct slice answer));
/* Stand in line for l->name with l->value and l->lease (0: one of 60 s); first_fn is called when he is first. */
void line_join(struct in_line *l, void (*first_fn)(struct in_line *l), const char *expired);
/* Who is first, once the store is as new as one wants? In the arena; NULL: nobody. */
Mvccpb__KeyValue *line_first(struct api *a, struct slice name);
void line_reply(struct in_line *l, const ProtobufCMessage *answer);
/* As a field of a message: it stays in the buffer. */
ProtobufCBinaryData line_bytes(const struct buf *b);
/* text NULL: the status's. */
void line_fail(struct in_line *l, enum status st, const char *text);

void api_line_init(struct api *a);
void api_line_fini(struct api *a);
void api_line_on_applied(struct api *a);
void api_line_on_restored(struct api *a, struct mvcc *store);

/* The services on top of it: lock.c and election.c. */
api_handler api_lock, api_unlock, api_campaign, api_proclaim, api_resign, api_leader, api_observe;
api_call_event api_observe_on_writable, api_observe_on_cancel;

#endif
