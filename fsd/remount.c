/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/remount.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <unistd.h>

#include "common/cleanup.h"

#define OPTION_BYTES 8000
#define BACKUP_OPTION "backup" /* no option of the command line; the mount of a backup reports it */

/* After an upgrade the two processes are of different releases, so these numbers keep their meaning. */
#define IOCTL_TYPE 0xE7
#define IOCTL_HAS_OPTION _IOW(IOCTL_TYPE, 1, char[OPTION_BYTES]) /* returns 1 or 0 */
#define IOCTL_SET_READ_ONLY _IO(IOCTL_TYPE, 2)
#define IOCTL_SET_WRITABLE _IO(IOCTL_TYPE, 3)

/* ---- the running process ---- */

static struct fuse_lowlevel_ops wrapped;
static const struct mount_conf *running;

static bool has_option(const struct fs *fs, struct slice option)
{
    CLEANUP(buf_fini) struct buf list = {0};
    bool is_found = fs->options.read_only && slice_is(option, "ro");

    is_found |= running->is_backup && slice_is(option, BACKUP_OPTION);
    mount_list_fixed_options(running, &list);
    for (struct slice rest = buf_slice(&list); rest.len && !is_found;)
        is_found = slice_equal(slice_cut_at(&rest, 0), option);
    return is_found;
}

static void on_ioctl(fuse_req_t req, fuse_ino_t id, unsigned cmd, void *arg, struct fuse_file_info *fi, unsigned flags, const void *in,
                     size_t in_size, size_t out_size)
{
    struct fs *fs = fs_of(req);
    bool is_root = fuse_req_ctx(req)->uid == 0;
    bool sets_access = cmd == IOCTL_SET_READ_ONLY || cmd == IOCTL_SET_WRITABLE;

    if (is_root && cmd == IOCTL_HAS_OPTION && in_size) {
        fuse_reply_ioctl(req, has_option(fs, slice_of(in, strnlen(in, in_size))), NULL, 0);
    } else if (is_root && !fs->options.inotify && sets_access) {
        fs->options.read_only = cmd == IOCTL_SET_READ_ONLY;
        fuse_reply_ioctl(req, 0, NULL, 0);
    } else {
        wrapped.ioctl(req, id, cmd, arg, fi, flags, in, in_size, out_size);
    }
}

void remount_wrap(struct fuse_lowlevel_ops *ops, const struct mount_conf *c)
{
    wrapped = *ops;
    running = c;
    ops->ioctl = on_ioctl;
}

/* ---- the remounting process ---- */

/* Returns 1 if the running mount has the option, 0 if not, and -1 on failure. */
static int query_option(int fd, const char *option)
{
    char text[OPTION_BYTES] = "";

    snprintf(text, sizeof text, "%s", option);
    return ioctl(fd, IOCTL_HAS_OPTION, text);
}

static enum status refuse(const struct mount_conf *c, const char *option, struct error *ret_error)
{
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s: a remount cannot set -o %s; unmount it and mount it again, or restart its unit",
                     c->dir, option);
}

static enum status check_fixed_options(const struct mount_conf *c, int fd, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf list = {0};

    mount_list_fixed_options(c, &list);
    for (struct slice rest = buf_slice(&list); rest.len;) {
        const char *option = (const char *)slice_cut_at(&rest, 0).data;
        if (query_option(fd, option) != 1)
            return refuse(c, option, ret_error);
    }
    return ST_OK;
}

static enum status change_flags(const struct mount_conf *c, int fd, struct error *ret_error)
{
    int has_inotify = query_option(fd, "inotify");
    unsigned long flags = MS_REMOUNT | MS_NOSUID | MS_NODEV;
    unsigned long set_access = c->fs.read_only ? IOCTL_SET_READ_ONLY : IOCTL_SET_WRITABLE;

    if (has_inotify < 0)
        return error_set(ret_error, ST_IO, "%s: cannot remount a raftfs that is older than 0.8.0; unmount it and mount it again", c->dir);
    if (check_fixed_options(c, fd, ret_error) != ST_OK)
        return ST_BAD_ARGUMENT;
    if (!c->fs.read_only && query_option(fd, BACKUP_OPTION) == 1)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the mount of a backup is always read-only; copy the files that you need", c->dir);
    /* The kernel lists such a mount as rw, so mount(8) may pass rw although the user has not asked for it. */
    if (has_inotify && query_option(fd, "ro") != c->fs.read_only)
        return refuse(c, c->fs.read_only ? "ro on a mount with inotify" : "rw on a mount with ro and inotify", ret_error);
    flags |= c->fs.read_only && !has_inotify ? MS_RDONLY : 0;
    flags |= mount_has_option(c, "noexec") ? MS_NOEXEC : 0;
    flags |= mount_has_option(c, "noatime") ? MS_NOATIME : MS_RELATIME;
    if (mount(NULL, c->dir, NULL, flags, NULL) < 0 || (!has_inotify && ioctl(fd, set_access, NULL) < 0))
        return error_set(ret_error, ST_IO, "%s: cannot remount: %s", c->dir,
                         errno == EBUSY ? "a file is open for writing; close it first" : strerror(errno));
    return ST_OK;
}

enum status remount_run(const struct mount_conf *c, struct error *ret_error)
{
    char path[PATH_MAX];
    CLEANUP(close_cleanup) int fd = -1;

    if (geteuid() != 0)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: only root can remount; unmount it and mount it again", c->dir);
    snprintf(path, sizeof path, "%s/.status", c->dir);
    fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return error_set(ret_error, ST_IO, "%s: %s; -o remount needs a running raftfs mount that root can access", path, strerror(errno));
    return change_flags(c, fd, ret_error);
}
