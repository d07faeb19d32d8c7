/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the readers of different revisions apart with -o inotify. A watch is attached to an inode, so the name must keep its inode when
 * the file changes. But splices and mappings rely on the inode's one size and one set of pages.
 *
 * - The first reader pins the inode to its revision. Replies to other processes then leave the kernel's size alone.
 * - A reader that cannot share the pin gets ESTALE, and the kernel's second lookup finds a private inode. That is a retired inode
 *   (fsd/inode/sharing.h) which follows every change of its heir, and which no other lookup returns.
 *
 * A local writer changes the kernel's size by itself, so it ends the pin.
 */
#ifndef FSD_TREE_WATCHED_FILE_H
#define FSD_TREE_WATCHED_FILE_H

#include "fsd/client/op.h"

static inline bool watched_file_is(const struct fs *fs, const struct ino *i)
{
    return fs->options.inotify && i->kind == INO_FILE && i->view->shows_tree && !i->view->rev;
}

/* Returns whether a reader's open of op->ino has to fail with ESTALE, and then expects its retry. */
bool watched_file_diverts(struct op *op, bool is_exec);
/* Returns the inode for the reply to a lookup that has found i. That is a new private one, which op holds, for the retry of a reader. */
struct ino *watched_file_look_up(struct op *op, struct ino *i);
/* Call these when the content of a new reader is final, and when a reader has left the inode. */
void watched_file_open(struct fs *fs, struct fh *fh);
void watched_file_close(struct fs *fs, struct ino *i);

/* Returns whether a getattr has to report the pinned revision, because it is the fstat(2) of a reader that is about to start. */
bool watched_file_reports_pin(struct op *op);
/* Gives the reply to such an fstat(2) the mode and the owner of the pinned revision. */
void watched_file_fill_pinned_modes(struct op *op, struct stat *attr);
/* Call it before any other reply to a getattr. Moves the pin to the reported revision, or returns true: the kernel ignores the reply. */
bool watched_file_keeps_pin(struct op *op, const struct stat *attr);
/* Gives the pinned revision to a handle that starts to read the pages. */
void watched_file_read_pages(struct fh *fh, uint64_t offset);

#endif
