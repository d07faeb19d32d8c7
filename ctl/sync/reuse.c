/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/reuse.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#define PREVIOUS_MANIFEST "previous.manifest"

void reuse_remember(struct mirror *m)
{
    unlinkat(m->state_fd, PREVIOUS_MANIFEST, 0);
    (void)!linkat(m->state_fd, MIRROR_MANIFEST, m->state_fd, PREVIOUS_MANIFEST, 0);
}

/* The copy of a link does not keep its modification time. */
static bool is_equal(const struct manifest_entry *a, const struct manifest_entry *b)
{
    return a->found.mode == b->found.mode && a->found.uid == b->found.uid && a->found.gid == b->found.gid &&
           (S_ISLNK(a->mode) || a->identity.mtime_ns == b->identity.mtime_ns) && memcmp(a->sha256, b->sha256, sizeof a->sha256) == 0;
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

void reuse_plan(struct mirror *m, struct manifest *plan)
{
    struct scan s = {.skips_contents = true};
    struct manifest previous;
    struct error ignored;

    manifest_init(&previous);
    if (mirror_load(m, PREVIOUS_MANIFEST, &previous, &ignored) != ST_OK ||
        !walk_scan(m->state_fd, MIRROR_PREVIOUS, &previous, &m->pulse, &s) || s.foreign_count)
        manifest_clear(&previous);
    exclude_parents_of_removed(plan, &previous);
    exclude_parents_of_removed(plan, &m->current);
    plan->entries[0].is_reused = false;
    for (struct manifest_entry *e = plan->entries + plan->count - 1; e > plan->entries; e--) { /* contents before their directory */
        const struct manifest_entry *old = e->is_reused ? manifest_find(&previous, e->path) : NULL;
        e->is_reused = old && old->is_intact && is_equal(old, manifest_find(&m->current, e->path));
        if (e->is_reused)
            manifest_adopt(e, old);
        else
            exclude_parent(plan, e->path);
    }
    manifest_fini(&previous);
    buf_fini(&s.first_foreign);
}

/* A rename sets the change time. Any other difference is a write since the scan. */
static bool move_entry(struct manifest_entry *e, int from_fd, int to_fd, const char *name)
{
    struct stat s;

    if (renameat2(from_fd, name, to_fd, name, RENAME_NOREPLACE) < 0 || fstatat(to_fd, name, &s, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    if (S_ISDIR(e->mode))
        return S_ISDIR(s.st_mode) && s.st_ino == e->identity.inode;
    e->identity.ctime_ns = file_identity_of(&s).ctime_ns;
    return s.st_mode == e->mode && file_identity_matches(&e->identity, &s);
}

bool reuse_move(struct mirror *m, struct manifest *plan, int build_fd)
{
    int previous_fd = walk_open_dir(m->state_fd, MIRROR_PREVIOUS), from_fd = -1, to_fd = -1;
    const struct manifest_entry *open_parent = NULL;
    size_t name_offset = 0;
    bool is_ok = true;

    for (struct manifest_entry *e = plan->entries; is_ok && e < plan->entries + plan->count; e++) {
        const struct manifest_entry *parent = e->is_reused ? manifest_find_parent(plan, e->path) : NULL;
        if (!parent || parent->is_reused)
            continue;
        if (parent != open_parent) {
            const char *name;
            walk_close(from_fd);
            walk_close(to_fd);
            from_fd = walk_open_parent(previous_fd, e->path, &name);
            to_fd = walk_open_parent(build_fd, e->path, &name);
            name_offset = (size_t)(name - e->path);
            open_parent = parent;
        }
        is_ok = move_entry(e, from_fd, to_fd, e->path + name_offset);
        pulse_beat(&m->pulse);
    }
    walk_close(from_fd);
    walk_close(to_fd);
    walk_close(previous_fd);
    return is_ok;
}
