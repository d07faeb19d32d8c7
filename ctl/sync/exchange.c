/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/switch.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "ctl/sync/reuse.h"

#define ADDED "added"

static enum status fail_rename(struct mirror *m, struct error *ret_error)
{
    const char *advice = "";

    if (errno == EBUSY || errno == EXDEV)
        advice = "; it is a mount point or part of a container's image, so pass --in-place";
    else if (errno == EINVAL || errno == ENOSYS)
        advice = "; its file system cannot exchange directories, so pass --in-place";
    else if (errno == EACCES || errno == EPERM)
        advice = "; sync needs write access to it and to its parent";
    return error_set(ret_error, ST_IO, "cannot replace %s: %s%s", buf_text(&m->path), strerror(errno), advice);
}

static enum status flush_parent(struct mirror *m, struct error *ret_error)
{
    int fd = walk_open_dir(AT_FDCWD, buf_text(&m->parent));
    bool is_ok = fd >= 0 && fsync(fd) == 0;

    walk_close(fd);
    return is_ok ? ST_OK : error_set(ret_error, ST_IO, "cannot flush %s to disk: %s", buf_text(&m->parent), strerror(errno));
}

enum status exchange_switch(struct mirror *m, struct error *ret_error)
{
    /* A plain rename also replaces an empty directory of a container's image, which overlayfs cannot exchange. */
    if (renameat2(m->state_fd, MIRROR_BUILD, AT_FDCWD, buf_text(&m->path), m->next.was_empty ? 0 : RENAME_EXCHANGE) < 0)
        return fail_rename(m, ret_error);
    return flush_parent(m, ret_error);
}

static bool is_next_root(const struct mirror *m, int dir_fd, const char *name)
{
    struct stat s;

    return fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0 && s.st_ino == m->next.entries[0].identity.inode;
}

static bool is_switched(struct mirror *m)
{
    struct scan s = {0};

    if (is_next_root(m, AT_FDCWD, buf_text(&m->path)))
        return true;
    if (is_next_root(m, m->state_fd, MIRROR_BUILD) || !walk_exists(m->state_fd, MIRROR_BUILD))
        return false;
    /* DIR was removed, or the inode numbers have changed, as in a copy of the parent. */
    walk_scan(m->state_fd, MIRROR_BUILD, &m->next, &m->pulse, &s);
    buf_fini(&s.first_foreign);
    return s.intact_count < m->next.count;
}

/* Moves build/ away if it has entries that the manifest lacks. Only those that were added to a DIR under --force expire. */
static enum status keep_foreign(struct mirror *m, struct manifest *manifest, struct error *ret_error)
{
    struct scan s = {.skips_contents = true};
    bool is_own = walk_scan(m->state_fd, MIRROR_BUILD, manifest, &m->pulse, &s) && !s.foreign_count;

    buf_fini(&s.first_foreign);
    if (is_own)
        return ST_OK;
    if (manifest->layout == LAYOUT_EXCHANGE && m->options.is_forced) /* a shared DIR has the files of packages */
        return mirror_replace(m, MIRROR_BUILD, ADDED, ret_error);
    return mirror_keep(m, MIRROR_BUILD, MIRROR_ORIGINAL, ret_error);
}

static bool switch_back(struct mirror *m)
{
    const char *path = buf_text(&m->path);

    if (!walk_exists(m->state_fd, MIRROR_BUILD))
        return renameat(AT_FDCWD, path, m->state_fd, MIRROR_BUILD) == 0;
    return renameat2(m->state_fd, MIRROR_BUILD, AT_FDCWD, path, walk_exists(AT_FDCWD, path) ? RENAME_EXCHANGE : 0) == 0;
}

enum status exchange_revert(struct mirror *m, struct error *ret_error)
{
    enum status st = is_switched(m) && !switch_back(m) ? fail_rename(m, ret_error) : flush_parent(m, ret_error);

    return st == ST_OK ? keep_foreign(m, &m->next, ret_error) : st;
}

enum status exchange_commit(struct mirror *m, struct error *ret_error)
{
    enum status st = keep_foreign(m, &m->current, ret_error);

    reuse_remember(m);
    return st == ST_OK && walk_exists(m->state_fd, MIRROR_BUILD) ? mirror_replace(m, MIRROR_BUILD, MIRROR_PREVIOUS, ret_error) : st;
}
