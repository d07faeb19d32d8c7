/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads a backup from a running cluster. The file appears complete or not at all. */
#ifndef CTL_DATA_SAVE_H
#define CTL_DATA_SAVE_H

#include "ctl/cli/command.h"

/* Saves a backup as `path`, and reports that on standard output unless is_quiet. */
enum status backup_save(struct client *client, const char *path, bool is_quiet, struct error *ret_error) MUST_CHECK;

extern const struct command save_command;

#endif
