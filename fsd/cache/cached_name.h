/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the inode of a name in the plain tree without the store. The result is as new as the mount's watch, like the kernel's own cache.
 * Nothing is found after the caches were dropped, as they are beyond -o max_staleness.
 */
#ifndef FSD_CACHE_CACHED_NAME_H
#define FSD_CACHE_CACHED_NAME_H

#include "fsd/fs.h"

/* Returns the directory with this prefix if it is known to exist, or NULL. */
struct ino *cached_name_find_directory(struct fs *fs, struct slice prefix);
/* Returns the directory or the file whose name raftfs caches in the kernel's place (fsd/tree/overtaken_name.h), or NULL. */
struct ino *cached_name_find_deferred(struct fs *fs, struct slice key, struct slice prefix);
/*
 * Returns the directory with this prefix, or else the file with this key, or NULL. The prefix is empty for %value. It may examine every
 * inode, so call it only during an outage.
 */
struct ino *cached_name_find(struct fs *fs, struct slice key, struct slice prefix);
/* Drops the names that raftfs or the kernel has cached as absent. */
void cached_name_drop_absent(struct fs *fs);

#endif
