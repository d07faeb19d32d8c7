/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/fuse/read_only.h"

#include <errno.h>
#include <fcntl.h>

static struct fuse_lowlevel_ops wrapped;

static void refuse_setattr(fuse_req_t req, fuse_ino_t id, struct stat *attr, int to_set, struct fuse_file_info *fi)
{
    (void)id, (void)attr, (void)to_set, (void)fi;
    fuse_reply_err(req, EROFS);
}

static void refuse_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device)
{
    (void)parent, (void)name, (void)mode, (void)device;
    fuse_reply_err(req, EROFS);
}

static void refuse_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode)
{
    (void)parent, (void)name, (void)mode;
    fuse_reply_err(req, EROFS);
}

static void refuse_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, struct fuse_file_info *fi)
{
    (void)parent, (void)name, (void)mode, (void)fi;
    fuse_reply_err(req, EROFS);
}

static void refuse_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name)
{
    (void)target, (void)parent, (void)name;
    fuse_reply_err(req, EROFS);
}

static void refuse_link(fuse_req_t req, fuse_ino_t id, fuse_ino_t parent, const char *name)
{
    (void)id, (void)parent, (void)name;
    fuse_reply_err(req, EROFS);
}

static void refuse_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t to, const char *new_name, unsigned flags)
{
    (void)parent, (void)name, (void)to, (void)new_name, (void)flags;
    fuse_reply_err(req, EROFS);
}

static void refuse_setxattr(fuse_req_t req, fuse_ino_t id, const char *name, const char *value, size_t size, int flags)
{
    (void)id, (void)name, (void)value, (void)size, (void)flags;
    fuse_reply_err(req, EROFS);
}

static void refuse_removal(fuse_req_t req, fuse_ino_t id, const char *name)
{
    (void)id, (void)name;
    fuse_reply_err(req, EROFS);
}

static void open_for_reading(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    if ((fi->flags & O_ACCMODE) != O_RDONLY || fi->flags & O_TRUNC)
        fuse_reply_err(req, EROFS);
    else
        wrapped.open(req, id, fi);
}

void read_only_wrap(struct fuse_lowlevel_ops *ops)
{
    wrapped = *ops;
    ops->setattr = refuse_setattr;
    ops->mknod = refuse_mknod;
    ops->mkdir = refuse_mkdir;
    ops->create = refuse_create;
    ops->symlink = refuse_symlink;
    ops->link = refuse_link;
    ops->rename = refuse_rename;
    ops->setxattr = refuse_setxattr;
    ops->unlink = ops->rmdir = ops->removexattr = refuse_removal;
    ops->open = open_for_reading;
}
