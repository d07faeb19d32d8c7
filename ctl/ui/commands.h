/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl ui: serves the web page on a loopback port, and makes its calls with raftctl's credentials. */
#ifndef CTL_UI_COMMANDS_H
#define CTL_UI_COMMANDS_H

#include "common/error.h"

/* Runs until SIGINT or SIGTERM. */
enum status ui_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
