/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Write fencing. While a process holds a lock, its writes and those of its descendants succeed only if the lock's key still exists.
 * The store checks this, because a partitioned or stopped holder cannot know that it has lost the lock. A lost fence remains until the
 * lock file is closed. A process that inherits the descriptor holds the lock too, as do its descendants.
 *
 * A write is also fenced if it is committed later, in the background or after the writer has exited. A released fence therefore
 * stays active until the earlier writes are committed, but does not apply to later ones. Epochs tell them apart: each release begins one.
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
    bool is_active, is_lost;
    int32_t process;     /* that took the lock */
    struct fh *fh;       /* the lock file's handle; NULL once closed */
    struct buf key;      /* freed by the fence's owner */
    int64_t create_rev;  /* of the key */
    int64_t granted_rev; /* the holder must see all changes up to this revision */
    uint64_t end_epoch;  /* the first epoch that it does not apply to; 0: it is not released */
};

#define FENCES_LOCKLESS 64u
#define ANCESTORS_MAX 64
struct fences { /* of a mount */
    TAILQ_HEAD(, fence) list;
    uint64_t epoch;
    struct {
        int32_t pid;
        uint64_t epoch;
        const struct fence *fence;
        int64_t until_ns;
    } last_lookup;
    struct {
        int32_t process, list[ANCESTORS_MAX]; /* the list starts with the process, unless it has exited */
        size_t count;
        int64_t until_ns;
    } ancestors; /* of the holder that wrote last */
    struct {
        int32_t process;
        int64_t until_ns;
    } lockless[FENCES_LOCKLESS]; /* processes with no lock file open, hashed by PID */
};

void fence_activate(struct fs *fs, struct fence *f);
void fence_lose(struct fs *fs, struct fence *f); /* the key is known to be gone */
void fence_drop(struct fs *fs, struct fence *f); /* accepts an inactive fence */
/* Exempts the writes that begin from now on: from one fence, or from all that were taken through a handle. */
void fence_release(struct fs *fs, struct fence *f);
void fence_release_handle(struct fs *fs, const struct fh *fh);

/* Returns the fence of the op's caller, or of the writer whose data the op commits, or NULL. */
const struct fence *fence_of_op(const struct op *op);
/* Returns the process that took the op's lock, or 0. Handles record it, because it may exit before they are closed. */
int32_t fence_holder(const struct op *op);
/* Returns whether the op's caller holds a lock that was granted after this revision. One without a process ID may hold any lock. */
bool fence_is_granted_after(const struct op *op, int64_t rev);
/* Returns whether any process holds a lock that was granted after this revision. */
bool fence_any_is_granted_after(const struct fs *fs, int64_t rev);
/* Returns a file with uncommitted writes under this fence, or NULL. */
struct file *fence_find_unwritten(struct fs *fs, const struct fence *f);

/*
 * Appends to a transaction the conditions that the keys of f and of its holder's other locks still exist. An administrator can
 * break any one of them without the mount knowing. Returns their number, at most HOLDER_FENCES_MAX.
 */
unsigned fence_add(struct op *op, const struct fence *f, struct buf *txn);
/* Returns whether the current request of any op has the condition of this fence. */
bool fence_is_in_use(const struct fs *fs, const struct fence *f);
/* Returns whether a failed transaction failed on one of its `count` fences. Removes the results of their ranges from the response. */
bool fence_check_failed(Etcdserverpb__TxnResponse *r, unsigned count);

#endif
