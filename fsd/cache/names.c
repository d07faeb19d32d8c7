/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/cache/names.h"

#include "common/cleanup.h"
#include "fsd/client/store.h"
#include "fsd/client/watch.h"

/* Returns the directory that lists the key, or NULL, and the key's name there. */
static struct ino *parent_and_name(struct fs *fs, struct slice key, struct buf *ret_name)
{
    struct slice root = buf_slice(&fs->root), parent = ns_parent(key, root);
    struct slice component = slice_of(key.data + parent.len, key.len - parent.len);

    if (slice_ends_with_slash(component))
        component.len--;
    buf_clear(ret_name);
    ns_name_of(component, parent.len == root.len, ret_name);
    return ino_find(&fs->table, VIEW_PLAIN, INO_DIR, parent);
}

struct ino *names_find_directory(struct fs *fs, struct slice key)
{
    CLEANUP(buf_fini) struct buf prefix = {0};

    buf_append_slice(&prefix, key);
    if (!slice_ends_with_slash(key))
        buf_append_byte(&prefix, '/');
    return ino_find(&fs->table, VIEW_PLAIN, INO_DIR, buf_slice(&prefix));
}

/* i may be NULL. See fsd/tree/overtaken_name.h. */
static void note_expiry(struct fs *fs, struct ino *i)
{
    if (!i)
        return;
    i->has_deferred_name = false;
    i->may_keep_name = i->revalidated_ns && loop_now_ns(fs->loop) - i->revalidated_ns < LATELY_NS;
}

/* A directory that the kernel has forgotten keeps its inode and its listing while something holds it. */
void names_expire(struct fs *fs, struct slice key, bool listing)
{
    CLEANUP(buf_fini) struct buf name = {0};
    struct ino *parent = parent_and_name(fs, key, &name), *dir = names_find_directory(fs, key);

    note_expiry(fs, dir);
    note_expiry(fs, ino_find(&fs->table, VIEW_PLAIN, INO_FILE, key));
    if (slice_ends_with_slash(key)) /* a directory hides the file of its name */
        note_expiry(fs, ino_find(&fs->table, VIEW_PLAIN, INO_FILE, slice_of(key.data, key.len - 1)));
    if (ino_is_in_kernel(parent))
        tell_name(&fs->teller, parent, buf_slice(&name), ino_is_in_kernel(dir));
    if (parent && listing)
        tell_listing(&fs->teller, parent);
    if (ino_is_in_kernel(dir)) /* The key's own value has a name in the directory of the same name. */
        tell_name(&fs->teller, dir, slice_of_text(slice_ends_with_slash(key) ? "%empty" : "%value"), false);
    if (dir && listing)
        tell_listing(&fs->teller, dir);
}

/* Returns the deepest directory above the key whose parent may have an inode. Hashing each deeper one would take quadratic time. */
static struct slice deepest_directory(const struct fs *fs, struct slice key)
{
    struct slice root = buf_slice(&fs->root), dir = ns_parent(key, root);

    while (dir.len > root.len && ns_parent(dir, root).len > fs->table.dir_key_bytes_max)
        dir = ns_parent(dir, root);
    return dir;
}

static void check_listed(struct fs *fs, struct slice dir, int64_t rev)
{
    struct slice above = ns_parent(dir, buf_slice(&fs->root));
    struct ino *parent = ino_find(&fs->table, VIEW_PLAIN, INO_DIR, above);
    const struct listing *l = parent ? parent->listing : NULL;
    const struct child *c;

    if (!l || !l->is_loaded || l->rev >= rev)
        return;
    c = listing_find(l, slice_of(dir.data + above.len, dir.len - above.len - 1));
    if (!c || !c->dir)
        tell_listing(&fs->teller, parent);
}

/* A response can show a new key, or a directory above it, before its event. Older listings then still lack the new directories. */
void names_check_listings(struct fs *fs, struct slice key, int64_t rev)
{
    struct slice root = buf_slice(&fs->root);

    if (key.len > root.len && slice_ends_with_slash(key))
        check_listed(fs, key, rev);
    for (struct slice dir = deepest_directory(fs, key); dir.len > root.len; dir = ns_parent(dir, root))
        check_listed(fs, dir, rev);
}

/* A directory that is known to exist did not come with the key, and one that has a marker does not go with it. */
void names_change_directories(struct fs *fs, struct slice key, bool came, int64_t rev)
{
    struct slice root = buf_slice(&fs->root);

    for (struct slice dir = deepest_directory(fs, key); dir.len > root.len; dir = ns_parent(dir, root)) {
        struct ino *i = ino_find(&fs->table, VIEW_PLAIN, INO_DIR, dir);
        bool is_ahead = i && i->known && i->attributes_rev >= rev;
        if (came && is_ahead)
            continue;
        if (i && i->known && (came || i->marked))
            return;
        if (i)
            i->known = came && fs_watch_is_up(fs); /* otherwise nothing would report its replacement */
        names_expire(fs, dir, true);
    }
}

void names_doubt_directory(struct fs *fs, struct slice prefix)
{
    struct ino *dir = names_find_directory(fs, prefix);

    if (!dir || !dir->may_keep_name)
        return;
    dir->attributes_known = false;
    tell_attr(&fs->teller, dir);
}

void names_note_path(struct fs *fs, struct slice key, int64_t rev)
{
    heard_note_path(&fs->store->heard, key, buf_len(&fs->root), rev);
}

void names_add_key(struct fs *fs, struct slice key, int64_t rev)
{
    names_note_path(fs, key, rev);
    names_expire(fs, key, true);
    names_change_directories(fs, key, true, rev);
    names_check_listings(fs, key, rev);
}

enum renumbering names_renumber_if_due(struct fs *fs, struct ino *i, int32_t pid)
{
    enum renumbering result = renumbering_apply(&fs->table, i, pid, loop_now_ns(fs->loop));
    struct ino *dir = result == RENUMBERING_DONE ? ino_by_id(&fs->table, i->parent_id) : NULL;

    if (dir)
        tell_pages(&fs->teller, dir); /* the kernel's listing has the old number */
    return result;
}
