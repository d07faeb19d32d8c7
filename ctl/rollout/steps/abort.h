/* SPDX-License-Identifier: Apache-2.0 */
/* Ends the rollout in waves of another process, for rollout --abort and undo. */
#ifndef CTL_ROLLOUT_STEPS_ABORT_H
#define CTL_ROLLOUT_STEPS_ABORT_H

#include "ctl/client/client.h"

/* Deletes the plan of the directory, records that, and prints it. *ret_is_aborted is false if there is no such rollout. Blocks. */
enum status abort_waves(struct client *c, struct slice prefix, bool *ret_is_aborted, struct error *ret_error) MUST_CHECK;

#endif
