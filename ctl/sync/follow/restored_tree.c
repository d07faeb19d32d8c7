/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/follow/restored_tree.h"

#include "common/cleanup.h"
#include "ctl/tree/editor_files.h"
#include "ctl/tree/entry.h"
#include "ctl/tree/note.h"
#include "ctl/tree/path.h"
#include "proto/attributes.h"

int64_t restored_tree_write_rev(const struct listing *l, struct slice key)
{
    const Mvccpb__KeyValue *file = key_set_find(&l->keys, key), *attributes;
    CLEANUP(buf_fini) struct buf name = {0};

    if (!file)
        return 0;
    attributes_key(false, key, &name);
    attributes = key_set_find(&l->keys, buf_slice(&name));
    return attributes && attributes->mod_revision > file->mod_revision ? attributes->mod_revision : file->mod_revision;
}

static bool is_published(const struct restored_tree *t, struct slice directory)
{
    CLEANUP(buf_fini) struct buf key = {0};
    CLEANUP(arena_fini) struct arena arena = {0};
    const Mvccpb__KeyValue *stamp;
    struct note n;

    arena_init(&arena);
    attributes_stamp_key(directory, &key);
    stamp = key_set_find(&t->listing->keys, buf_slice(&key));
    return stamp && stamp->mod_revision >= t->rev && note_decode(stamp, &arena, &n);
}

static bool is_in_published_subdirectory(const struct restored_tree *t, struct slice key)
{
    for (struct slice directory = limit_depth(parent_prefix(key)); directory.len > t->prefix.len; directory = parent_prefix(directory))
        if (is_published(t, directory))
            return true;
    return false;
}

/* The note of a parent is not in the listing, and a later write can replace the tree's own. But such a publication has written every file. */
bool restored_tree_is_renewed(const struct restored_tree *t)
{
    const struct listing *l = t->listing;
    bool has_other_write = false;

    if (is_published(t, t->prefix))
        return true;
    for (size_t i = l->first_file; i < l->keys.count; i++) {
        struct slice key = key_of(l->keys.list[i]);
        if (!key_is_file(l->keys.list[i]) || editor_file_is_key(&l->keys, key) || is_in_published_subdirectory(t, key))
            continue;
        if (restored_tree_write_rev(l, key) < t->rev)
            return false;
        has_other_write = true;
    }
    return has_other_write;
}

static bool is_path_renewed(const struct restored_tree *t, const char *path)
{
    CLEANUP(buf_fini) struct buf key = {0};

    buf_append_slice(&key, t->prefix);
    buf_append_text(&key, path);
    return restored_tree_write_rev(t->listing, buf_slice(&key)) >= t->rev || is_in_published_subdirectory(t, buf_slice(&key));
}

static bool has_same_file(const struct manifest *m, const struct manifest_entry *e)
{
    const struct manifest_entry *other = manifest_find(m, e->path);

    return other && other->mode == e->mode && memcmp(other->sha256, e->sha256, sizeof e->sha256) == 0;
}

static bool has_unrenewed_difference(const struct restored_tree *t, const struct manifest *m, const struct manifest *other)
{
    for (const struct manifest_entry *e = m->entries; e && e < m->entries + m->count; e++)
        if (!S_ISDIR(e->mode) && !has_same_file(other, e) && !is_path_renewed(t, e->path))
            return true;
    return false;
}

bool restored_tree_reverts(const struct restored_tree *t, const struct manifest *plan, const struct manifest *current)
{
    return has_unrenewed_difference(t, current, plan) || has_unrenewed_difference(t, plan, current);
}
