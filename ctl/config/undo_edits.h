/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl undo --edits: returns a directory to its live publication. */
#ifndef CTL_CONFIG_UNDO_EDITS_H
#define CTL_CONFIG_UNDO_EDITS_H

#include "ctl/config/revert.h"

/* `options` has the directory's prefix as its key, and the command's options. `path` is that directory as a word of a command. Blocks. */
enum status undo_edits(const struct revert_request *options, const char *path, struct client *c, struct error *ret_error) MUST_CHECK;

#endif
