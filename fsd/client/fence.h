/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fences: while a process holds a lock, what it and its descendants write holds only if the lock's key is still in the store. The store judges, for
 * a holder that was cut off or stopped cannot know that others have the lock by now. A fence whose key is gone stays until the lock's file is closed.
 * A lock may outlive the process that took it: whoever has inherited the descriptor holds it then, and so do those below him.
 *
 * What was written is fenced also when it is committed later, by nobody's call or when its writer is gone.
 */
#ifndef FSD_CLIENT_FENCE_H
#define FSD_CLIENT_FENCE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/buf.h"
#include "proto/rpc.pb-c.h"

struct fh;
struct file;
struct fs;
struct op;

struct fence {
    TAILQ_ENTRY(fence) link;
    bool is_up, is_lost;
    int32_t process;    /* that took the lock */
    struct fh *fh;      /* of the lock's file, which has it; NULL: it was closed */
    struct buf key;     /* its owner's to free */
    int64_t create_rev; /* of the key */
};

#define FENCES_LOCKLESS 64u
struct fences { /* of a mount */
    TAILQ_HEAD(, fence) list;
    struct {
        int32_t pid;
        const struct fence *fence;
        int64_t until_ns;
    } known; /* the last one that was looked up */
    struct {
        int32_t process;
        int64_t until_ns;
    } bare[FENCES_LOCKLESS]; /* processes that have no lock's file open, by their numbers */
};

void fence_activate(struct fs *fs, struct fence *f);
void fence_lose(struct fs *fs, struct fence *f); /* the key is known to be gone */
void fence_drop(struct fs *fs, struct fence *f); /* also one that is not up */

/* Under which one does the caller of op act, or was written what op commits? NULL: none. */
const struct fence *fence_of_op(const struct op *op);
/* The process whose lock the caller of op acts under; 0: none. For handles: it may be gone when they are closed. */
int32_t fence_holder(const struct op *op);
/* A file with something that was written behind it and is not committed yet; NULL: there is none. */
struct file *fence_find_unwritten(struct fs *fs, const struct fence *f);

/* Adds to a transaction, or to a move, that the key is still there. */
void fence_add(const struct fence *f, struct buf *request, bool is_move);
/* What such a transaction says that failed: was it for the fence? Takes what fence_add has added out of the answer. */
bool fence_check_failed(Etcdserverpb__TxnResponse *r);

#endif
