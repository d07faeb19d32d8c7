/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl status: shows whether the cluster is healthy, and if not, why. */
#ifndef CTL_STATUS_STATUS_H
#define CTL_STATUS_STATUS_H

#include "common/error.h"

/* Exits the process unless the health is ok, because the exit status is that of a monitoring plugin: 1 warning, 2 critical, 3 unknown. */
enum status status_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
