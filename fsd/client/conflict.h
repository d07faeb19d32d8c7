/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Paces the retries of a write that has lost a race with another client. If all losers retried at once, each round would have one winner,
 * and N writers would send N * N / 2 requests.
 *
 * Every second retry follows a random pause, whose limit is a growing multiple of the request's duration. The others follow at once,
 * which is the best moment against a single client that writes without a break.
 *
 * While the kernel holds a directory's lock for a call, no name in it can be looked up or invalidated. Such a call gives up much earlier.
 */
#ifndef FSD_CLIENT_CONFLICT_H
#define FSD_CLIENT_CONFLICT_H

#include "common/clock.h"
#include "fsd/client/op.h"

#define CONFLICT_LOCKED_NS_MAX (10 * NS_PER_S)

/*
 * Counts a conflict, and restarts a default timeout, because the store has responded. Returns true if the op now pauses, and go(op) is
 * called later. Returns false if the caller is to retry at once.
 */
bool conflict_pauses(struct op *op, op_go_fn go);
/* Returns whether the op has lost races for so long that it is to fail with EAGAIN. */
bool conflict_is_hopeless(const struct op *op);

/* Returns whether op holds a directory's lock. A change of the directory's attributes counts only while an invalidation waits. */
static inline bool conflict_locks_directory(const struct op *op)
{
    if (!op->req)
        return false;
    return op->parent || (op->ino && op->ino->kind == INO_DIR && op->fs->teller.blocked_ns);
}

/* Extends the default timeouts of the ops that wait for l, which may be NULL, if its owner has lost races. */
static inline void conflict_share_deadline(const struct name_lock *l)
{
    struct op *waiter;

    if (!l || !l->owner->conflicts)
        return;
    TAILQ_FOREACH (waiter, &l->waiters, wait.turn) {
        int64_t deadline_ns = l->owner->deadline_ns;
        if (conflict_locks_directory(waiter) && deadline_ns > waiter->begun_ns + CONFLICT_LOCKED_NS_MAX)
            deadline_ns = waiter->begun_ns + CONFLICT_LOCKED_NS_MAX;
        if (waiter->idle_timeout_ns && waiter->deadline_ns < deadline_ns)
            waiter->deadline_ns = deadline_ns;
    }
}

#endif
