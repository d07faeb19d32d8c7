/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Serves a reader without a process ID whose inode has just lost its name. Its open may be the kernel's only retry, so it cannot get
 * ESTALE, and it may know of the change, so it needs the new content. But the kernel has one size and one set of pages for the inode.
 * The open therefore waits briefly for the inode's readers to leave, and then gives the inode itself the new revision. If they stay, it
 * gets their revision, which its path walk has found.
 *
 * A bind mount of a file keeps leading to its inode after that has been retired. Once the readers have left, a stat makes the inode a
 * private one (fsd/inode/ino.h), which gets every change of the file.
 */
#ifndef FSD_TREE_OUTDATED_INODE_H
#define FSD_TREE_OUTDATED_INODE_H

#include "fsd/client/op.h"

enum inode_renewal {
    RENEWAL_DONE,       /* the reader opens the outdated inode */
    RENEWAL_WAITS,      /* a reader may be about to leave */
    RENEWAL_IMPOSSIBLE, /* the new reader has to use direct I/O */
};

/* Returns whether a caller may be owed newer content: after a local write, a won name, or a blocked invalidation. */
bool outdated_inode_is_too_old(const struct fs *fs, const struct ino *outdated);
/* Gives `outdated` the revision of op->ino, unless it has min_rev already. */
enum inode_renewal outdated_inode_renew(struct op *op, struct ino *outdated, int64_t min_rev);
/* Returns whether a stat of i has to find the file by its name, because i is retired and no handle keeps it at its revision. */
bool outdated_inode_is_unused(const struct fs *fs, const struct ino *i);
/* Lets such an inode follow `named`, if that is the same file. */
void outdated_inode_follow(struct fs *fs, struct ino *unused, struct ino *named);

#endif
