/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/switch/switch.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "ctl/sync/state/rewind.h"
#include "ctl/sync/state/kept_tree.h"

#define LIFTED "lifted"

static enum status fail_rename(struct mirror *m, struct error *ret_error)
{
    const char *advice = "";

    if (errno == EBUSY || errno == EXDEV)
        advice = "; it is or contains a mount point, so pass --in-place";
    else if (errno == EINVAL || errno == ENOSYS)
        advice = "; its file system cannot exchange directories, so pass --in-place";
    else if (errno == EACCES || errno == EPERM)
        advice = "; sync needs write access to it and to its parent";
    return error_set(ret_error, ST_IO, "cannot replace %s: %s%s", buf_text(&m->path), strerror(errno), advice);
}

static enum status flush_parent(struct mirror *m, struct error *ret_error)
{
    if (walk_flush_dir(AT_FDCWD, buf_text(&m->parent)))
        return ST_OK;
    return error_set(ret_error, ST_IO, "cannot flush %s to disk: %s", buf_text(&m->parent), strerror(errno));
}

static bool exchange(struct mirror *m)
{
    return renameat2(m->state_fd, MIRROR_BUILD, AT_FDCWD, buf_text(&m->path), m->next.was_empty ? 0 : RENAME_EXCHANGE) == 0;
}

static bool return_lifted(struct mirror *m)
{
    return !walk_exists(m->state_fd, LIFTED) ||
           walk_move((struct place){m->state_fd, LIFTED}, (struct place){AT_FDCWD, buf_text(&m->path)}, &m->yield);
}

/* overlayfs cannot rename a directory of a container's image. Moving its entries out and back makes it a directory of the container. */
static bool lift(struct mirror *m)
{
    struct statfs fs;

    if (errno != EXDEV || fstatfs(m->state_fd, &fs) < 0 || fs.f_type != OVERLAYFS_SUPER_MAGIC)
        return false;
    return walk_move((struct place){AT_FDCWD, buf_text(&m->path)}, (struct place){m->state_fd, LIFTED}, &m->yield) && return_lifted(m);
}

enum status exchange_switch(struct mirror *m, struct error *ret_error)
{
    enum status st = mirror_check_exchange(m, ret_error);

    if (st == ST_OK && !exchange(m) && !(lift(m) && exchange(m)))
        st = fail_rename(m, ret_error);
    if (st == ST_OK)
        st = flush_parent(m, ret_error);
    if (st == ST_OK)
        kept_tree_hide(m, MIRROR_BUILD, &m->current);
    return st;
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
    walk_scan(m->state_fd, MIRROR_BUILD, &m->next, &m->yield, &s);
    scan_fini(&s);
    return s.intact_count < m->next.count;
}

/* Returns whether build/ has only entries of the manifest. */
static bool scan_build(struct mirror *m, struct manifest *manifest)
{
    struct scan s = {.skips_contents = true, .skips_files = true, .finds_hidden = true};
    bool is_own = walk_scan(m->state_fd, MIRROR_BUILD, manifest, &m->yield, &s) && !s.foreign_count;

    scan_fini(&s);
    return is_own;
}

/* Moves build/ away if it has entries that the manifest lacks. Only those that were added to a DIR under --force expire. */
static enum status keep_foreign(struct mirror *m, struct manifest *manifest, struct error *ret_error)
{
    enum status st;

    if (scan_build(m, manifest))
        return ST_OK;
    if (!kept_tree_reveal(m, MIRROR_BUILD, manifest, false))
        return mirror_fail(m, "rename the files of", MIRROR_BUILD, ret_error);
    if (manifest->layout != LAYOUT_EXCHANGE || !m->options.is_forced) /* a shared DIR has the files of packages */
        return mirror_keep(m, MIRROR_BUILD, MIRROR_ORIGINAL, ret_error);
    st = rewind_needs(m, MIRROR_ADDED) ? rewind_drop(m, ret_error) : ST_OK;
    rewind_note_tree(m, MIRROR_ADDED);
    return st == ST_OK ? mirror_replace(m, MIRROR_BUILD, MIRROR_ADDED, ret_error) : st;
}

static bool switch_back(struct mirror *m)
{
    const char *path = buf_text(&m->path);

    if (!walk_exists(m->state_fd, MIRROR_BUILD))
        return renameat(AT_FDCWD, path, m->state_fd, MIRROR_BUILD) == 0;
    scan_build(m, &m->current);
    if (!kept_tree_reveal(m, MIRROR_BUILD, &m->current, true))
        return false;
    return renameat2(m->state_fd, MIRROR_BUILD, AT_FDCWD, path, walk_exists(AT_FDCWD, path) ? RENAME_EXCHANGE : 0) == 0;
}

enum status exchange_revert(struct mirror *m, struct error *ret_error)
{
    enum status st = !return_lifted(m) || (is_switched(m) && !switch_back(m)) ? fail_rename(m, ret_error) : flush_parent(m, ret_error);

    return st == ST_OK ? keep_foreign(m, &m->next, ret_error) : st;
}

/* The directory that the first version displaced replaces the empty DIR. It stays in the state directory if others have filled DIR. */
static enum status restore_original(struct mirror *m, struct error *ret_error)
{
    struct buf name = {0};
    enum status st = ST_OK;

    mirror_number_name(MIRROR_ORIGINAL, m->next.entries[0].original, &name);
    if (walk_exists(m->state_fd, buf_text(&name)) &&
        !walk_move((struct place){m->state_fd, buf_text(&name)}, (struct place){AT_FDCWD, buf_text(&m->path)}, &m->yield) &&
        errno != ENOTEMPTY && errno != EEXIST)
        st = fail_rename(m, ret_error);
    buf_fini(&name);
    return st == ST_OK ? flush_parent(m, ret_error) : st;
}

enum status exchange_commit(struct mirror *m, struct error *ret_error)
{
    enum status st = keep_foreign(m, &m->current, ret_error);

    if (st == ST_OK && m->next.is_none && m->next.entries[0].original)
        st = restore_original(m, ret_error);
    if (st != ST_OK || !walk_exists(m->state_fd, MIRROR_BUILD))
        return st;
    if (m->next.is_none || rewind_needs(m, MIRROR_PREVIOUS))
        return mirror_discard(m, MIRROR_BUILD, ret_error);
    rewind_note_tree(m, MIRROR_PREVIOUS);
    kept_tree_hide(m, MIRROR_BUILD, &m->current); /* after a switch by release 0.4.0 */
    st = mirror_replace(m, MIRROR_BUILD, MIRROR_PREVIOUS, ret_error);
    if (st == ST_OK)
        kept_tree_save_previous(m);
    return st;
}
