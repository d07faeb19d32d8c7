/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/kernel_name.h"

#include <inttypes.h>

#include "common/cleanup.h"
#include "fsd/client/permitted.h"
#include "fsd/views/leases.h"
#include "fsd/views/watch_path.h"

static bool is_other_in_use(const struct ino *other, const struct ino *i)
{
    if (!other || other == i)
        return false;
    return other->lookups || other->holds;
}

/* Returns whether the name may lead to another file or directory by now, such as one that is not committed yet. */
static bool is_taken(struct fs *fs, const struct ino *i)
{
    struct slice key = slice_of(ino_key(i).data, ino_key(i).len - (i->kind == INO_DIR));
    CLEANUP(buf_fini) struct buf prefix = {0};

    buf_append_slice(&prefix, key);
    buf_append_byte(&prefix, '/');
    return is_other_in_use(ino_find(&fs->table, i->view, INO_FILE, key), i) ||
           is_other_in_use(ino_find(&fs->table, i->view, INO_DIR, buf_slice(&prefix)), i);
}

static bool can_probe(struct fs *fs, enum ino_kind kind, struct slice key)
{
    if (key.len <= buf_len(&fs->root) || !key.data[0])
        return false;
    if (kind == INO_DIR)
        return permitted_directory(fs, key);
    return !slice_ends_with_slash(key) && permitted_key(fs, key);
}

/* For a name that mirrors the tree. key is its key or prefix in the store, with which the inode's key ends. */
static bool find_in_tree(struct fs *fs, const struct ino *i, struct slice key, struct kernel_name *name)
{
    const struct ino *plain = ino_find(&fs->table, VIEW_PLAIN, i->kind, key), *dir;
    struct slice parent = ns_parent(key, buf_slice(&fs->root)), component;
    CLEANUP(buf_fini) struct buf text = {0};

    if (plain && plain->known)
        return false;
    if (!can_probe(fs, i->kind, key) || is_taken(fs, i))
        return false;
    component = slice_behind(key, parent.len);
    dir = ino_find(&fs->table, i->view, INO_DIR, slice_of(ino_key(i).data, ino_key(i).len - component.len));
    if (!dir)
        return false;
    name->dir_id = dir->id;
    buf_append_slice(&name->key, key);
    if (i->kind == INO_DIR) {
        ns_prefix_end(key, &name->end);
        component.len--;
    }
    ns_name_of(component, parent.len == buf_len(&fs->root), &text);
    if (i->view == VIEW_WATCH)
        watch_path_escape_name(buf_slice(&text), &name->text);
    else
        name->text = TAKE(text);
    return true;
}

/* For .revisions/N and .watch/%since/N. The names below them go with them. */
static bool find_revision(struct fs *fs, const struct ino *i, struct slice key, int64_t rev, struct kernel_name *name)
{
    if (i->kind != INO_DIR || key.len != buf_len(&fs->root))
        return false;
    name->dir_id = i->parent_id;
    name->source = SOURCE_REVISION;
    name->number = rev ? rev : 1; /* a request takes 0 for the newest revision */
    buf_printf(&name->text, "%" PRId64, rev);
    return true;
}

static bool find_in_watch(struct fs *fs, const struct ino *i, struct kernel_name *name)
{
    struct watch_path path = watch_path_decode(ino_key(i));

    if (path.kind != WATCH_PATH_NAME)
        return false;
    if (path.since == SINCE_NOW)
        return find_in_tree(fs, i, path.key, name);
    return find_revision(fs, i, path.key, path.since, name);
}

static bool find_in_leases(struct fs *fs, const struct ino *i, struct kernel_name *name)
{
    struct lease_path path = lease_path_of(i);

    if (path.place == LEASES_KEYS)
        return find_in_tree(fs, i, path.rest, name);
    if (path.place != LEASES_ONE || is_taken(fs, i))
        return false;
    name->dir_id = i->parent_id;
    buf_append_slice(&name->text, path.name);
    if (lease_name_is_id(path.name)) {
        name->source = SOURCE_LEASE_ID;
        return lease_parse_id(path.name, &name->number);
    }
    lease_name_key(path.name, &name->key);
    return true;
}

bool kernel_name_find_doubtful(struct fs *fs, const struct ino *i, struct kernel_name *name)
{
    if (!i->lookups || i->holds)
        return false;
    if (i->view->rev)
        return find_revision(fs, i, ino_key(i), i->view->rev, name);
    if (i->view == VIEW_WATCH)
        return find_in_watch(fs, i, name);
    if (i->view == VIEW_LEASES)
        return find_in_leases(fs, i, name);
    if (i->linked && i->known)
        return false;
    return i->view->shows_tree && find_in_tree(fs, i, ino_key(i), name);
}

void kernel_name_fini(struct kernel_name *name)
{
    buf_fini(&name->text);
    buf_fini(&name->key);
    buf_fini(&name->end);
}
