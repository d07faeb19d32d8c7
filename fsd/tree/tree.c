/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/tree.h"

void read_only_mkdir(struct op *op, const char *name, mode_t mode)
{
    (void)mode;
    read_only_remove(op, name);
}

void read_only_create(struct op *op, const char *name, const struct fuse_file_info *fi, mode_t mode)
{
    (void)fi;
    read_only_mkdir(op, name, mode);
}

void read_only_remove(struct op *op, const char *name)
{
    (void)name;
    op_fail(op, EROFS);
}

void read_only_setattr(struct op *op, const struct stat *attr, int to_set, struct fh *fh)
{
    (void)attr, (void)to_set, (void)fh;
    op_fail(op, EROFS);
}

static void keep_attr(const struct fs *fs, const struct ino *i, struct stat *attr)
{
    (void)fs, (void)i, (void)attr;
}

static void past_open(struct op *op, const struct fuse_file_info *fi)
{
    if (opening_changes(fi->flags))
        op_fail(op, EROFS);
    else
        tree_open(op, fi);
}

const struct view_ops tree_view_ops = {.lookup = tree_lookup,
                                       .mkdir = tree_mkdir,
                                       .create = tree_create,
                                       .unlink = tree_unlink,
                                       .rmdir = tree_rmdir,
                                       .getattr = tree_getattr,
                                       .setattr = tree_setattr,
                                       .readlink = tree_readlink,
                                       .open = tree_open,
                                       .opendir = tree_opendir,
                                       .adjust_attr = keep_attr};

const struct view_ops past_view_ops = {READ_ONLY_VIEW_OPS, .lookup = tree_lookup,   .getattr = tree_getattr, .readlink = tree_readlink,
                                       .open = past_open,  .opendir = tree_opendir, .adjust_attr = keep_attr};
