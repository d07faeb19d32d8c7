/* SPDX-License-Identifier: Apache-2.0 */
/* Removes what a sync that has ended for good leaves behind: its state directory, which claims its files, and its report. */
#ifndef CTL_SYNC_COMMANDS_UNIT_RELEASE_H
#define CTL_SYNC_COMMANDS_UNIT_RELEASE_H

#include "ctl/cli/command.h"
#include "ctl/rollout/hosts/fleet.h"
#include "ctl/sync/prepare/hook.h"

/* Returns whether this machine can have written the report, under the name `host` and for this file, which is empty for a directory. */
bool unit_owns_report(const struct host *h, struct slice host, struct slice file);
/* Blocks. The target stays, and so do the foreign files that sync has displaced. A store that cannot be reached is only a warning. */
enum status unit_release(const struct mirror_options *options, struct slice host, const struct hook *reload,
                         const struct command_call *call, struct error *ret_error) MUST_CHECK;

#endif
