/* SPDX-License-Identifier: Apache-2.0 */
/* Interprets the settings file of a unit as raftctl sync-unit does. */
#ifndef CTL_SYNC_COMMANDS_UNIT_COMMAND_H
#define CTL_SYNC_COMMANDS_UNIT_COMMAND_H

#include "ctl/cli/command.h"

/* Runs a command that has the options of sync with the settings in the file. The file's variables stay in the environment. */
enum status unit_command_run(const struct command *c, const char *path, struct error *ret_error) MUST_CHECK;

#endif
