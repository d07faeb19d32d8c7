/* SPDX-License-Identifier: Apache-2.0 */
/* Connects inodes with the files that this mount writes (fsd/inode/file.h), and decides when such a file is lost. */
#ifndef FSD_CACHE_OPEN_FILES_H
#define FSD_CACHE_OPEN_FILES_H

#include "fsd/fs.h"

/* Returns the file that the inode stands for, or NULL if this mount is not writing it. Takes no reference. */
struct file *open_file_of(const struct fs *fs, const struct ino *i);
/* Returns the inode's file with a reference, and creates it if necessary. It is lost already if the inode is outdated. */
struct file *open_file_get(struct fs *fs, struct ino *i);
/* Returns a pending file with a reference, for a key that had no file at revision rev. */
struct file *open_file_create(struct fs *fs, struct slice key, int64_t rev);
/* Lets go of a file whose last handle has closed. */
void open_file_leave(struct fs *fs, struct file *f);

/* Records which file has the key at revision rev. Another file of that key is lost. The caller holds its inodes. */
void open_file_observe(struct fs *fs, struct slice key, struct file_identity identity, int64_t rev);
/* Marks a file that has a name as lost, and detaches its inodes from that name. Accepts NULL. The caller holds its inodes. */
void open_file_lose(struct fs *fs, struct file *f);
/* Applies this mount's own removal or replacement of the key's file. f is that file as of the start of the call, or NULL. */
void open_file_remove(struct fs *fs, struct file *f, struct slice key);
/* Call it after the mode or the owner of a removed file's inode has changed in memory. */
void open_file_note_modes(const struct fs *fs, const struct ino *i);
/* Returns whether the inode shows the copy of a file without a name, and its modes may admit a user whom those of the copy do not. */
bool open_file_may_expose_copy(const struct fs *fs, const struct ino *i, uid_t user);

#endif
