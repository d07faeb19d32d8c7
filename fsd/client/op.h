/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An op is one FUSE request in progress. It calls the store, possibly several times, and replies once. Every op has a deadline and can
 * be interrupted. Ops that change the same key's name or content take turns.
 *
 * Steps that several kinds of request share have their own struct here. State for only one kind is in op->own.
 */
#ifndef FSD_CLIENT_OP_H
#define FSD_CLIENT_OP_H

#include "fsd/client/failures.h"
#include "fsd/client/kernel_queue.h"
#include "fsd/client/store.h"
#include "fsd/client/subscriber.h"
#include "fsd/inode/name_lock.h"
#include "fsd/inode/sharing.h"

#define OPS_MAX 32768u /* in progress, including background ops; further kernel requests fail with EAGAIN */

struct publication;
typedef void (*op_then_fn)(struct op *op, enum status st, struct slice answer);
typedef void (*op_go_fn)(struct op *op);

/* ---- state of the shared steps ---- */

/* The directories that a request checks (dir_guard.h). */
struct op_guard {
    unsigned count;
    struct ino *dirs[2];
    struct dir_keys compared[2];
    size_t request_len; /* without the guard and the fences */
    op_then_fn then;    /* the caller's, for a write */
};

/* A request to the store. */
struct op_call {
    struct grpc_request *rpc; /* in flight, or NULL */
    const char *path;
    bool repeatable;     /* a read, which is resent if the connection breaks */
    bool resent;         /* a write of which an earlier copy may have been applied, or may still be */
    bool uses_extension; /* uses a raftd extension, and has a fallback */
    bool reads_past;     /* reads a revision at which its directory had its name, so it needs no guard; for the next request only */
    bool expects_denial; /* the caller has a fallback for ST_PERMISSION_DENIED, so that is not logged */
    unsigned fences;     /* the number of its caller's locks that a write depends on (fence.h) */
    struct op_guard guard;
    uint32_t ino_checksum, parent_checksum; /* of the keys of op->ino and op->parent when the request was built */
    op_then_fn then;
    int64_t sent_ns;
    int64_t pause_ns; /* before the retry */
    unsigned retries;
    struct loop_timer timer;     /* for the retry, or for the deadline while waiting for a turn */
    struct loop_timer grace;     /* limits the wait for a response after an interrupt */
    struct buf offline_response; /* a response from the offline cache, delivered when the timer fires */
    bool is_offline;             /* the offline cache has served the last request */
};

/* A wait for a turn on a key, for a revision, for an invalidation or for a timer. */
struct op_wait {
    op_go_fn go;          /* called when the wait ends */
    op_go_fn after_watch; /* catch_up.c, fsd/tree/won_name.c */
    int64_t watch_rev;    /* catch_up.c */
    op_go_fn with_file;   /* op_take_file_turn */
    op_go_fn after_move;  /* op_awaits_move: repeats the read */
    op_go_fn outer_go;    /* op_awaits_move: `go` from before the wait */
    struct name_lock *awaited, *locked[2];
    TAILQ_ENTRY(op) turn;
    bool pauses, runs, listens; /* on a timer; in fs->ops->runnable; in fs->ops->listeners */
    bool for_closing;           /* the pause ends early when a closing commit ends (closing.h) */
    bool awaits_invalidation;   /* in fs->ops->untold, until this notice is delivered */
    bool passes_drain;          /* a commit that must end before the rename of its directory (name_lock.h) */
    uint64_t notice;
    unsigned invalidation_steps; /* timer periods spent waiting for that notice */
};

/* Name resolution (fsd/tree/resolve.c). */
struct op_resolving {
    struct buf name;    /* the component */
    uint64_t name_hash; /* of a lookup (tell.h) */
    uint64_t notice;    /* of a getattr: the last one about its inode when it began */
    op_go_fn named;     /* op_take_name */
    void (*found)(struct op *op, struct ino *i);
};

/* Directory listing (fsd/tree/list.c). */
struct op_listing {
    struct listing *list;
    bool is_owned;
    int64_t rev;      /* to list at; 0: that of the view */
    int64_t page_rev; /* of the later page that is on its way, if the listing may start again at another revision; else 0 */
    void (*done)(struct op *op, int error);
};

struct op_sticky {
    unsigned names, results; /* a bit for each name whose owner the last read asked for; the number of those results */
    uid_t uid;               /* of the caller */
    struct buf conditions;
};

struct op {
    struct fs *fs;
    fuse_req_t req;   /* NULL for a background op */
    const char *what; /* the call, for the log */
    TAILQ_ENTRY(op) link;
    uint64_t number; /* op_queues.started, including this request */
    int64_t begun_ns;
    int64_t deadline_ns, idle_timeout_ns; /* as in struct grpc_timeout; see op_expiry_ns */
    int64_t closing_until_ns;             /* of a closing commit: other calls wait for it until then; else 0 (closing.h) */
    uint64_t fence_epoch;                 /* at the start (fence.h) */
    int64_t floor_rev;                    /* newest revision seen at the start; a read with an older response is retried */
    int64_t rev;                          /* of the last response */
    bool predates_restore;                /* what it knows may be of a lost history, so its current or next request fails with ST_STALE */
    bool linearizable;                    /* its reads must be linearizable */
    bool omits_value;                     /* the request omits the value (fsd/cache/cached_value.h) */
    bool needs_value;                     /* the omitted value was not cached */
    bool is_counted;                      /* the lookup count for its reply has been taken */
    bool may_be_open;                     /* open(2) may have sent the request */
    bool has_added_retry;                 /* the ESTALE that it is about to reply is in op_queues.retries */
    bool via_other_view;                  /* it came through a view other than the plain tree */
    uint64_t change;                      /* the number of its write in flight (op_queues.writes), or 0 */
    unsigned attempts;
    unsigned conflicts;       /* races that its writes have lost (conflict.h) */
    bool renames_busy_file;   /* another client has written the source between two attempts */
    struct buf request;       /* the next one */
    struct ino *ino, *parent; /* held; may be NULL */
    struct ino *directory;    /* another directory besides the parent that must not have been replaced; held; may be NULL */
    struct file *file;        /* counted; may be NULL */
    struct fh *fh;
    struct buf key, end, key2;
    void *own;                                 /* state specific to the kind of request; see op_own */
    void (*on_end)(struct op *op);             /* before it is freed, in any case; may be NULL */
    void (*on_fail)(struct op *op, int error); /* before a failure is replied; may be NULL */
    struct failure_reason reason;              /* of its last failed request, for .status/last_error */
    uid_t caller_uid;                          /* valid if has_caller */
    int32_t caller_pid;                        /* of the request, which may be gone; -1: there was none */
    bool has_caller;                           /* a local user made the call, or wrote the data that it commits */
    struct buf holder;                         /* if not empty, it is sent instead of the local user (fskeys/holder.h) */
    struct op_call call;
    struct op_wait wait;
    struct op_resolving resolving;
    struct op_listing listing;
    struct buf witness;                  /* fsd/tree/parent_marker.c */
    struct op_sticky sticky;             /* fsd/tree/sticky.h */
    struct publication *publication;     /* fsd/tree/commit_txn.c */
    void (*abort_commit)(struct op *op); /* called if the op ends while publication is set */
};

#define OP_ERRNO_COUNT 134 /* Linux has none above EHWPOISON */

/* All ops of a mount. */
struct op_queues {
    struct op_list all; /* in order of arrival */
    unsigned count;
    unsigned closings;        /* closing commits in progress (tree/closing.h) */
    uint64_t writes;          /* write requests sent so far */
    struct op_list runnable;  /* ready to continue, from the task `run` */
    struct op_list listeners; /* waiting for the watch to reach a revision */
    struct op_list untold;    /* waiting for a kernel invalidation, in order; woken by `told` */
    struct name_locks names;
    struct kernel_queue kernel_queue;
    struct loop_task run;
    struct loop_wake *told;
    uint64_t started;                /* for requests of the kernel */
    uint64_t failed[OP_ERRNO_COUNT]; /* of those, by errno */
    struct open_retries retries;     /* every ESTALE of an op; the kernel retries a system call only once */
};

/* A local source of responses for reads while the store is unavailable. */
struct read_fallback {
    int64_t patience_ns; /* how long a read waits for the store before the fallback is tried again */
    bool (*has_data)(const struct fs *fs);
    /* Produces the response, or returns false if the request has to go to the store. */
    bool (*respond)(const struct op *op, struct buf *ret_response);
    /* Called when a read has waited for patience_ns. */
    void (*on_slow_read)(struct fs *fs);
    /* Called with each write that the store has responded to. */
    void (*on_write)(struct fs *fs, const char *path, struct slice request, struct slice response);
};

void op_queues_init(struct fs *fs, struct op_queues *q);
void op_queues_fini(struct fs *fs);

struct op *op_new(struct fs *fs, fuse_req_t req, const char *what); /* NULL: too many ops; req got an error */
/* Replaces op->own with size zeroed bytes, which are freed after on_end. */
void *op_own(struct op *op, size_t size);
/* Sends op->request and passes the response to then. */
void op_call(struct op *op, const char *path, bool repeatable, op_then_fn then);
/* Adds the directory guard and the caller's fences to op->request. op_call does that. */
void op_add_conditions(struct op *op);
/* Packs the message into op->request and sends it as a repeatable request. */
void op_call_message(struct op *op, const char *path, const ProtobufCMessage *message, op_then_fn then);
void op_call_range(struct op *op, const struct range_args *range, op_then_fn then);
/* Records the outcome of the op's write: the revision that it created, or 0. */
void op_note_write_result(struct op *op, int64_t rev);
void op_fail(struct op *op, int error); /* reply and free */
void op_fail_status(struct op *op, enum status st);
/* Logs a failed request of the op. `text` is the server's message, or empty. */
void op_log_failure(struct op *op, enum status st, struct slice text);
/* Fails with EACCES because the store user is known to lack the permission. */
void op_fail_denied(struct op *op, bool is_write);
void op_end(struct op *op); /* frees an op that has replied */
/* Returns when op times out, unless a transfer makes further progress. */
int64_t op_expiry_ns(const struct op *op);
void op_abort_all(struct fs *fs);  /* at unmount: ends the ops that the kernel waits for */
void op_force_abort_all(void *fs); /* also ends background ops */
void op_drop_all(struct fs *fs);   /* ends all ops, and logs nothing */
void op_set_ino(struct op *op, struct ino *i);
void op_set_parent(struct op *op, struct ino *i);
void op_set_directory(struct op *op, struct ino *i); /* accepts NULL */
void op_set_file(struct op *op, struct file *f);
/*
 * Calls go(op) once no other op works on the key. The turn ends with the op. At most two keys, always in the same order. After a wait for
 * the rename of a directory above the key, op has the turn of that directory instead, and the key may be outdated.
 */
void op_take_turn(struct op *op, struct slice key, op_go_fn go);
/* Takes the turn on the key of op->file, or else of op->ino, and follows that through a rename. A removed file needs no turn. */
void op_take_file_turn(struct op *op, op_go_fn go);
void op_drop_turns(struct op *op);
/*
 * Returns true if op's response may show a rename by this mount that has yet to move the inode. It then calls again(op) after that rename.
 * A store that has not advanced causes no wait, so reads go on while the rename lacks a quorum.
 */
bool op_awaits_move(struct op *op, const struct ino *i, struct slice response, op_go_fn again);
/* Like op_awaits_move() for op->parent, but it calls again(op) at once if that directory has moved since the request was built. */
bool op_follows_parent(struct op *op, struct slice response, op_go_fn again);
/* Returns the op that has the turn on the key, or NULL. */
static inline struct op *op_with_turn(const struct fs *fs, struct slice key)
{
    const struct name_lock *l = name_lock_find(&fs->ops->names, key);

    return l ? l->owner : NULL;
}
/* Returns true if the watch has not reached rev, and then calls go(op) when it advances. */
bool op_awaits_rev(struct op *op, int64_t rev, op_go_fn go);
/* Calls go(op) when the watch advances, comes or goes, or at the deadline. A signal does not end the wait. */
void op_await_watch(struct op *op, op_go_fn go);
/* Calls go(op) after a backoff. Returns false if that would pass the deadline. */
bool op_pause(struct op *op, op_go_fn go);
/* Calls go(op) at that time. */
void op_pause_until(struct op *op, int64_t at_ns, op_go_fn go);
/* Retries a background op with a new deadline. */
void op_try_again(struct op *op, op_go_fn go);
/*
 * Calls go(op) to reply after a successful change. An op from another view first waits until the kernel has invalidated the plain
 * path, so that no stale data is seen there after the reply. Turns end and on_end runs first, so go must not use op->own.
 */
void op_after_invalidation(struct op *op, op_go_fn go);
void op_done(struct op *op, int error); /* op_after_invalidation for a reply that is only an errno */
void op_drop_listing(struct op *op);
/* Decode a response into the mount's arena. Return NULL, with the reason in *st, for an error or a malformed message. */
Etcdserverpb__RangeResponse *op_range_response(struct op *op, enum status *st, struct slice answer);
Etcdserverpb__TxnResponse *op_txn_response(struct op *op, enum status *st, struct slice answer);
/* If these two return NULL, they have failed and freed the op. The second one sets op->rev. */
Etcdserverpb__RangeResponse *op_range_or_fail(struct op *op, enum status st, struct slice response);
Etcdserverpb__TxnResponse *op_linearizable_txn_or_fail(struct op *op, enum status st, struct slice response);
/* Decodes a response of another type into the mount's arena. Returns NULL if st is an error or the message is malformed. */
void *op_decode(struct op *op, enum status st, struct slice response, const ProtobufCMessageDescriptor *type);
/* Returns whether the read is serializable. */
static inline bool op_reads_locally(const struct op *op, const struct view *view)
{
    return (view->local || view->rev) && !op->linearizable;
}
/* Returns true if the member lacks the requested revision. The caller then retries, and the read is linearizable. */
static inline bool op_retries_future_rev(struct op *op, enum status st)
{
    bool again = st == ST_FUTURE_REV && !op->linearizable;

    op->linearizable = op->linearizable || again;
    return again;
}
/*
 * Sets op->rev. Returns true if the response is older than one already seen, reveals a restore, or is for a key that a local rename has
 * taken from op->ino. The caller then repeats its read.
 */
bool op_is_behind(struct op *op, const struct view *view, const Etcdserverpb__ResponseHeader *h);

/* Returns the lock that op_take_turn() would wait for or has, or NULL. A rename waits for the ops that have a turn, so those go on. */
static inline struct name_lock *op_find_lock(const struct op *op, struct slice key)
{
    const struct name_locks *names = &op->fs->ops->names;

    return op->wait.locked[0] || op->wait.passes_drain ? name_lock_find(names, key) : name_lock_find_for_new_work(names, key);
}

static inline int32_t op_pid(const struct op *op)
{
    return op->req ? (int32_t)fuse_req_ctx(op->req)->pid : 0;
}

/* Returns whether op's system call may have got ESTALE already. The kernel repeats it only once, so it must not get that again. */
static inline bool op_may_be_retry(const struct op *op)
{
    return open_retries_is_recent(&op->fs->ops->retries, op_pid(op), op->begun_ns);
}

/* Records that op's caller gets ESTALE. */
static inline void op_add_retry(const struct op *op)
{
    const struct ino *i = op->parent ? op->parent : op->ino;
    enum retried_call call = op->may_be_open ? RETRIED_WALK : RETRIED_OTHER;
    struct slice key = op->ino && !op->parent ? ino_key(op->ino) : buf_slice(&op->key);

    open_retries_add_call(&op->fs->ops->retries, call, key, op_pid(op), i ? i->id : 0, loop_now_ns(op->fs->loop));
}

/* Wakes the ops that wait for a revision, and fails those that a restore has overtaken. */
extern const struct subscriber op_subscriber;

#endif
