/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl log: who changed what below a path, and when. */
#ifndef CTL_CONFIG_LOG_H
#define CTL_CONFIG_LOG_H

#include "common/error.h"

enum status log_command(int argc, char **argv, struct error *ret_error) MUST_CHECK;

#endif
