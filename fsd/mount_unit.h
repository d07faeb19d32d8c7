/* SPDX-License-Identifier: Apache-2.0 */
/* The systemd mount unit that has started this process, from a unit file or from fstab. Such units have no Restart= setting. */
#ifndef FSD_MOUNT_UNIT_H
#define FSD_MOUNT_UNIT_H

#include <stdbool.h>

#define MOUNT_UNIT_NAME_BYTES 256

/* Returns whether this process runs in a mount unit. */
bool mount_unit_find(char ret_name[MOUNT_UNIT_NAME_BYTES]);
/* Moves this process to a scope unit of its own, so that it outlives a kill of the whole unit. Blocks, and needs D-Bus. */
bool mount_unit_leave(void);
/* Tells syslog that this process stays in the unit. */
void mount_unit_warn_inside(const char *name);
/* Replaces this process with a systemctl that restarts the unit, if raftfs has left a dead mount on dir. Otherwise it returns. */
void mount_unit_restart(const char *name, const char *dir);

#endif
