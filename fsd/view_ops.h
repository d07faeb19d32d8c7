/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The operation tables of views, file handles and directory handles. fuse/dispatch.c validates a request and calls the table. No entry is
 * NULL, and every function that takes a request or an op replies to it, at once or later.
 */
#ifndef FSD_VIEW_OPS_H
#define FSD_VIEW_OPS_H

#include "fsd/fs.h"

struct op;

struct view_ops {
    /* On a name in the directory op->parent. */
    void (*lookup)(struct op *op, const char *name);
    void (*mkdir)(struct op *op, const char *name, mode_t mode);
    void (*create)(struct op *op, const char *name, const struct fuse_file_info *fi, mode_t mode);
    void (*unlink)(struct op *op, const char *name);
    void (*rmdir)(struct op *op, const char *name);
    int other_change_error; /* the errno of mknod, symlink and rename, which only the writable tree supports; 0 there */

    /* On op->ino. */
    void (*getattr)(struct op *op);
    void (*setattr)(struct op *op, const struct stat *attr, int to_set, struct fh *fh);
    void (*readlink)(struct op *op);
    void (*open)(struct op *op, const struct fuse_file_info *fi);

    void (*opendir)(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi);
    /* Changes the mode and the owner that the tree would show for i. */
    void (*adjust_attr)(const struct fs *fs, const struct ino *i, struct stat *attr);
};

struct fh_ops {
    void (*read)(fuse_req_t req, const struct fuse_file_info *fi, size_t size, off_t off);
    void (*write)(fuse_req_t req, const struct fuse_file_info *fi, struct slice data, off_t off);
    /* Takes ownership of poller, which may be NULL. */
    void (*poll)(fuse_req_t req, struct fh *fh, struct fuse_pollhandle *poller);
    /* Frees the view's part of the handle. */
    void (*close)(struct fh *fh);
};

/* The first member of every directory handle. */
struct open_dir {
    LIST_ENTRY(open_dir) link; /* in tree_state.open_dirs */
    void (*read)(fuse_req_t req, size_t size, off_t off, struct fuse_file_info *fi, bool plus);
    /* Unlinks and frees the handle. */
    void (*close)(struct fs *fs, struct open_dir *d);
};

/* fs->view_ops has one entry for each row of views[], and then one for all past revisions. */
#define VIEW_OPS_PAST (VIEW_NAMES + 1)

static inline const struct view_ops *view_ops_of(const struct fs *fs, const struct view *view)
{
    return fs->view_ops[view->rev ? VIEW_OPS_PAST : (size_t)(view - views)];
}

/* Returns whether the kernel must not cache names in this view, because each lookup is checked (fuse/view_guard.h). */
static inline bool view_checks_lookups(const struct fs *fs, const struct view *view)
{
    return fs->options.kernel_checks && (view->rev || view->streams_events);
}

#endif
