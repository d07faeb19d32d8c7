/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one case in which a handle writes another file than the one that it opened. An open is served from the cache, so it can miss a
 * change that another client has just completed, and a creation is deferred. A fresh handle (fsd/inode/fh.h) whose file is lost therefore
 * repeats its open at its first commit.
 *
 * The kernel has checked only the file that the open saw. So the handle may go on only to a file on which that check would have the same
 * result, and whose content no more users can read.
 */
#ifndef FSD_TREE_LATE_OPEN_H
#define FSD_TREE_LATE_OPEN_H

#include "fsd/client/op.h"

/* Records the mode and the owner that a new handle has opened. */
void late_open_begin(struct fs *fs, struct fh *fh);
/* Returns whether the users who are truncating f could certainly still open it for writing, now that it has these attributes. */
bool late_open_keeps_rights(const struct fs *fs, const struct file *f, const struct attributes *stored);

/* The others are about the handles for which op commits op->file. began_ns is the start of that commit. */

/* Returns whether there is such a handle, and all of them are fresh. */
bool late_open_may_begin(const struct op *op, int64_t began_ns);
/*
 * Return whether all these handles may go on to another file, which has the attributes (NULL for the defaults), or may create their file
 * again. If not, they set op->reason.
 */
bool late_open_takes_file(struct op *op, const struct attributes *stored, int64_t began_ns);
bool late_open_creates_file(struct op *op, int64_t began_ns);
/* Returns whether one of them has yet to truncate its file. */
bool late_open_truncates(const struct op *op);
/* Moves them to the file that their commit has just written, and returns that with a reference. */
struct file *late_open_move(struct op *op, struct file_identity identity, int64_t rev);

#endif
