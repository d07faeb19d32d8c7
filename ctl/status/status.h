/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl status: shows whether the cluster is healthy, and if not, why. */
#ifndef CTL_STATUS_STATUS_H
#define CTL_STATUS_STATUS_H

#include "ctl/cli/command.h"

/* The exit status is that of a monitoring plugin: 1 warning, 2 critical, 3 unknown. */
extern const struct command status_command;

#endif
