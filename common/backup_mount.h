/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftfs sets this environment variable for the raftctl and the raftd behind the mount of a backup (fsd/backup_store.h). raftctl
 * then restores no users, and raftd changes no key by itself: no lease expires, no rollback runs, and nothing is compacted.
 */
#ifndef COMMON_BACKUP_MOUNT_H
#define COMMON_BACKUP_MOUNT_H

#include <stdbool.h>
#include <stdlib.h>

#define BACKUP_MOUNT_VARIABLE "RAFTFS_INTERNAL_BACKUP_MOUNT"

static inline bool backup_mount_is_caller(void)
{
    return getenv(BACKUP_MOUNT_VARIABLE) != NULL;
}

#endif
