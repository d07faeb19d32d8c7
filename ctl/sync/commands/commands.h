/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that keep local directories equal to the store, and show how far they are. */
#ifndef CTL_SYNC_COMMANDS_COMMANDS_H
#define CTL_SYNC_COMMANDS_COMMANDS_H

#include "ctl/cli/command.h"

extern const struct command sync_command;
extern const struct command sync_unit_command;
extern const struct command rollout_command;

#endif
