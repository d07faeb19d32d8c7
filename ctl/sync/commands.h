/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that keep local directories equal to the store, and show how far they are. */
#ifndef CTL_SYNC_COMMANDS_H
#define CTL_SYNC_COMMANDS_H

#include "common/error.h"

enum status sync_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status rollout_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
