/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one procedure of --wait, --waves and --check-only, which doc/design/rollouts.md describes. The calls block, and show their progress
 * on standard error. A signal or a hangup aborts it (ctl/client/interrupt.h).
 *
 *     rollout_init(&r, ...);
 *     do  compute the changes;  rollout_prepare(&r, ...);  if it is ready, rollout_commit(&r, ...);  while nothing is committed;
 *     rollout_conclude(&r, ...);     while the changes still exist
 *     rollout_fini(&r);              while the client is open; it releases the lock
 *
 * After SIGKILL, the lock expires, waves hold and can be resumed, and a publication stays.
 */
#ifndef CTL_ROLLOUT_STEPS_PROCEDURE_H
#define CTL_ROLLOUT_STEPS_PROCEDURE_H

#include "ctl/rollout/steps/rollout.h"

/* `prefix` ends with '/', and holds everything that the changes touch. The caller owns the recording. */
void rollout_init(struct rollout *r, struct client *c, struct slice prefix, const struct rollout_options *options,
                  struct recording *recording);
void rollout_fini(struct rollout *r);

/* What a command is about to commit. */
struct rollout_change {
    struct changes *changes;       /* NULL: the directory is as wanted already */
    const struct listing *current; /* that they were computed from; NULL for a revert */
    size_t count;                  /* of changed files, for people */
    struct slice message;
};

/*
 * Takes the lock, lists the hosts and, unless the mode is ROLLOUT_WAIT, lets them check and prove the change. *ret_is_ready is false if the
 * directory may have changed meanwhile; the lock is then kept for the next attempt. With ROLLOUT_CHECK, no other step follows.
 */
enum status rollout_prepare(struct rollout *r, const struct rollout_change *change, bool *ret_is_ready, struct error *ret_error) MUST_CHECK;
/*
 * Replaces rollout_prepare for a revert, which must always go through. It takes the lock if that is free, so that later publishers wait,
 * and lists the hosts. It neither waits nor fails.
 */
void rollout_prepare_revert(struct rollout *r, const struct rollout_change *change);
/* Works as changes_commit. After waves, a conflict ends the rollout. */
enum status rollout_commit(struct rollout *r, struct changes *ch, int64_t *ret_rev, struct error *ret_error) MUST_CHECK;
/* Waits for the hosts, and prints the result. If one fails, it rolls the commit back, unless that is a revert. */
enum status rollout_conclude(struct rollout *r, struct error *ret_error) MUST_CHECK;

/* Replaces all of these steps for a command that only waits until the hosts run the tree as it is. It takes no lock. */
enum status rollout_wait(struct client *c, struct slice prefix, const struct rollout_options *options, struct error *ret_error) MUST_CHECK;

#endif
