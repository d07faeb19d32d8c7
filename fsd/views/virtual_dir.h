/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Views whose directories hold a few names that are made up here: .leases, .revisions and .status. What the kernel asks of their inodes goes to the
 * row of the view.
 */
#ifndef FSD_VIEWS_VIRTUAL_DIR_H
#define FSD_VIEWS_VIRTUAL_DIR_H

#include <sys/types.h>

#include "fsd/client/op.h"

struct virtual_dir; /* an open one */

struct made_calls {
    void (*look_up)(struct op *op, const char *name); /* in op->parent */
    void (*list)(struct op *op, struct virtual_dir *d);  /* op->parent: virtual_dir_add for each name, then virtual_dir_reply; or op_fail */
    void (*open)(struct op *op, int flags);           /* op->ino, a file */
    void (*read_link)(struct op *op);                 /* op->ino */
};
/* NULL: it is another view. */
const struct made_calls *made_calls_of(const struct view *v);

/* type: S_IFDIR, S_IFREG or S_IFLNK */
void virtual_dir_add(struct virtual_dir *d, mode_t type, struct slice name);
void virtual_dir_reply(struct op *op, const struct virtual_dir *d);

void virtual_dir_open(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi);
void made_readdir(fuse_req_t req, struct ino *dir, size_t size, off_t off, struct fuse_file_info *fi, bool plus);
void made_releasedir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi);
/* Answers an open of a file with these bytes, which are what the handle reads to its end. */
void virtual_file_open(struct op *op, struct slice text);

#endif
