/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/state/rewind.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "ctl/sync/state/kept_tree.h"

#define EARLIER "rewind.manifest"
#define TREE "rewind.tree"

/* Returns false if the tree is missing. */
static bool find_tree(const struct mirror *m, char ret_name[NAME_MAX])
{
    ssize_t len = readlinkat(m->state_fd, TREE, ret_name, NAME_MAX - 1);

    ret_name[len < 0 ? 0 : len] = 0;
    return walk_exists(m->state_fd, ret_name);
}

bool rewind_exists(const struct mirror *m)
{
    return walk_exists(m->state_fd, MIRROR_REWIND);
}

bool rewind_needs(const struct mirror *m, const char *name)
{
    char tree[NAME_MAX];

    return rewind_exists(m) && find_tree(m, tree) && strcmp(tree, name) == 0;
}

enum status rewind_drop(struct mirror *m, struct error *ret_error)
{
    static const char *const names[] = {MIRROR_REWIND, TREE, EARLIER, MIRROR_DISPLACED};

    for (size_t i = 0; i < COUNT_OF(names); i++)
        RETURN_IF_ERROR(mirror_discard(m, names[i], ret_error));
    return ST_OK;
}

void rewind_note_tree(struct mirror *m, const char *name)
{
    if (rewind_exists(m))
        return;
    unlinkat(m->state_fd, TREE, 0);
    (void)!symlinkat(name, m->state_fd, TREE);
}

static bool replace_link(const struct mirror *m, const char *from, const char *to)
{
    unlinkat(m->state_fd, to, 0);
    return linkat(m->state_fd, from, m->state_fd, to, 0) == 0;
}

/* A commit must succeed on a full disk. Without the record, a return installs the store's tree or proven/. */
void rewind_record(struct mirror *m)
{
    if (!rewind_exists(m) && m->current.count && !m->next.was_empty && !m->next.is_none && replace_link(m, MIRROR_MANIFEST, EARLIER))
        replace_link(m, MIRROR_COMMITTING, MIRROR_REWIND);
}

static bool has_path(int root_fd, const char *path)
{
    const char *name;
    CLEANUP(close_cleanup) int fd = walk_open_parent(root_fd, path, &name);

    return fd >= 0 && walk_exists(fd, name);
}

/* A revert in place expects the entries of the switch, and must not overwrite what others have put where it removed one. */
static bool fits_in_place(struct mirror *m, const struct manifest *last)
{
    CLEANUP(close_cleanup) int root_fd = -1;
    struct error ignored;

    if (mirror_scan(m, &ignored) != ST_OK || m->current.count != last->count)
        return false;
    for (size_t i = 0; i < last->count; i++) {
        const struct manifest_entry *e = &m->current.entries[i];
        if (strcmp(e->path, last->entries[i].path) != 0 || !e->found.mode || S_ISDIR(e->found.mode) != S_ISDIR(e->mode))
            return false;
    }
    root_fd = walk_open_dir(AT_FDCWD, mirror_dir(m));
    for (size_t i = 0; i < last->change_count; i++) {
        const struct local_change *c = &last->changes[i];
        if (c->kind == CHANGE_REMOVE && !manifest_find(last, c->path) && has_path(root_fd, c->path))
            return false;
    }
    return true;
}

/* The inode of DIR tells a repeated revert whether the exchange is undone. A repair may have changed it. */
static void update_root(struct mirror *m, struct manifest *last)
{
    struct error ignored;
    struct stat s;

    if (lstat(mirror_dir(m), &s) < 0 || s.st_ino == last->entries[0].identity.inode)
        return;
    last->entries[0].identity.inode = s.st_ino;
    (void)!mirror_save(m, MIRROR_REWIND, last, &ignored); /* or the revert compares the files after a crash */
}

/* Release 0.5.0 switches without dropping the record, so the record must name the current version. */
bool rewind_load(struct mirror *m, struct manifest *ret_earlier, struct manifest *ret_switch)
{
    char tree[NAME_MAX];
    struct error ignored;

    if (!find_tree(m, tree) || mirror_load(m, MIRROR_REWIND, ret_switch, &ignored) != ST_OK || ret_switch->layout != m->layout ||
        mirror_load(m, EARLIER, ret_earlier, &ignored) != ST_OK || ret_earlier->layout != m->layout ||
        !manifest_has_same_source(ret_switch, &m->current) || manifest_has_same_source(ret_earlier, &m->current))
        return false;
    if (mirror_is_shared(m))
        return fits_in_place(m, ret_switch);
    update_root(m, ret_switch);
    return true;
}

enum status rewind_uncommit(struct mirror *m, const char *to, struct error *ret_error)
{
    char tree[NAME_MAX];

    RETURN_IF_ERROR(kept_tree_save(m, MIRROR_PREVIOUS, NULL, ret_error));
    if (find_tree(m, tree))
        RETURN_IF_ERROR(mirror_replace(m, tree, to, ret_error));
    if (renameat(m->state_fd, EARLIER, m->state_fd, MIRROR_MANIFEST) < 0 && errno != ENOENT)
        return mirror_fail(m, "rename", EARLIER, ret_error);
    return mirror_load(m, MIRROR_MANIFEST, &m->current, ret_error);
}
