/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/tree.h"

#include <stdlib.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "common/mem.h"
#include "ctl/client/sorted.h"
#include "fskeys/ns.h"

void tree_init(struct tree *t, struct slice prefix)
{
    *t = (struct tree){.prefix = prefix};
    arena_init(&t->arena);
}

void tree_fini(struct tree *t)
{
    free(t->list);
    buf_fini(&t->key);
    buf_fini(&t->component);
    arena_fini(&t->arena);
}

static void append(struct tree *t, struct entry e)
{
    t->list = mem_grow(t->list, &t->cap, t->count + 1, sizeof *t->list);
    t->list[t->count++] = e;
}

void tree_add_keys(struct tree *t, const struct key_set *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        struct slice key = key_of(keys->list[i]);
        struct entry e;

        if (!key.len || !key.data[0]) /* attribute keys start with NUL */
            continue;
        e = entry_of_key(keys, key, !key_is_file(keys->list[i]), &t->arena);
        if (e.kind != ENTRY_DIR && slice_ends_with_slash(key))
            e.directory_mode = entry_of_key(keys, key, true, &t->arena).mode;
        append(t, e);
    }
}

/* ---- entries by path ---- */

/* Appends a name to the prefix of its directory. Returns NULL, or why the name has no key. */
static const char *append_name(struct tree *t, struct slice name, bool is_dir, struct buf *key)
{
    enum ns_kind kind = NS_VIEW;
    const char *problem = NULL;

    if (ns_parse(name, buf_len(key) == 1, &kind, &t->component) != ST_OK || kind == NS_VIEW)
        problem = "this name is reserved in a mount; rename it";
    else if (kind == NS_LONG)
        problem = "a %long- name holds only a digest of its key; remove it, and write the key with etcdctl";
    else if (kind == NS_VALUE && buf_len(key) == t->prefix.len)
        problem = "%value in the top directory would be a key outside the prefix; remove it";
    else if (kind == NS_VALUE && is_dir)
        problem = "the name %value is reserved for a directory's own value and cannot be a directory; rename it";
    else if (kind == NS_VALUE)
        key->end--; /* the '/' */
    else
        buf_append_slice(key, buf_slice(&t->component));
    if (is_dir)
        buf_append_byte(key, '/');
    return problem;
}

/* Returns NULL, or why the path has no key. */
static const char *make_key(struct tree *t, struct slice path, bool is_dir, struct slice *ret_key)
{
    const char *problem = NULL;

    buf_clear(&t->key);
    buf_append_slice(&t->key, t->prefix);
    while (!problem && path.len) {
        struct slice name = slice_cut_at(&path, '/');
        problem = append_name(t, name, path.len || is_dir, &t->key);
    }
    if (!problem)
        *ret_key = arena_copy(&t->arena, buf_slice(&t->key));
    return problem;
}

static const char *check_file(mode_t mode, uint64_t bytes)
{
    if (!S_ISDIR(mode) && mode & (S_ISUID | S_ISGID))
        return "set-user-ID and set-group-ID bits are not supported; clear them with chmod ug-s";
    if (!S_ISDIR(mode) && !S_ISREG(mode) && !S_ISLNK(mode))
        return "devices, FIFOs and sockets cannot be published; remove it";
    return bytes > REQUEST_BYTES_CEILING ? "the file exceeds the largest possible value (15 MiB); split or remove it" : NULL;
}

static enum entry_kind kind_of(mode_t mode)
{
    if (S_ISDIR(mode))
        return ENTRY_DIR;
    return S_ISLNK(mode) ? ENTRY_LINK : ENTRY_FILE;
}

/* Drops a directory's set-group-ID bit, which only sets the group of new files on the local disk. */
static enum status add_without_value(struct tree *t, const char *origin, const char *path, mode_t mode, uint64_t bytes,
                                     struct error *ret_error)
{
    const char *problem = check_file(mode, bytes);
    struct slice key = {0};

    if (!problem)
        problem = make_key(t, slice_of_text(path), S_ISDIR(mode), &key);
    if (problem)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s/%s: %s", origin, path, problem);
    append(t, (struct entry){.kind = kind_of(mode),
                             .mode = S_ISLNK(mode) ? S_IFLNK | ACCESSPERMS : mode & (S_IFMT | S_ISVTX | ACCESSPERMS),
                             .key = key});
    return ST_OK;
}

enum status tree_add(struct tree *t, const char *origin, const char *path, mode_t mode, struct slice value, struct error *ret_error)
{
    RETURN_IF_ERROR(add_without_value(t, origin, path, mode, value.len, ret_error));
    t->list[t->count - 1].value = arena_copy(&t->arena, value);
    return ST_OK;
}

enum status tree_add_file(struct tree *t, const char *origin, const struct tree_file *f, const struct tree_filter *filter,
                          struct error *ret_error)
{
    RETURN_IF_ERROR(add_without_value(t, origin, f->path, f->mode, f->size, ret_error));
    return filter->added_fn(filter->arg, t, f, ret_error);
}

/* Sorts by key, and the file %empty before its directory, which has the same key. */
static int compare_entries(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int order = slice_compare(x->key, y->key);

    return order ? order : (x->kind == ENTRY_DIR) - (y->kind == ENTRY_DIR);
}

void tree_sort(struct tree *t)
{
    size_t kept = 0;

    if (t->count)
        qsort(t->list, t->count, sizeof *t->list, compare_entries);
    for (size_t i = 0; i < t->count; i++)
        if (!kept || !slice_equal(t->list[kept - 1].key, t->list[i].key))
            t->list[kept++] = t->list[i];
        else if (t->list[i].kind == ENTRY_DIR && t->list[kept - 1].kind != ENTRY_DIR)
            t->list[kept - 1].directory_mode = t->list[i].mode;
    t->count = kept;
}

static struct slice entry_key_at(const void *list, size_t at)
{
    return ((const struct entry *)list)[at].key;
}

struct entry *tree_find(const struct tree *t, struct slice key)
{
    size_t at = sorted_lower_bound(t->list, t->count, entry_key_at, key);

    return at < t->count && slice_equal(t->list[at].key, key) ? &t->list[at] : NULL;
}

bool tree_has_key(const struct tree *t, struct slice key)
{
    return tree_find(t, key) != NULL;
}

/* ---- comparing ---- */

static bool is_below_at(const struct tree *t, size_t at, struct slice directory)
{
    return at < t->count && slice_has_prefix(t->list[at].key, directory);
}

bool tree_is_empty_at(const struct tree *t, size_t at)
{
    return !is_below_at(t, at + 1, t->list[at].key);
}

/*
 * Finds the counterpart of own->list[at], which `other` lacks. A directory without a marker still exists if it has entries, which start
 * at other_at. Returns false if there is nothing to report.
 */
static bool find_counterpart(const struct tree *own, size_t at, bool is_new, const struct tree *other, size_t other_at,
                             struct entry *ret_entry)
{
    const struct entry *e = &own->list[at];

    *ret_entry = (struct entry){0};
    if (!S_ISDIR(e->mode))
        return true;
    if (!is_below_at(other, other_at, e->key))
        return tree_is_empty_at(own, at) || (is_new && e->mode != entry_default_mode(true));
    *ret_entry = (struct entry){.kind = ENTRY_DIR, .mode = entry_default_mode(true), .key = e->key};
    return e->mode != ret_entry->mode;
}

/* Reports the mode of the directory that the file %empty `new` stands for. `old` has the same key, or is NULL. */
static enum status compare_directory_mode(const struct entry *old, const struct entry *new, tree_change_fn fn, void *arg)
{
    struct entry before = {.kind = ENTRY_DIR, .mode = entry_default_mode(true), .key = new->key}, after = before;

    if (old)
        before.mode = old->kind == ENTRY_DIR ? old->mode : old->directory_mode;
    after.mode = new->directory_mode;
    return before.mode == after.mode ? ST_OK : fn(arg, &before, &after);
}

/* Compares the next keys of two trees, at least one of which has a key left. The end of a tree sorts last. */
static int compare_next(const struct tree *old, size_t old_at, const struct tree *new, size_t new_at)
{
    if (old_at == old->count)
        return 1;
    return new_at == new->count ? -1 : slice_compare(old->list[old_at].key, new->list[new_at].key);
}

enum status tree_compare(const struct tree *old, const struct tree *new, tree_change_fn fn, void *arg)
{
    struct entry implied;

    for (size_t i = 0, k = 0; i < old->count || k < new->count;) {
        int order = compare_next(old, i, new, k);
        if (order < 0 && find_counterpart(old, i, false, new, k, &implied))
            RETURN_IF_ERROR(fn(arg, &old->list[i], implied.mode ? &implied : NULL));
        else if (order > 0 && find_counterpart(new, k, true, old, i, &implied))
            RETURN_IF_ERROR(fn(arg, implied.mode ? &implied : NULL, &new->list[k]));
        else if (!order && (old->list[i].mode != new->list[k].mode || !entry_has_same_value(&old->list[i], &new->list[k])))
            RETURN_IF_ERROR(fn(arg, &old->list[i], &new->list[k]));
        if (order >= 0 && new->list[k].directory_mode)
            RETURN_IF_ERROR(compare_directory_mode(order ? NULL : &old->list[i], &new->list[k], fn, arg));
        i += order <= 0;
        k += order >= 0;
    }
    return ST_OK;
}
