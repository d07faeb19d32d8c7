/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs the check command so that it sees what the service will see. For that time build/ moves to view/DIR, below a copy of DIR's path in
 * which every other entry is a symbolic link to the real one, so relative paths resolve as they will later. Foreign entries that will stay
 * in DIR are added to it. Where sync may create a mount namespace, the command also finds this view at the real path.
 */
#ifndef CTL_SYNC_PREPARE_CHECK_H
#define CTL_SYNC_PREPARE_CHECK_H

#include "ctl/sync/prepare/hook.h"

/* Checks the version in build/, and removes the files that the command left there. `plan` must have been scanned against DIR. */
enum status check_run(const struct hook *check, struct mirror *m, struct manifest *plan, struct error *ret_error) MUST_CHECK;

#endif
