/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Staged files. cp -a, tar and install create a file with O_WRONLY | O_EXCL and an owner-only mode, write it, set its times, owner and
 * mode, and check the result of close(2). Such a file is staged from its creation until the first commit of its content: its writes and
 * the creator's attribute changes are buffered, and commit as one transaction.
 *
 * commit=close buffers writes anyway. commit=auto promises to commit in write(2), so without -o batch_copies the staging begins only when
 * the mtime is set, and delays no write. With both commit=close and batch_copies, the transaction also creates the key, and O_EXCL is
 * decided only then.
 *
 * A staged file has one writing handle. A shell redirection is never staged, because shells ignore the result of close(2).
 */
#ifndef FSD_TREE_STAGING_H
#define FSD_TREE_STAGING_H

#include "fsd/client/op.h"

/* Returns whether the file that op creates with these flags and this mode is to be staged. */
bool staging_applies(const struct op *op, int flags, mode_t mode);
/* Stages the file of a handle that has just created it, or lets the first change of its mtime do so. */
void staging_begin(struct fh *fh, const struct fs_options *o);

/* Returns whether the change can be part of the next commit of f, which may be NULL. */
bool staging_accepts(const struct fs *fs, const struct file *f, const struct attributes_change *c);
/* Buffers op's change. Returns false if the caller has to commit it now: it narrows access, or does not come from the creator. */
bool staging_add(struct op *op, struct file *f, const struct attributes_change *c);

/* Ends the staging of f because another handle opens it. Starts a commit if anything is buffered. */
void staging_end(struct fs *fs, struct file *f);

#endif
