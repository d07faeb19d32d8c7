/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one case in which a handle writes another file than the one that it opened. An open is served from the cache, so it can miss a
 * change that another client has just completed. A fresh handle (fsd/inode/fh.h) therefore counts as opened at its first write.
 *
 * The kernel has checked only the file that the open saw. So the handle may go on only to a file on which that check would have the same
 * result, and whose content no more users can read.
 */
#ifndef FSD_TREE_LATE_OPEN_H
#define FSD_TREE_LATE_OPEN_H

#include "fsd/fs.h"

/* Records the mode and the owner that a new handle has opened. */
void late_open_begin(struct fs *fs, struct fh *fh);
/*
 * Decides whether f's fresh handles go on to another file, which has these attributes (NULL for the defaults). If so, its other handles
 * are lost.
 */
bool late_open_takes_file(struct fs *fs, struct file *f, const struct attributes *stored, int64_t now_ns);
/* Returns whether the users who are truncating f could certainly still open it for writing, now that it has these attributes. */
bool late_open_keeps_rights(const struct fs *fs, const struct file *f, const struct attributes *stored);
/* Decides whether f's fresh handles create their file again, after another client has removed it. */
bool late_open_creates_file(struct fs *fs, struct file *f, int64_t now_ns);

#endif
