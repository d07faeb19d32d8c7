/* SPDX-License-Identifier: Apache-2.0 */
/* The raftctl commands that manage configuration trees. */
#ifndef CTL_CONFIG_COMMANDS_H
#define CTL_CONFIG_COMMANDS_H

#include "ctl/cli/command.h"

extern const struct command publish_command;
extern const struct command confirm_command;
extern const struct command diff_command;
extern const struct command log_command;
extern const struct command revert_command;
extern const struct command undo_command;
extern const struct command verify_command;

#endif
