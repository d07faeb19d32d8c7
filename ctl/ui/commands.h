/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl ui: serves the web page on a loopback port, and makes its calls with raftctl's credentials. */
#ifndef CTL_UI_COMMANDS_H
#define CTL_UI_COMMANDS_H

#include "ctl/cli/command.h"

/* Runs until SIGINT or SIGTERM. */
extern const struct command ui_command;

#endif
