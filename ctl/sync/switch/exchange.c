/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/switch/switch.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "ctl/sync/state/rewind.h"
#include "ctl/sync/state/kept_edits.h"
#include "ctl/sync/state/kept_tree.h"
#include "ctl/sync/switch/retime.h"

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

static bool restores_original(const struct mirror *m)
{
    return m->next.is_none && m->next.entries[0].original;
}

/* The commit moves the original back, but by then DIR no longer has the files to compare it with. */
static void retime_original(struct mirror *m)
{
    CLEANUP(buf_fini) struct buf name = {0};

    mirror_number_name(MIRROR_ORIGINAL, m->next.entries[0].original, &name);
    retime_tree(m, &m->next, buf_text(&name));
}

static bool discards_displaced(const struct mirror *m)
{
    return m->next.is_none || rewind_needs(m, MIRROR_PREVIOUS);
}

enum status exchange_switch(struct mirror *m, struct error *ret_error)
{
    bool is_discarded = !mirror_hides(m) && discards_displaced(m);

    RETURN_IF_ERROR(mirror_check_exchange(m, ret_error));
    if (restores_original(m))
        retime_original(m);
    if (m->current.count && (!m->is_intact || !m->current.rev))
        kept_edits_add_dir(m);
    if (!exchange(m) && !(lift(m) && exchange(m)))
        return fail_rename(m, ret_error);
    RETURN_IF_ERROR(flush_parent(m, ret_error));
    kept_tree_hide(m, MIRROR_BUILD, &m->current);
    kept_edits_add_exchanged(m, is_discarded);
    return ST_OK;
}

static bool is_next_root(const struct mirror *m, int dir_fd, const char *name)
{
    struct stat s;

    return fstatat(dir_fd, name, &s, AT_SYMLINK_NOFOLLOW) == 0 && s.st_ino == m->next.entries[0].identity.inode;
}

static bool is_switched(struct mirror *m)
{
    CLEANUP(scan_fini) struct scan s = {0};

    if (is_next_root(m, AT_FDCWD, buf_text(&m->path)))
        return true;
    if (is_next_root(m, m->state_fd, MIRROR_BUILD) || !walk_exists(m->state_fd, MIRROR_BUILD))
        return false;
    /* DIR was removed, or the inode numbers have changed, as in a copy of the parent. */
    walk_scan(m->state_fd, MIRROR_BUILD, &m->next, &m->yield, &s);
    return s.intact_count < m->next.count;
}

/* Returns whether build/ has only entries of the manifest. */
static bool scan_build(struct mirror *m, struct manifest *manifest)
{
    CLEANUP(scan_fini) struct scan s = {.skips_contents = true, .skips_files = true, .finds_hidden = true};

    return walk_scan(m->state_fd, MIRROR_BUILD, manifest, &m->yield, &s) && !s.foreign_count;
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
    RETURN_IF_ERROR(st);
    return mirror_replace(m, MIRROR_BUILD, MIRROR_ADDED, ret_error);
}

static bool switch_back(struct mirror *m)
{
    const char *path = buf_text(&m->path);
    bool has_earlier = walk_exists(m->state_fd, MIRROR_BUILD);

    if (has_earlier) {
        scan_build(m, &m->current);
        if (!kept_tree_reveal(m, MIRROR_BUILD, &m->current, true))
            return false;
        retime_tree(m, &m->current, MIRROR_BUILD);
    }
    if (!m->is_rewinding)
        kept_edits_add_dir(m);
    if (!has_earlier)
        return renameat(AT_FDCWD, path, m->state_fd, MIRROR_BUILD) == 0;
    return renameat2(m->state_fd, MIRROR_BUILD, AT_FDCWD, path, walk_exists(AT_FDCWD, path) ? RENAME_EXCHANGE : 0) == 0;
}

enum status exchange_revert(struct mirror *m, struct error *ret_error)
{
    if (!return_lifted(m) || (is_switched(m) && !switch_back(m)))
        return fail_rename(m, ret_error);
    RETURN_IF_ERROR(flush_parent(m, ret_error));
    return keep_foreign(m, &m->next, ret_error);
}

/* The directory that the first version displaced replaces the empty DIR. It stays in the state directory if others have filled DIR. */
static enum status restore_original(struct mirror *m, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf name = {0};

    mirror_number_name(MIRROR_ORIGINAL, m->next.entries[0].original, &name);
    if (walk_exists(m->state_fd, buf_text(&name)) &&
        !walk_move((struct place){m->state_fd, buf_text(&name)}, (struct place){AT_FDCWD, buf_text(&m->path)}, &m->yield) &&
        errno != ENOTEMPTY && errno != EEXIST)
        return fail_rename(m, ret_error);
    return flush_parent(m, ret_error);
}

enum status exchange_commit(struct mirror *m, struct error *ret_error)
{
    RETURN_IF_ERROR(keep_foreign(m, &m->current, ret_error));
    if (restores_original(m))
        RETURN_IF_ERROR(restore_original(m, ret_error));
    if (!walk_exists(m->state_fd, MIRROR_BUILD))
        return ST_OK;
    if (discards_displaced(m))
        return mirror_discard(m, MIRROR_BUILD, ret_error);
    rewind_note_tree(m, MIRROR_PREVIOUS);
    kept_tree_hide(m, MIRROR_BUILD, &m->current); /* after a switch by release 0.4.0 */
    RETURN_IF_ERROR(mirror_replace(m, MIRROR_BUILD, MIRROR_PREVIOUS, ret_error));
    kept_tree_save_previous(m);
    return ST_OK;
}
