/* SPDX-License-Identifier: Apache-2.0 */
/* Checks inodes and their handles against the tables in doc/design/mount.md, "States". The rules hold between two requests. Pure. */
#ifndef FSD_INODE_INO_CHECK_H
#define FSD_INODE_INO_CHECK_H

#include "fsd/inode/ino.h"

/* Returns the first rule that one of the oldest `limit` inodes breaks, or NULL. It changes nothing, and never aborts. */
const char *ino_table_check(const struct ino_table *t, size_t limit);

#endif
