/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/file_list.h"

#include <stdlib.h>

#include "common/mem.h"
#include "fskeys/attributes.h"

static mode_t stored_mode(const struct key_set *keys, const Mvccpb__KeyValue *kv, bool is_dir, struct arena *arena)
{
    struct attributes_file f = {.create_rev = kv->create_revision, .mod_rev = kv->mod_revision};
    mode_t mode = is_dir ? S_IFDIR | DIR_MODE_DEFAULT : S_IFREG | FILE_MODE_DEFAULT;
    struct attributes a = {0};
    struct buf key = {0};
    const Mvccpb__KeyValue *stored;

    attributes_key(is_dir, key_of(kv), &key);
    stored = key_set_find(keys, buf_slice(&key));
    buf_fini(&key);
    if (!stored)
        return mode;
    attributes_read(&a, stored, stored->mod_time, arena);
    if (!attributes_belong(&a, &f) || !(a.set & ATTRIBUTE_MODE))
        return mode;
    return (a.mode & S_IFMT ? a.mode & S_IFMT : mode & S_IFMT) | (a.mode & 07777);
}

void file_list_from_keys(const struct key_set *keys, struct local_tree *ret_list)
{
    struct local_tree t = {0};

    arena_init(&ret_list->arena);
    for (size_t i = 0; i < keys->count; i++) {
        const Mvccpb__KeyValue *kv = keys->list[i];
        bool is_dir;
        if (!kv->key.len || !kv->key.data[0]) /* attributes */
            continue;
        is_dir = kv->key.data[kv->key.len - 1] == '/' && !kv->value.len;
        t.list = mem_grow(t.list, &t.cap, t.count + 1, sizeof *t.list);
        t.list[t.count++] =
            (struct local_entry){.key = key_of(kv), .value = value_of(kv), .mode = stored_mode(keys, kv, is_dir, &ret_list->arena)};
    }
    ret_list->list = t.list;
    ret_list->count = t.count;
    ret_list->cap = t.cap;
}

static int compare_entries(const void *a, const void *b)
{
    const struct local_entry *x = a, *y = b;

    return slice_compare(x->key, y->key);
}

void file_list_sort(struct local_tree *list)
{
    size_t kept = 0;

    for (size_t i = 0; i < list->count; i++)
        if (!list->list[i].has_value) /* the file %empty has the same key */
            list->list[kept++] = list->list[i];
    list->count = kept;
    if (kept)
        qsort(list->list, kept, sizeof *list->list, compare_entries);
}

static bool is_below_at(const struct local_tree *t, size_t at, struct slice directory)
{
    return at < t->count && slice_has_prefix(t->list[at].key, directory);
}

/*
 * Finds the counterpart of own->list[at], which `other` lacks. A directory without a marker still exists if it has entries, which start
 * at other_at. Returns false if there is nothing to report.
 */
static bool find_counterpart(const struct local_tree *own, size_t at, const struct local_tree *other, size_t other_at,
                             struct local_entry *ret_entry)
{
    const struct local_entry *e = &own->list[at];

    *ret_entry = (struct local_entry){0};
    if (!S_ISDIR(e->mode))
        return true;
    if (!is_below_at(other, other_at, e->key))
        return !is_below_at(own, at + 1, e->key);
    *ret_entry = (struct local_entry){.key = e->key, .mode = S_IFDIR | DIR_MODE_DEFAULT};
    return e->mode != ret_entry->mode;
}

enum status file_list_compare(const struct local_tree *old, const struct local_tree *new, file_change_fn fn, void *arg)
{
    enum status st = ST_OK;
    struct local_entry implied;

    for (size_t i = 0, k = 0; st == ST_OK && (i < old->count || k < new->count);) {
        int order = i == old->count ? 1 : k == new->count ? -1 : slice_compare(old->list[i].key, new->list[k].key);
        if (order < 0 && find_counterpart(old, i, new, k, &implied))
            st = fn(arg, &old->list[i], implied.mode ? &implied : NULL);
        else if (order > 0 && find_counterpart(new, k, old, i, &implied))
            st = fn(arg, implied.mode ? &implied : NULL, &new->list[k]);
        else if (!order && (old->list[i].mode != new->list[k].mode || !slice_equal(old->list[i].value, new->list[k].value)))
            st = fn(arg, &old->list[i], &new->list[k]);
        i += order <= 0;
        k += order >= 0;
    }
    return st;
}
