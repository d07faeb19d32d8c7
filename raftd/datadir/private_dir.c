/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/datadir/private_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/file.h"

static enum status fail(const char *path, const char *what, struct error *ret_error)
{
    return error_set(ret_error, ST_IO, "%s: %s: %s", path, what, strerror(errno));
}

/* A new file system counts as empty. */
static bool is_empty(const char *path)
{
    DIR *dir = opendir(path);
    const struct dirent *e;
    bool is_end;

    if (!dir)
        return false;
    while ((e = file_next(dir)) && strcmp(e->d_name, "lost+found") == 0)
        continue;
    is_end = !e && !errno;
    closedir(dir);
    return is_end;
}

static enum status check_owner(const char *path, int fd, const struct stat *s, struct error *ret_error)
{
    struct stat parent;

    if (s->st_uid == geteuid() || s->st_uid == 0)
        return ST_OK;
    if (geteuid() != 0 && fstatat(fd, "..", &parent, 0) == 0 && !(parent.st_mode & S_ISVTX))
        return ST_OK;
    return error_set(
        ret_error, ST_BAD_ARGUMENT,
        "%s: the data directory belongs to user %u, but this process runs as user %u; start it as the owner, or chown the directory", path,
        s->st_uid, geteuid());
}

static bool is_exposed(const struct stat *s, enum private_dir_kind kind)
{
    mode_t harmful = kind == PRIVATE_DIR_NAMED ? S_IWGRP | S_IWOTH : S_IRWXG | S_IRWXO;

    if (s->st_gid == getegid() || group_member(s->st_gid))
        harmful &= S_IRWXO;
    return s->st_mode & harmful;
}

static void note(char first[PATH_MAX], const char *path)
{
    if (!*first)
        snprintf(first, PATH_MAX, "%s", path);
}

/* Updates *s. Only the owner can change the mode, and some file systems, such as SMB, ignore the change. */
static bool restrict_to_owner(int fd, struct stat *s)
{
    if (fchmod(fd, s->st_mode & (S_ISGID | S_IRWXU)) != 0 || fstat(fd, s) != 0)
        return false;
    return !(s->st_mode & (S_IRWXG | S_IRWXO));
}

static enum status protect(const char *path, int fd, enum private_dir_kind kind, struct privacy *privacy, struct error *ret_error)
{
    struct stat s;
    enum status st;

    if (fstat(fd, &s) < 0)
        return fail(path, "cannot stat the data directory", ret_error);
    st = check_owner(path, fd, &s, ret_error);
    if (st != ST_OK || !(s.st_mode & (S_IRWXG | S_IRWXO)))
        return st;
    if ((kind == PRIVATE_DIR_MEMBER || is_empty(path)) && restrict_to_owner(fd, &s))
        note(privacy->restricted, path);
    else if (is_exposed(&s, kind))
        note(privacy->exposed, path);
    return ST_OK;
}

enum status private_dir_open(const char *path, enum private_dir_kind kind, struct privacy *privacy, int *ret_fd, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = -1;
    char target;

    if (mkdir(path, S_IRWXU) < 0 && errno != EEXIST)
        return fail(path,
                    errno == ENOENT ? "cannot create the data directory; create its parent directory first"
                                    : "cannot create the data directory",
                    ret_error);
    if (readlink(path, &target, 1) >= 0)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the data directory is a symbolic link; use its target (readlink -f %s)", path,
                         path);
    fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 && errno == EACCES)
        return error_set(ret_error, ST_IO, "%s: cannot open the directory: %s; chown it to user %u, or in Kubernetes set fsGroup", path,
                         strerror(errno), geteuid());
    if (fd < 0)
        return fail(path, "cannot open the directory", ret_error);
    RETURN_IF_ERROR(protect(path, fd, kind, privacy, ret_error));
    *ret_fd = fd_take(&fd);
    return ST_OK;
}
