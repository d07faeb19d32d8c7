/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl check, snapshot status and snapshot restore. */
#ifndef CTL_DATA_LOCAL_COMMANDS_H
#define CTL_DATA_LOCAL_COMMANDS_H

#include "ctl/cli/command.h"

extern const struct command check_command, describe_command, restore_command, salvage_command;

#endif
