/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An operation: one request of the kernel on its way. It decodes, calls the store, perhaps several times, and replies once. Every op has a
 * deadline and can be interrupted. Two that work on one key's name or content wait for each other.
 *
 * A step that several kinds of calls take has a struct of its own here; what only one kind needs is op->own.
 */
#ifndef FSD_CLIENT_OP_H
#define FSD_CLIENT_OP_H

#include "fsd/client/store.h"
#include "fsd/client/subscriber.h"

#define OPS_MAX 4096u /* kernel requests in progress; further ones fail with EAGAIN */

struct publication;
typedef void (*op_then_fn)(struct op *op, enum status st, struct slice answer);
typedef void (*op_go_fn)(struct op *op);

/* ---- what each step owns ---- */

/* A question to the store. */
struct op_call {
    struct grpc_request *rpc; /* under way; or NULL */
    const char *path;
    bool repeatable; /* a read: asked again when the connection breaks */
    bool resent;     /* a write: a copy of it may have been done, or be done yet */
    bool is_our_own; /* only raftd knows it, and there is another way */
    bool fenced;     /* a write that holds only while its caller's lock is held (fence.h) */
    op_then_fn then;
    int64_t pause_ns;        /* before it is repeated */
    struct loop_timer timer; /* for that; the deadline of an op that waits its turn */
    struct loop_timer grace; /* interrupted: how long an answer may still come */
    struct buf kept;         /* an answer out of what was kept (fsd/offline/offline_cache.h), until the timer */
};

/* For a turn, for news, for a while. */
struct op_wait {
    op_go_fn go;       /* when it is over */
    struct file *file; /* for its turn at this one */
    struct file *locked[2];
    TAILQ_ENTRY(op) turn;
    bool pauses, runs, listens; /* a while; in fs->ops->runnable; in fs->ops->listeners */
    bool for_closing;           /* the pause ends early when a closing commit ends (closing.h) */
    bool is_untold;             /* in fs->ops->untold, until this notice is delivered */
    uint64_t notice;
    unsigned told_steps; /* of the wait for that notice, so far */
};

/* From a name to what stands there (fsd/tree/resolve.c). */
struct op_resolving {
    struct buf name;    /* the component */
    uint64_t name_hash; /* of a look-up; tell.h */
    op_go_fn named;     /* op_take_name */
    void (*found)(struct op *op, struct ino *i);
};

/* Of a directory (fsd/tree/list.c). */
struct op_listing {
    struct listing *list;
    bool is_owned;
    void (*done)(struct op *op, int error);
};

/* ---- what all of them work on ---- */

struct op {
    struct fs *fs;
    fuse_req_t req;   /* NULL: nobody waits for it */
    const char *what; /* the call, for the log */
    TAILQ_ENTRY(op) link;
    int64_t deadline_ns;
    int64_t closing_until_ns; /* of a closing commit: other calls wait for it until then; else 0 (closing.h) */
    int64_t floor_rev;        /* what was seen when it began: a plain answer from before that is asked for again */
    int64_t rev;              /* of the last answer */
    bool linearizable;        /* it has to ask the cluster */
    bool spares_value;        /* it has asked for a file without its value (fsd/cache/cached_value.h) */
    bool needs_value;         /* ... and that was not here */
    bool is_counted;          /* the look-up that its reply will be */
    bool is_aside;            /* it came by another path than the plain one, for which the kernel keeps names */
    uint64_t change;          /* the number of its write in flight (op_queues.writes), or 0 */
    unsigned attempts;
    struct buf request;       /* the next one */
    struct ino *ino, *parent; /* held; may be NULL */
    struct file *file;        /* counted; may be NULL */
    struct fh *fh;
    struct buf key, end, key2;
    void *own;                                 /* what only calls of this kind need: op_own */
    void (*on_end)(struct op *op);             /* before it is freed, in any case; may be NULL */
    void (*on_fail)(struct op *op, int error); /* before a failure is replied; may be NULL */
    struct op_call call;
    struct op_wait wait;
    struct op_resolving resolving;
    struct op_listing listing;
    struct buf witness;                  /* fsd/tree/parent_marker.c */
    struct publication *publication;     /* fsd/tree/commit_txn.c */
    void (*abort_commit)(struct op *op); /* called if the op ends while publication is set */
};

/* All ops of a mount. */
struct op_queues {
    struct op_list all; /* in order of arrival */
    unsigned count;
    unsigned closings;        /* closing commits in progress (tree/closing.h) */
    uint64_t writes;          /* write requests sent so far */
    struct op_list runnable;  /* ready to continue, from the task `run` */
    struct op_list listeners; /* waiting for the watch to reach a revision */
    struct op_list untold;    /* waiting for a kernel invalidation, in order; woken by `told` */
    struct loop_task run;
    struct loop_wake *told;
    struct {
        int error;
        int64_t at_ns;
        unsigned untold;
    } last_failure; /* limits the rate of log lines */
};

/* A local source of responses for reads while the store is unavailable. */
struct read_fallback {
    int64_t patience_ns; /* how long a read waits for the store before the fallback is tried again */
    bool (*has_data)(const struct fs *fs);
    /* Produces the response, or returns false if the request has to go to the store. */
    bool (*respond)(struct fs *fs, const char *path, struct slice request, struct buf *ret_response);
    /* Called when a read has waited for patience_ns. */
    void (*on_slow_read)(struct fs *fs);
    /* Called with each write that the store has responded to. */
    void (*on_write)(struct fs *fs, const char *path, struct slice request, struct slice response);
};

void op_queues_init(struct fs *fs, struct op_queues *q);
void op_queues_fini(struct fs *fs);

struct op *op_new(struct fs *fs, fuse_req_t req, const char *what); /* NULL: too many, req was answered */
/* op->own: size bytes of zeros, in place of what was there; they go with the op, after on_end. */
void *op_own(struct op *op, size_t size);
/* Send op->request; the answer goes to then. */
void op_call(struct op *op, const char *path, bool repeatable, op_then_fn then);
/* Packs the message into op->request and sends it as a repeatable request. */
void op_call_message(struct op *op, const char *path, const ProtobufCMessage *message, op_then_fn then);
void op_call_range(struct op *op, const struct range_args *range, op_then_fn then);
/* Records the outcome of the op's write: the revision that it created, or 0. */
void op_note_write_result(struct op *op, int64_t rev);
void op_fail(struct op *op, int error); /* reply and free */
void op_fail_status(struct op *op, enum status st);
void op_end(struct op *op);       /* replied: free */
void op_abort_all(struct fs *fs); /* those the kernel waited for: the mount ends */
void op_force_abort_all(void *fs);    /* all of them: it must end now */
void op_set_ino(struct op *op, struct ino *i);
void op_set_parent(struct op *op, struct ino *i);
void op_set_file(struct op *op, struct file *f);
/* go(op) when no other op works on this file, now or later; the turn ends with the op. At most two files, in the same order. */
void op_take_turn(struct op *op, struct file *f, op_go_fn go);
void op_drop_turns(struct op *op);
/* Of a turn that was taken without op_take_turn. */
void op_end_turn(struct op *op, struct file *f);
/* Has the watch yet to tell of this revision? Then go(op) when there is news of it. */
bool op_awaits_rev(struct op *op, int64_t rev, op_go_fn go);
/* go(op) after a while. False: that is after its deadline. */
bool op_pause(struct op *op, op_go_fn go);
/* Calls go(op) at that time. */
void op_pause_until(struct op *op, int64_t at_ns, op_go_fn go);
/* Of one that nobody waits for: it has its whole time anew. */
void op_try_again(struct op *op, op_go_fn go);
/*
 * What the call has changed is there: go(op) replies. One that came aside waits until the kernel has forgotten what it had of the plain path: who
 * looks there after the reply sees nothing of before. The turns end here, and on_end has run, so op->own is not to be relied on.
 */
void op_after_invalidation(struct op *op, op_go_fn go);
void op_done(struct op *op, int error); /* the same for calls that reply nothing but that */
void op_drop_listing(struct op *op);
/* Decode an answer into the mount's arena; NULL: it was an error, or is damaged (*st says so). */
Etcdserverpb__RangeResponse *op_range_response(struct op *op, enum status *st, struct slice answer);
Etcdserverpb__TxnResponse *op_txn_response(struct op *op, enum status *st, struct slice answer);
/* These two also fail the op if they return NULL. The second one sets op->rev. */
Etcdserverpb__RangeResponse *op_range_or_fail(struct op *op, enum status st, struct slice response);
Etcdserverpb__TxnResponse *op_linearizable_txn_or_fail(struct op *op, enum status st, struct slice response);
/* Decodes a response of another type into the mount's arena. Returns NULL if st is an error or the message is malformed. */
void *op_decode(struct op *op, enum status st, struct slice response, const ProtobufCMessageDescriptor *type);
/* Is the nearest member asked, and not the cluster? */
static inline bool op_reads_locally(const struct op *op, const struct view *view)
{
    return (view->local || view->rev) && !op->linearizable;
}
/* The nearest member has yet to get the revision that it was asked for. True: ask again, the cluster has it. */
static inline bool op_retries_future_rev(struct op *op, enum status st)
{
    bool again = st == ST_FUTURE_REV && !op->linearizable;

    op->linearizable = op->linearizable || again;
    return again;
}
/* Note the answer's revision in op->rev. True: it is from before what was read here already; ask again, linearizably. */
bool op_is_behind(struct op *op, const struct view *view, const Etcdserverpb__ResponseHeader *h);

static inline int32_t op_pid(const struct op *op)
{
    return op->req ? (int32_t)fuse_req_ctx(op->req)->pid : 0;
}

/* Wakes the ops that wait for a revision. */
extern const struct subscriber op_subscriber;

#endif
