/* SPDX-License-Identifier: Apache-2.0 */
/*
 * FUSE requests that wait without a deadline, for an event or a lock. They are much smaller than an op (op.h) and have no timers. Each
 * is in the queue of the object that it waits for. The code that removes a call from its queue replies to it, exactly once. An
 * interrupted call fails with EINTR at once, and all calls fail with ENOTCONN at unmount.
 */
#ifndef FSD_CLIENT_BLOCKED_CALLS_H
#define FSD_CLIENT_BLOCKED_CALLS_H

#include "fsd/fs.h"

/*
 * Per mount; reaching it is logged. Further calls must not fail with EAGAIN, which programs take for a lock that is held or for a lack of
 * events, and so do not report.
 */
#define BLOCKED_CALLS_MAX 16384u

struct blocked_call {
    struct fs *fs;
    fuse_req_t req;
    struct blocked_queue *queue;
    size_t size;                /* of a read(2) */
    void (*left_fn)(void *arg); /* called after an interrupt; may be NULL */
    void *arg;
    TAILQ_ENTRY(blocked_call) in_queue, in_all;
};
TAILQ_HEAD(blocked_queue, blocked_call);

/* All blocked calls of a mount. */
struct blocked_calls {
    struct blocked_queue all;
    unsigned count;
};

/* Queues a read. Replies instead with EINTR if it is already interrupted, and with ENFILE at the limit. */
void park(struct fs *fs, struct blocked_queue *q, fuse_req_t req, size_t size);
/* Queues a lock call like park(), but with ENOLCK at the limit. Calls left_fn if the call is interrupted or rejected. */
void blocked_call_add_with_cancel(struct fs *fs, struct blocked_queue *q, fuse_req_t req, void (*left_fn)(void *arg), void *arg);
/* Dequeues and frees the call. Returns its request, to which the caller replies. */
fuse_req_t unpark(struct blocked_call *p);
void blocked_calls_abort(struct fs *fs);

#endif
