/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/state/kept_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "ctl/sync/state/kept_edits.h"

static const char *name_manifest(const char *name, char ret_name[NAME_MAX])
{
    snprintf(ret_name, NAME_MAX, "%s.manifest", name);
    return ret_name;
}

static bool load_manifest(struct mirror *m, const char *name, struct manifest *ret_list)
{
    char file[NAME_MAX];
    struct error ignored;

    if (strcmp(name, MIRROR_PREVIOUS) != 0 || !m->previous.count)
        return mirror_load(m, name_manifest(name, file), ret_list, &ignored) == ST_OK;
    manifest_clear(ret_list);
    manifest_swap(ret_list, &m->previous);
    return true;
}

bool kept_tree_load(struct mirror *m, const char *name, struct scan *s, struct manifest *ret_list)
{
    s->finds_hidden = true;
    if (!load_manifest(m, name, ret_list) || (ret_list->count && !walk_scan(m->state_fd, name, ret_list, &m->yield, s)))
        manifest_clear(ret_list);
    scan_fini(s);
    return ret_list->count > 0;
}

enum status kept_tree_save(struct mirror *m, const char *name, const struct manifest *list, struct error *ret_error)
{
    char file[NAME_MAX];

    if (strcmp(name, MIRROR_PREVIOUS) == 0)
        manifest_clear(&m->previous);
    name_manifest(name, file);
    return list ? mirror_save(m, file, list, ret_error) : mirror_discard(m, file, ret_error);
}

/* Hiding sets the change time of a file. Without it, the manifest on disk still describes the tree. */
void kept_tree_save_previous(struct mirror *m)
{
    char file[NAME_MAX];
    bool has_hidden = false;

    for (size_t i = 0; i < m->current.count && !has_hidden; i++)
        has_hidden = m->current.entries[i].is_hidden;
    manifest_clear(&m->previous);
    name_manifest(MIRROR_PREVIOUS, file);
    if (has_hidden || linkat(m->state_fd, MIRROR_MANIFEST, m->state_fd, file, 0) < 0)
        mirror_cache(m, file, &m->current);
}

void kept_tree_remember(struct mirror *m, struct manifest *list)
{
    struct stat s;

    if (list->count && fstatat(m->state_fd, MIRROR_PREVIOUS, &s, AT_SYMLINK_NOFOLLOW) == 0 && s.st_ino == list->entries[0].identity.inode)
        manifest_swap(&m->previous, list);
    manifest_clear(list);
}

bool kept_tree_has_manifest(struct mirror *m, const char *name)
{
    char file[NAME_MAX];

    return walk_exists(m->state_fd, name_manifest(name, file));
}

/* ---- renaming entries ---- */

/* Keeps the directory of the last entry open. */
struct cursor {
    int root_fd, dir_fd;
    const char *path, *name; /* of that entry */
};

static void cursor_move(struct cursor *c, const char *path)
{
    size_t len = c->path ? (size_t)(c->name - c->path) : 0;

    if (c->path && c->dir_fd >= 0 && strncmp(c->path, path, len) == 0 && !strchr(path + len, '/')) {
        c->name = path + len;
    } else {
        walk_close(c->dir_fd);
        c->dir_fd = walk_open_parent(c->root_fd, path, &c->name);
    }
    c->path = path;
}

/* Leaves root_fd open. */
static void cursor_close(struct cursor *c)
{
    walk_close(c->dir_fd);
}

/*
 * Renames the entry from its stored name in one directory to the name for `hides` in another. A rename sets the change time, so an entry that
 * was as recorded gets the new one; any other loses its inode.
 */
static bool rename_entry(struct manifest_entry *e, const struct cursor *from, const struct cursor *to, bool hides)
{
    char old_name[PATH_MAX], new_name[PATH_MAX];
    const char *source = walk_stored_name(from->name, e->is_hidden, old_name), *target = walk_stored_name(to->name, hides, new_name);
    struct stat s;
    bool is_same;

    if (from->dir_fd < 0 || fstatat(from->dir_fd, source, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    is_same = S_ISDIR(e->mode) ? s.st_ino == e->identity.inode : file_identity_matches(&e->identity, &s);
    errno = ENOENT;
    if (S_ISDIR(s.st_mode) != S_ISDIR(e->mode) || renameat(from->dir_fd, source, to->dir_fd, target) < 0)
        return false;
    e->is_hidden = hides;
    if (!is_same)
        e->identity.inode = 0;
    else if (!S_ISDIR(e->mode) && fstatat(to->dir_fd, target, &s, AT_SYMLINK_NOFOLLOW) == 0)
        e->identity.ctime_ns = file_identity_of(&s).ctime_ns;
    return true;
}

/* Returns the number of renames. errno is the last error, or 0. */
static size_t rename_all(struct mirror *m, const char *name, struct manifest *list, bool hides)
{
    CLEANUP(close_cleanup) int root_fd = walk_open_dir(m->state_fd, name);
    CLEANUP(cursor_close) struct cursor c = {.root_fd = root_fd, .dir_fd = -1};
    size_t count = 0;
    int error = 0;

    for (size_t i = 0; c.root_fd >= 0 && i < list->count; i++) {
        struct manifest_entry *e = &list->entries[i];
        if (e->is_hidden == hides || S_ISDIR(e->mode) || !walk_can_hide(e->path))
            continue;
        cursor_move(&c, e->path);
        if (rename_entry(e, &c, &c, hides))
            count++;
        else if (errno != ENOENT)
            error = errno;
        loop_yield_if_due(&m->yield);
    }
    errno = error;
    return count;
}

bool kept_tree_hide(struct mirror *m, const char *name, struct manifest *list)
{
    return mirror_hides(m) && rename_all(m, name, list, true);
}

bool kept_tree_reveal(struct mirror *m, const char *name, struct manifest *list, bool flushes)
{
    size_t count = rename_all(m, name, list, false);

    return !errno && (!count || !flushes || walk_syncfs(m->state_fd, &m->yield));
}

void kept_tree_hide_all(struct mirror *m)
{
    static const char *const names[] = {MIRROR_PREVIOUS, MIRROR_SOURCE, MIRROR_PROVEN};
    CLEANUP(manifest_fini) struct manifest list = {0};
    struct error ignored;

    manifest_init(&list);
    for (size_t i = 0; mirror_hides(m) && i < COUNT_OF(names); i++) {
        if (!kept_tree_load(m, names[i], &(struct scan){.skips_contents = true}, &list))
            walk_hide(m->state_fd, names[i], &m->yield);
        else if (kept_tree_hide(m, names[i], &list))
            (void)!kept_tree_save(m, names[i], &list, &ignored);
    }
}

/* ---- reusing entries ---- */

static bool is_equal(const struct manifest_entry *a, const struct manifest_entry *b)
{
    return a->found.mode == b->found.mode && a->found.uid == b->found.uid && a->found.gid == b->found.gid && a->rights == b->rights &&
           a->withheld == b->withheld && a->revoked == b->revoked && a->identity.mtime_ns == b->identity.mtime_ns &&
           memcmp(a->sha256, b->sha256, sizeof a->sha256) == 0;
}

static void exclude_parent(struct manifest *plan, const char *path)
{
    struct manifest_entry *parent = manifest_find_parent(plan, path);

    if (parent)
        parent->is_reused = false;
}

static void exclude_parents_of_removed(struct manifest *plan, const struct manifest *old)
{
    for (size_t i = 1; i < old->count; i++)
        if (!manifest_find(plan, old->entries[i].path))
            exclude_parent(plan, old->entries[i].path);
}

void kept_tree_plan(struct mirror *m, const char *name, const struct manifest *old, struct manifest *plan)
{
    struct scan s = {.skips_contents = true};
    CLEANUP(manifest_fini) struct manifest list = {0};

    manifest_init(&list);
    if (kept_tree_load(m, name, &s, &list) && strcmp(name, MIRROR_PREVIOUS) == 0)
        kept_edits_add_previous(m, &list);
    if (s.foreign_count)
        manifest_clear(&list);
    exclude_parents_of_removed(plan, &list);
    exclude_parents_of_removed(plan, old);
    plan->entries[0].is_reused = false;
    for (struct manifest_entry *e = plan->entries + plan->count - 1; e > plan->entries; e--) { /* contents before their directory */
        const struct manifest_entry *stored = e->is_reused ? manifest_find(&list, e->path) : NULL;
        e->is_reused = stored && stored->is_intact && is_equal(stored, manifest_find(old, e->path));
        if (e->is_reused)
            manifest_adopt(e, stored);
        else
            exclude_parent(plan, e->path);
    }
}

static bool move_reused(struct mirror *m, const char *name, struct manifest *plan, int build_fd)
{
    CLEANUP(close_cleanup) int root_fd = walk_open_dir(m->state_fd, name);
    CLEANUP(cursor_close) struct cursor from = {.root_fd = root_fd, .dir_fd = -1}, to = {.root_fd = build_fd, .dir_fd = -1};

    for (struct manifest_entry *e = plan->entries; e < plan->entries + plan->count; e++) {
        if (!e->is_reused || manifest_find_parent(plan, e->path)->is_reused)
            continue;
        cursor_move(&from, e->path);
        cursor_move(&to, e->path);
        if (!rename_entry(e, &from, &to, false))
            return false;
        loop_yield_if_due(&m->yield);
    }
    return true;
}

bool kept_tree_take(struct mirror *m, const char *name, struct manifest *plan, int build_fd)
{
    struct error ignored;

    if (kept_tree_save(m, name, NULL, &ignored) != ST_OK || !move_reused(m, name, plan, build_fd))
        return false;
    for (size_t i = 0; i < plan->count; i++)
        if (plan->entries[i].is_hidden)
            exclude_parent(plan, plan->entries[i].path);
    if (!kept_tree_reveal(m, MIRROR_BUILD, plan, false))
        return false;
    for (size_t i = 0; i < plan->count; i++)
        if (plan->entries[i].is_hidden || !plan->entries[i].identity.inode)
            return false;
    return true;
}
