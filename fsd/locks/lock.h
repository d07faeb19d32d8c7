/* SPDX-License-Identifier: Apache-2.0 */
/* Internal to fsd/locks: one lock or lock request, and the locks of a mount. */
#ifndef FSD_LOCKS_LOCK_H
#define FSD_LOCKS_LOCK_H

#include <errno.h>

#include "fsd/client/blocked_calls.h"
#include "fsd/client/fence.h"
#include "fsd/locks/locks.h"
#include "fskeys/wait_queue.h"

/* LOCK_GRANTED: no entry blocks it, but the mount has yet to catch up with earlier commits. LOCK_LOST: its key is gone. */
enum lock_state { LOCK_RELEASED, LOCK_REQUESTING, LOCK_WAITING, LOCK_GRANTED, LOCK_HELD, LOCK_LOST };

#define MOD_REV_UNKNOWN (-1) /* not 0, with which an update would create a key that is gone */

/* An unlock or close call that waits until the release is committed. */
struct unlocker {
    TAILQ_ENTRY(unlocker) link;
    fuse_req_t req;
    bool is_close; /* close(2) of the handle in fi */
    struct fuse_file_info fi;
};

struct lock {
    struct locks *all;
    TAILQ_ENTRY(lock) link, backlog_link;
    uint64_t owner; /* fcntl(2): the kernel's lock owner; flock(2): a number for the handle */
    bool is_fcntl;  /* false: flock(2) */
    bool is_blocking;
    enum lock_state state;
    struct ranges ranges;    /* held or requested */
    struct buf queue_prefix; /* key prefix of the file's wait queue */
    struct buf holder;       /* the process that requested it (fskeys/holder.h) */
    struct fence fence;      /* holds the key and the handle of the latest request; no handle once LOCK_RELEASED */
    int64_t lease;           /* the session that the key is attached to; 0: there is no key */
    int64_t mod_rev;         /* of the key, or MOD_REV_UNKNOWN */
    int64_t alone_rev;       /* a revision at which the queue had no other entry; 0: it had one */
    bool is_busy;            /* an op is working on the key */
    bool is_in_backlog;      /* LOCK_REQUESTING: the request has yet to be sent (backlog.c) */
    bool is_paced;           /* its request is in flight, and counts in locks.paced_requests */
    bool may_be_queued;      /* the outcome of the request that creates the key is unknown, so it is repeated with the same key */
    bool needs_whole_queue;  /* an excerpt of the queue (fskeys/wait_queue.h) has not decided the request */
    bool is_stale;           /* the key covers more than is held */
    bool is_offline;         /* LOCK_HELD without a confirmed key: granted from the offline cache (offline.c) */
    int64_t requested_ns;    /* start of a shared request that the offline cache may grant */
    int64_t register_ns;     /* offline: the earliest time for the next attempt to store its key */
    struct lock *base;       /* during an extension: the owner's existing lock that gets the range; busy meanwhile */
    bool is_extension;       /* granted by extending another lock */
    struct buf blocker_key;  /* LOCK_WAITING: the key of the blocking entry */
    bool has_read_file;      /* since the grant */
    struct blocked_queue callers;
    TAILQ_HEAD(, unlocker) unlockers;
    struct grpc_request *watch, *queue_read;
    struct grpc_request *check; /* in flight while the lock is verified (verify.c), or NULL */
    int64_t checked_mod_rev;    /* mod_rev when that began */
    struct loop_timer timer;
    void (*then)(struct op *op); /* continuation of lock_commit_writes() */
};

/* The key of a request that got no response. A delayed copy of the request may create it after its lock was released. */
struct suspect {
    TAILQ_ENTRY(suspect) link;
    int64_t lease;
    struct buf key;
};

struct locks {
    struct fs *fs;
    TAILQ_HEAD(, lock) list;
    int64_t lease;        /* the session; 0: none */
    uint64_t last_number; /* the last number used for an owner or a key */
    struct loop_timer renew;
    unsigned renewals;              /* in flight */
    TAILQ_HEAD(, suspect) suspects; /* oldest first */
    unsigned suspect_count;
    unsigned sweeps;      /* ops in flight for the suspects */
    bool may_have_strays; /* a restore may have brought back keys of the session, so all of them are suspects */
    bool was_restored;    /* the current verification follows a restore */
    struct loop_timer register_offline;
    unsigned paced_requests;    /* in flight (backlog.c) */
    TAILQ_HEAD(, lock) backlog; /* oldest first */
    struct loop_timer send_backlog;
    bool has_explained_denial; /* a denied shared lock has been logged */
};

/* Creates an op for the lock. It has no FUSE request, because the callers are parked in l->callers. */
struct op *lock_op_new(struct lock *l, const char *what, void (*on_end)(struct op *op));
static inline struct lock *lock_of(const struct op *op)
{
    return *(struct lock *const *)op->own;
}

/*
 * Returns the result of a lock call on a file that is not in the live tree. A past revision never changes, so a shared lock on it has no
 * writer to exclude and needs no state.
 */
static inline int lock_outside_tree(const struct view *view, enum range_kind kind)
{
    return kind == RANGE_FREE || (kind == RANGE_SHARED && view->rev) ? 0 : ENOTSUP;
}

/* ---- lock.c: acquiring ---- */
/* Creates a request and adds it to the mount's list. */
struct lock *lock_new(struct locks *all, struct fh *fh, uint64_t owner, bool is_fcntl, bool is_blocking, const struct range *wanted);
/* Sets the process that holds the lock, for fencing and for raftctl locks. */
void lock_set_holder(struct lock *l, fuse_req_t req, int32_t process);
/* Sends op->request, a transaction that writes a lock key, with the lock's holder as its author. */
void lock_write_key(struct op *op, op_then_fn then);
void lock_request(struct lock *l);
/* Sends a request that lock_request() has left in the backlog. */
void lock_send_request(struct lock *l);
/* Returns the owner's next held or lost fcntl(2) lock on the handle's file, or NULL. from is NULL for the first one. */
struct lock *lock_next_of(const struct locks *all, const struct lock *from, const struct fh *fh, uint64_t owner);
/* Schedules the lock's next step on its only timer, replacing any earlier one. */
void lock_schedule(struct lock *l, void (*step)(void *lock), int64_t after_ns);
void lock_read_queue(void *lock);
/* Sends a linearizable read of the lock's queue. done gets the lock as its argument. */
struct grpc_request *lock_request_queue(struct lock *l, grpc_done_fn done);
/* Continues the granted locks that have waited for the mount to catch up. */
void lock_wake_granted(struct fs *fs);
void lock_cancel_wait(struct lock *l);
void lock_reply(struct lock *l, int error);

/* ---- backlog.c ---- */
/* Returns true if the request has joined the backlog, so that it must not be sent now. Otherwise the caller must send it. */
bool backlog_take_request(struct lock *l);
/* Does nothing if the lock is not in the backlog. */
void backlog_remove(struct lock *l);
/* Schedules backlog_send(), which sends the oldest requests while there is room. */
void backlog_on_request_end(struct lock *l);
void backlog_send(void *locks);

/* ---- unlock.c: releasing ---- */
/* Releases a lock or cancels a request. Callers that still wait get the errno. l may be NULL. */
void lock_release(struct lock *l, int error);
/* Commits the buffered writes that were made under the lock, so that the next holder sees them, and calls then(op). */
void lock_commit_writes(struct op *op, void (*then)(struct op *op));
void lock_release_range(struct lock *l, const struct range *r);
/* Does the work that was deferred while the lock was busy. */
void lock_resume(struct lock *l);
/* An on_end for ops that made the lock busy: clears is_busy and calls lock_resume(). */
void lock_end_busy(struct op *op);
void lock_free(struct lock *l);

/* ---- offline.c ---- */
/*
 * Returns true if the offline cache will decide the request, so that it must not be sent. A shared request that is sent is still granted
 * offline if the store turns out to be unreachable.
 */
bool offline_take_request(struct lock *l);
/* Returns a lock of another owner on this mount that conflicts with the range, or NULL. */
const struct lock *offline_find_conflict(const struct locks *all, struct slice queue_prefix, uint64_t owner, const struct range *wanted,
                                         bool only_offline);
/* The callback of the timer register_offline. */
void offline_register_all(void *locks);

/* ---- sweep.c ---- */
/* Adds the lock's key to the suspects. */
void sweep_add(struct lock *l);
/* Deletes the suspects that exist in the store without a lock, and forgets those of earlier sessions. */
void sweep_run(struct locks *all);
void sweep_clear(struct locks *all);

/* ---- verify.c ---- */
void verify_cancel(struct lock *l);

/* ---- session.c ---- */
/* Creates a session if the mount has none. Calls then(op), or failed(op, errno). */
void session_ensure(struct op *op, void (*then)(struct op *op), void (*failed)(struct op *op, int error));
void session_lose(struct locks *all);
/* Makes a held lock a lost one. Its key must be gone before the holder's next write reaches the store. */
void lock_lose(struct lock *l, const char *cause);

#endif
