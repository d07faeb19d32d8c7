/* SPDX-License-Identifier: Apache-2.0 */
/*
 * File modes and owners in the view .leases, which the kernel enforces with default_permissions.
 *
 * .leases is sticky and writable for all, like /tmp. A lease's directory and files show the local user that owns it. A directory below
 * keys/ shows the mode and owner of the same directory in the tree, so it gives no access that the tree denies.
 */
#ifndef FSD_VIEWS_LEASE_MODES_H
#define FSD_VIEWS_LEASE_MODES_H

#include <sys/stat.h>

#include "fsd/views/lease_owner.h"

/* Makes the inode of a lease's directory or file show this owner. */
void lease_modes_set_owner(const struct fs *fs, struct ino *i, const struct lease_owner *owner);
/* Makes a directory below keys/ show the attributes of its directory in the tree. */
void lease_modes_copy(struct fs *fs, struct ino *i, struct ino *tree_dir);
/* Replaces the mount's default mode and owner in attr for an inode of this view. */
void lease_modes_fill(const struct fs *fs, const struct ino *i, struct stat *attr);
/* Answers getattr for op->ino, an inode of this view. */
void lease_modes_getattr(struct op *op);

#endif
