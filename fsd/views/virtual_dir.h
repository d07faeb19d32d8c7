/* SPDX-License-Identifier: Apache-2.0 */
/* Directories and files whose content raftfs generates: the building blocks of .leases, .revisions, .status and .watch. */
#ifndef FSD_VIEWS_VIRTUAL_DIR_H
#define FSD_VIEWS_VIRTUAL_DIR_H

#include "fsd/tree/tree.h"

extern const struct view_ops leases_view_ops;
extern const struct view_ops revisions_view_ops;
extern const struct view_ops status_view_ops;
extern const struct view_ops watch_view_ops;

struct virtual_dir; /* a directory handle */

/* Lists op->parent: calls virtual_dir_add() for each name and then virtual_dir_reply(), or fails op. */
typedef void (*virtual_list_fn)(struct op *op, struct virtual_dir *d);

/* Replies to opendir. list is called each time the directory is read from its beginning. */
void virtual_dir_open(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi, virtual_list_fn list);
/* Adds an entry. type is S_IFDIR, S_IFREG or S_IFLNK. */
void virtual_dir_add(struct virtual_dir *d, mode_t type, struct slice name);
void virtual_dir_reply(struct op *op, const struct virtual_dir *d);

/* Creates a handle for op->ino, which fh_close() frees. */
struct fh *virtual_handle_new(struct op *op, const struct fh_ops *ops);
/* Replies to open with a handle that reads a copy of text. */
void virtual_file_open(struct op *op, struct slice text);

/* Fails with EINVAL, for views without symbolic links. */
void virtual_readlink(struct op *op);
/* With -o private_views, gives the root of a view to the user who mounted, with mode 0700 at most. The kernel enforces that. */
void virtual_restrict_root(const struct fs *fs, const struct ino *i, struct stat *attr);
/* Clears the write bits, except of a symbolic link, and calls virtual_restrict_root(). */
void virtual_read_only_attr(const struct fs *fs, const struct ino *i, struct stat *attr);

#endif
