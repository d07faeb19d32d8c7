/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Paces the retries of a write that has lost a race with another client. If all losers retried at once, each round would have one winner,
 * and N writers would send N * N / 2 requests.
 *
 * Every second retry follows a random pause, whose limit is a growing multiple of the request's duration. The others follow at once,
 * which is the best moment against a single client that writes without a break.
 *
 * The rename of a file that other clients keep writing may never win, and the kernel locks its directories meanwhile, so it gives up early.
 * Other changes of a directory do not, because in a crowd they need the time.
 */
#ifndef FSD_CLIENT_CONFLICT_H
#define FSD_CLIENT_CONFLICT_H

#include "fsd/client/op.h"

/*
 * Counts a conflict, and restarts a default timeout, because the store has responded. Returns true if the op now pauses, and go(op) is
 * called later. Returns false if the caller is to retry at once.
 */
bool conflict_pauses(struct op *op, op_go_fn go);
/* Returns whether the op has lost races for so long that it is to fail with EAGAIN. */
bool conflict_is_hopeless(const struct op *op);

/* Extends the default timeouts of the ops that wait for l, which may be NULL, if its owner has lost races. */
static inline void conflict_share_deadline(const struct name_lock *l)
{
    struct op *waiter;

    if (!l || !l->owner->conflicts)
        return;
    TAILQ_FOREACH (waiter, &l->waiters, wait.turn)
        if (waiter->idle_timeout_ns && waiter->deadline_ns < l->owner->deadline_ns)
            waiter->deadline_ns = l->owner->deadline_ns;
}

#endif
