/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Calls that may wait without end, for an event or a lock. An op (op.h) has a deadline and timers; these have none, and cost a few
 * bytes each. They stand in a queue that belongs to what they wait for, whose owner takes them out and answers them. Whoever is interrupted
 * or killed leaves with EINTR at once, and all do when the mount ends. So each is answered once: whoever takes it out of its queue does that.
 */
#ifndef FSD_CLIENT_BLOCKED_CALLS_H
#define FSD_CLIENT_BLOCKED_CALLS_H

#include "fsd/fs.h"

#define BLOCKED_CALLS_MAX 1024u /* of a mount; beyond: EAGAIN; the log tells when it is reached */

struct blocked_call {
    struct fs *fs;
    fuse_req_t req;
    struct blocked_queue *queue;
    size_t size;                /* that a read(2) asks for */
    void (*left_fn)(void *arg); /* he was interrupted; may be NULL */
    void *arg;
    TAILQ_ENTRY(parked) in_queue, in_all;
};
TAILQ_HEAD(parked_queue, parked);

/* All blocked calls of a mount. */
struct blocked_calls {
    struct blocked_queue all;
    unsigned count;
};

/* Waits in q, or is answered: there are too many, or it was interrupted already. */
void park(struct fs *fs, struct blocked_queue *q, fuse_req_t req, size_t size);
/* The same of a call that leaves something behind: left_fn is told when it was interrupted, or did not get in. */
void blocked_call_add_with_cancel(struct fs *fs, struct blocked_queue *q, fuse_req_t req, void (*left_fn)(void *arg), void *arg);
/* Out of its queue, and gone. The caller answers the request. */
fuse_req_t unpark(struct blocked_call *p);
/* The mount ends. */
void blocked_calls_abort(struct fs *fs);

#endif
