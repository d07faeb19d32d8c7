/* SPDX-License-Identifier: Apache-2.0 */
/* The raftctl commands that manage configuration trees. Each parses its own options; argv lacks the command's name. */
#ifndef CTL_CONFIG_COMMANDS_H
#define CTL_CONFIG_COMMANDS_H

#include "common/error.h"

enum status publish_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status confirm_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status diff_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status log_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;
enum status revert_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
