/* SPDX-License-Identifier: Apache-2.0 */
/* Detects a PATH argument that names a file in a mount, where raftctl expects a key. */
#ifndef CTL_CLI_MOUNT_WARNING_H
#define CTL_CLI_MOUNT_WARNING_H

/* Prints a warning if `path` is at or below the mount point of a raftfs. Does not access the mount. Accepts NULL. */
void warn_if_in_mount(const char *path);

#endif
