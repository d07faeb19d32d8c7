/* SPDX-License-Identifier: Apache-2.0 */
/* One lock, or one who waits for it: what the files of this folder share. */
#ifndef FSD_LOCKS_LOCK_H
#define FSD_LOCKS_LOCK_H

#include <errno.h>

#include "fsd/client/blocked_calls.h"
#include "fsd/client/fence.h"
#include "fsd/locks/locks.h"
#include "fsd/locks/wait_queue.h"

/* GRANTED: what was done before has yet to be seen; LOST: the key went with the session. */
enum lock_state { LOCK_LEFT, LOCK_ASKING, LOCK_WAITING, LOCK_GRANTED, LOCK_HELD, LOCK_LOST };

/* Waits until others can have what he had. */
struct unlocker {
    TAILQ_ENTRY(unlocker) link;
    fuse_req_t req;
    bool closes; /* this is a close(2), with this handle */
    struct fuse_file_info fi;
};

struct lock {
    struct locks *all;
    TAILQ_ENTRY(lock) link;
    uint64_t owner;     /* fcntl(2): the kernel's number of a process; flock(2): the handle's */
    bool is_of_process; /* fcntl(2) */
    bool is_patient;
    enum lock_state state;
    struct ranges ranges; /* that it has, or waits for */
    struct buf line;      /* the prefix of all keys of its file's line */
    struct fence fence;   /* has its own key, and the handle through which it was asked for last; no handle: LEFT */
    int64_t lease;        /* the session that the key belongs to; 0: there is no key */
    int64_t mod_rev;      /* of the key; 0: not known for certain */
    int64_t alone_rev;    /* nobody else was in line then; 0: somebody was */
    bool is_busy;         /* an op works on the key */
    bool is_stale;        /* the key says more than is held */
    bool is_offline;      /* HELD without a confirmed key: it was granted from the offline cache (offline.c) */
    int64_t asked_ns;     /* ASKING for a shared lock, with an offline cache: since when */
    int64_t register_ns;  /* offline: the earliest time for the next attempt to store its key */
    struct lock *base;    /* while it asks for more: the owner's lock that is to have its bytes, busy meanwhile */
    bool is_more;         /* it was granted so */
    struct buf awaits;    /* WAITING: the key of the one before it */
    int64_t granted_rev;  /* all up to there is to be seen */
    struct blocked_queue callers;
    TAILQ_HEAD(, unlocker) unlockers;
    struct grpc_request *watch, *look;
    struct loop_timer again;
    void (*then)(struct op *op); /* when all is written */
};

struct locks {
    struct fs *fs;
    TAILQ_HEAD(, lock) list;
    int64_t lease; /* the session; 0: none */
    uint64_t last; /* number that was given */
    struct loop_timer renew;
    unsigned renewals; /* in flight */
    struct loop_timer register_offline;
    bool has_explained_denial; /* of a shared lock, in the log */
};

/* An op for this lock, whose end on_end sees. Nobody's call: callers are parked. */
struct op *lock_begin(struct lock *l, const char *what, void (*on_end)(struct op *op));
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

/* lock.c: getting one */
struct lock *lock_new(struct fh *fh, uint64_t owner, bool is_of_process, bool is_patient, const struct range *wanted);
void lock_ask(struct lock *l);
/* Of a process, on this handle's file, with a key; from: NULL: the first one. */
struct lock *lock_next_of(const struct locks *all, const struct lock *from, const struct fh *fh, uint64_t owner);
/* It has one timer, for whatever it does next. */
void lock_later(struct lock *l, void (*go)(void *lock), int64_t after_ns);
void lock_look(void *lock);
void lock_stop_looking(struct lock *l);
void lock_answer(struct lock *l, int error);

/* unlock.c: giving it back */
/* It is wanted no more; callers that still wait hear this errno. NULL is fine. */
void lock_leave(struct lock *l, int error);
/* What was written under it and waits for more is committed, then(op). */
void lock_write_out(struct op *op, void (*then)(struct op *op));
void lock_cut(struct lock *l, const struct range *r);
/* The op that worked on its key has ended: what was put off meanwhile is done. */
void lock_rest(struct lock *l);
void lock_free(struct lock *l);

/* offline.c */
/*
 * Called for each request. Returns true if the store is not to be asked, because the offline cache will answer. A shared request that goes to
 * the store is still granted offline if the store turns out to be unreachable.
 */
bool offline_take_request(struct lock *l);
/* Returns a lock of another owner on this mount that conflicts with the range, or NULL. */
const struct lock *offline_find_conflict(const struct locks *all, struct slice line, uint64_t owner, const struct range *wanted,
                                         bool only_offline);
/* The callback of the timer register_offline. */
void offline_register_all(void *locks);

/* session.c */
/* then(op) with a session, or failed(op, errno). */
void session_find(struct op *op, void (*then)(struct op *op), void (*failed)(struct op *op, int error));
void session_lose(struct locks *all);

#endif
