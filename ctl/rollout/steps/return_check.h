/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds out, before any host switches, what would keep a failed publication from being undone. It warns on standard error, and refuses
 * nothing: doc/design/rollouts.md lists the obstacles, and gives the reason.
 */
#ifndef CTL_ROLLOUT_STEPS_RETURN_CHECK_H
#define CTL_ROLLOUT_STEPS_RETURN_CHECK_H

#include "ctl/rollout/steps/rollout.h"

/* Checks the listed hosts, and sends the rollback of the saved publication as a dry run. Blocks. */
void return_check_rollout(struct rollout *r, const struct changes *ch);
/* Checks and previews the hosts of a publication that only the cluster rolls back. Its commit checks that rollback. Blocks. */
enum status return_check_unconfirmed(struct client *c, const struct changes *ch, struct preview *preview,
                                     struct error *ret_error) MUST_CHECK;

#endif
