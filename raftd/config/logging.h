/* SPDX-License-Identifier: Apache-2.0 */
/* Applies --log-format and --log-outputs. A problem with either is a warning: it is no reason to keep a member down. */
#ifndef RAFTD_CONFIG_LOGGING_H
#define RAFTD_CONFIG_LOGGING_H

#include "raftd/config/conf.h"

void logging_set_format(const struct conf *conf);
/* Opens the outputs, and uses standard error in place of one that fails. Call it once, as the final user and before the sandbox. */
void logging_open_outputs(const struct conf *conf);
/* Returns the paths of the opened files, followed by NULL. */
char *const *logging_files(void);
/* Returns whether the log is something other than text on standard error alone. */
bool logging_is_redirected(void);

#endif
