/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the names and the listings of the plain tree that a key's change affects, and invalidates them in the kernel and in raftfs. */
#ifndef FSD_CACHE_NAMES_H
#define FSD_CACHE_NAMES_H

#include "fsd/fs.h"

/* Returns the directory that has the key's name, or NULL. */
struct ino *names_find_directory(struct fs *fs, struct slice key);
/* Makes the kernel look the key's names up again. listing: also drops the listings that have them. */
void names_expire(struct fs *fs, struct slice key, bool listing);
/* Keeps responses from before rev out of the cache, for the key and the directories above it. */
void names_note_path(struct fs *fs, struct slice key, int64_t rev);
/* Drops the listings from before rev that lack a directory above the key. */
void names_check_listings(struct fs *fs, struct slice key, int64_t rev);
/* Invalidates the directories that may have come or gone with the key. */
void names_change_directories(struct fs *fs, struct slice key, bool came, int64_t rev);
/* Invalidates all that a key affects which revision rev has created. */
void names_add_key(struct fs *fs, struct slice key, int64_t rev);
/* Call it when the directory's marker is gone, and its name has expired. If the kernel may keep the name, a stat then asks the store. */
void names_doubt_directory(struct fs *fs, struct slice prefix);
/* Gives the file a new st_ino if that is due (fsd/inode/renumbering.h). Call it before a stat or an open by the thread pid. */
enum renumbering names_renumber_if_due(struct fs *fs, struct ino *i, int32_t pid);

#endif
