/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl snapshot export: converts a raftd backup to an etcd snapshot. The file appears complete or not at all. */
#ifndef CTL_DATA_EXPORT_H
#define CTL_DATA_EXPORT_H

#include "ctl/cli/command.h"

enum status backup_export(const char *backup_path, const char *path, struct error *ret_error) MUST_CHECK;

extern const struct command export_command;

#endif
