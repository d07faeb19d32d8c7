/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lock with which publishers that wait for hosts take turns. It covers a directory, and those above and below it. On etcd, the
 * user must be allowed to read those. Of two overlapping locks, the older one holds. It stops no write. The calls block.
 */
#ifndef CTL_ROLLOUT_PLAN_LOCK_H
#define CTL_ROLLOUT_PLAN_LOCK_H

#include "ctl/client/lease_keeper.h"
#include "ctl/rollout/plan/plan.h"

#define LOCK_TTL_S 15

/*
 * Takes the lock, or a place in its queue. Appends a description of the holder to ret_holder if that is another publisher. `owner` gives
 * the texts `by` and `what`. With takes_over, it replaces a lock on the same directory. The lease starts as zeros, and revoking it releases
 * the lock.
 */
enum status lock_try(struct lease_keeper *lease, struct client *c, struct slice prefix, const struct plan *owner, bool takes_over,
                     struct buf *ret_holder, struct error *ret_error) MUST_CHECK;

/* Shows other commands that this publisher waits for its turn, or no longer does. The rollout does not depend on that, so neither fails. */
void lock_begin_wait(struct lease_keeper *lease, struct client *c, struct slice prefix, const struct plan *owner);
void lock_end_wait(const struct lease_keeper *lease, struct client *c, struct slice prefix);
/* Prints a warning for each publisher that waits at, above or below `prefix`. Call it before ending a rollout, which lets one of them start. */
void lock_warn_of_waiters(struct client *c, struct slice prefix);

/*
 * revert --to does not write a file that has the wanted content already, so the rollback of a publisher could still change it. The first
 * function tells the publishers that hold a lock at, above or below `prefix` that the file or directory `key` was reverted, or warns if the
 * user may not. The second appends a note, whose value is that key, for each revert after `rev`.
 */
enum status lock_note_revert(struct client *c, struct slice prefix, struct slice key, struct error *ret_error) MUST_CHECK;
enum status lock_read_reverts(struct client *c, struct slice prefix, int64_t rev, struct key_set *notes,
                              struct error *ret_error) MUST_CHECK;

#endif
