/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/cache/cached_name.h"

#include "common/cleanup.h"
#include "common/planted.h"
#include "fsd/cache/readahead.h"
#include "fsd/client/store.h"

static struct ino *find(struct fs *fs, enum ino_kind kind, struct slice key)
{
    return key.len && !fs->store->is_stale ? ino_find(&fs->table, VIEW_PLAIN, kind, key) : NULL;
}

static struct ino *if_known(struct ino *i)
{
    return i && i->known && i->attributes_known ? i : NULL;
}

static bool is_known_plain_file(const struct ino *i)
{
    if (i->view != VIEW_PLAIN || i->kind != INO_FILE)
        return false;
    return i->linked && i->known;
}

static bool has_known_file(const struct fs *fs, struct slice prefix)
{
    for (const struct ino *i = fs->table.ids; i; i = i->by_id.next)
        if (is_known_plain_file(i) && slice_has_prefix(ino_key(i), prefix))
            return true;
    return false;
}

/* An open for writing leaves the inode to its readers, and gives the name an empty one. */
static struct ino *find_file(struct fs *fs, struct slice key)
{
    struct ino *i = find(fs, INO_FILE, key);
    bool is_empty = i && !i->mod_rev && i->attributes_known;
    const struct ino *old = is_empty ? TAILQ_LAST(&i->retirees, ino_list) : NULL;

    if (old && old->known && old->follows) {
        ino_copy_revision(&fs->table, i, old);
        i->known = true;
        ino_hold(i);
        readahead_hold(fs, i); /* the name is being invalidated, which makes some kernels forget the inode */
    }
    return i;
}

struct ino *cached_name_find_directory(struct fs *fs, struct slice prefix)
{
    return if_known(find(fs, INO_DIR, prefix));
}

struct ino *cached_name_find_deferred(struct fs *fs, struct slice key, struct slice prefix)
{
    struct ino *dir = cached_name_find_directory(fs, prefix), *i = dir ? dir : if_known(find(fs, INO_FILE, key));

    return i && i->has_deferred_name ? i : NULL;
}

struct ino *cached_name_find(struct fs *fs, struct slice key, struct slice prefix)
{
    struct ino *dir = find(fs, INO_DIR, prefix);

    /* After any deletion in a directory without a marker, only another key shows that the directory still exists. */
    if (dir && !dir->known && dir->attributes_known)
        dir->known = has_known_file(fs, prefix);
    return if_known(dir && dir->known ? dir : find_file(fs, key));
}

/* The directory may have been renamed since, so only the last component of the key still holds. */
static void invalidate_absent(void *arg, uint64_t dir_id, struct slice key)
{
    struct fs *fs = arg;
    struct ino *dir = ino_by_id(&fs->table, dir_id);
    CLEANUP(buf_fini) struct buf name = {0};
    struct slice component;

    if (!dir)
        return;
    component = slice_behind(key, slice_ends_with_slash(key) ? key.len : ns_parent(key, buf_slice(&fs->root)).len);
    ns_name_of(component, fs_is_top(fs, dir), &name);
    tell_name(&fs->teller, dir, buf_slice(&name), false);
}

void cached_name_drop_absent(struct fs *fs)
{
    if (!fs->teller.loses_invalidations && !PLANTED(gap_keeps_absent_names))
        absent_names_visit(&fs->table.absent, loop_now_ns(fs->loop), invalidate_absent, fs);
    absent_names_clear(&fs->table.absent);
}
