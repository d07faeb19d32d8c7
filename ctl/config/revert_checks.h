/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what a revert must undo, and refuses one that the operator cannot mean. Each refusal names a command that works. The calls block. */
#ifndef CTL_CONFIG_REVERT_CHECKS_H
#define CTL_CONFIG_REVERT_CHECKS_H

#include "ctl/config/revert.h"
#include "ctl/tree/undo.h"

/*
 * Initializes u with what to undo in the store at current_rev. u->before->rev is the revision that the files are taken from. Call undo_fini
 * even after a failure.
 */
enum status revert_read(struct undo *u, const struct revert_request *q, struct client *c, int64_t current_rev,
                        struct error *ret_error) MUST_CHECK;
/* Warns of a rollout in waves that the changes would end. Refuses them if they may be meant to undo that rollout. */
enum status revert_check_waves(const struct revert_request *q, const struct changes *ch, struct client *c,
                               struct error *ret_error) MUST_CHECK;

#endif
