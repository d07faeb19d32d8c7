/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/file_tree.h"

#include <limits.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fskeys/ns.h"

#define LINKS_MAX 40 /* that one lookup follows, as in Linux */
#define ROOT slice_of_text("/")
#define VALUE_NAME slice_of_text("%value")

static struct slice join(struct store_view *v, struct slice first, struct slice second)
{
    uint8_t *data = arena_alloc(&v->arena, first.len + second.len + 1);

    if (first.len)
        memcpy(data, first.data, first.len);
    if (second.len)
        memcpy(data + first.len, second.data, second.len);
    return slice_of(data, first.len + second.len);
}

/* ---- one entry ---- */

static enum status read_file(struct store_view *v, struct entry *e, struct error *ret_error)
{
    const Mvccpb__KeyValue *stored = NULL;
    CLEANUP(buf_fini) struct buf key = {0};
    enum status st;

    RETURN_IF_ERROR(store_view_get(v, e->key, &e->kv, ret_error));
    if (!key_is_file(e->kv))
        return ST_OK;
    attributes_key(false, e->key, &key);
    st = store_view_get(v, buf_slice(&key), &stored, ret_error);
    entry_set_attributes(e, false, stored, &v->arena);
    return st;
}

/* Reads e->key as a directory and as a file. A user may have permission for only one of them; it is an error only if both are denied. */
static enum status read_entry(struct store_view *v, struct entry *e, struct error *ret_error)
{
    struct slice prefix = join(v, e->key, ROOT);
    Etcdserverpb__RangeResponse *r = NULL;
    CLEANUP(buf_fini) struct buf end = {0};
    enum status dir_status, file_status;

    ns_prefix_end(prefix, &end);
    dir_status =
        store_view_range(v, &(struct range_args){.key = prefix, .end = buf_slice(&end), .limit = 1, .keys_only = true}, &r, ret_error);
    if (dir_status == ST_OK && r->n_kvs) {
        e->key = prefix;
        e->kv = r->kvs[0];
        entry_set_attributes(e, true, NULL, &v->arena);
        return ST_OK;
    }
    if (dir_status != ST_OK && dir_status != ST_PERMISSION_DENIED)
        return dir_status;
    file_status = read_file(v, e, ret_error);
    return file_status == ST_PERMISSION_DENIED && !e->kv ? dir_status : file_status;
}

/* ---- listing ---- */

struct lister {
    struct store_view *view;
    struct slice prefix;
    struct entry_list *entries;
    const struct key_set *attributes; /* of the children, with their stamps */
};

static void add_entry(struct entry_list *entries, const struct entry *e)
{
    entries->list = mem_grow(entries->list, &entries->cap, entries->count + 1, sizeof *entries->list);
    entries->list[entries->count++] = *e;
}

static void on_child(void *arg, Mvccpb__KeyValue *kv)
{
    struct lister *l = arg;
    struct slice key = slice_of_field(kv->key), rest = slice_behind(key, l->prefix.len), component = slice_cut_at(&rest, '/');
    bool is_dir = l->prefix.len + component.len < key.len;
    struct entry e = {.parent = l->prefix, .kv = kv};
    CLEANUP(buf_fini) struct buf text = {0};

    e.key = slice_of(key.data, l->prefix.len + component.len + is_dir);
    if (!is_dir && !key_is_file(kv))
        return;
    if (l->entries->count && slice_equal(l->entries->list[l->entries->count - 1].key, e.key))
        return; /* etcd sends every key of a subdirectory */
    ns_name_of(component, l->prefix.len == 1, &text);
    e.name = arena_copy(&l->view->arena, buf_slice(&text));
    attributes_key(is_dir, e.key, &text);
    entry_set_attributes(&e, is_dir, key_set_find(l->attributes, buf_slice(&text)), &l->view->arena);
    if (is_dir) {
        attributes_stamp_key(e.key, &text);
        e.stamp = key_set_find(l->attributes, buf_slice(&text));
    }
    add_entry(l->entries, &e);
}

static struct entry value_entry(struct slice prefix)
{
    return (struct entry){.name = VALUE_NAME, .parent = prefix, .key = slice_of(prefix.data, prefix.len - 1)};
}

/* Adds %value. Its key lies outside the prefix, so a user of only this directory does not see it. */
static enum status add_value(struct lister *l, struct error *ret_error)
{
    struct entry e = value_entry(l->prefix);
    enum status st;

    if (l->prefix.len <= 1)
        return ST_OK;
    st = read_file(l->view, &e, ret_error);
    if (st == ST_PERMISSION_DENIED)
        return ST_OK;
    RETURN_IF_ERROR(st);
    if (e.kind != ENTRY_MISSING)
        add_entry(l->entries, &e);
    return ST_OK;
}

/* Sorts by name, and a directory before a file of the same name. */
static int compare_entries(const void *a, const void *b)
{
    const struct entry *x = a, *y = b;
    int order = slice_compare(x->name, y->name);

    return order ? order : (y->kind == ENTRY_DIR) - (x->kind == ENTRY_DIR);
}

static void sort_entries(struct entry_list *entries)
{
    size_t kept = 0;

    if (entries->count)
        qsort(entries->list, entries->count, sizeof *entries->list, compare_entries);
    for (size_t i = 0; i < entries->count; i++)
        if (!kept || !slice_equal(entries->list[kept - 1].name, entries->list[i].name))
            entries->list[kept++] = entries->list[i];
    entries->count = kept;
}

enum status file_tree_list(struct store_view *v, struct slice prefix, struct entry_list *ret_entries, struct error *ret_error)
{
    CLEANUP(key_set_fini) struct key_set attributes = {0};
    struct lister l = {.view = v, .prefix = prefix, .entries = ret_entries, .attributes = &attributes};
    CLEANUP(buf_fini) struct buf from = {0}, end = {0};

    v->client->scope = prefix;
    attributes_of_children(prefix, &from, &end);
    RETURN_IF_ERROR(key_set_scan(&attributes, v, (struct store_scan){.prefix = buf_slice(&from), .needs_values = true}, ret_error));
    RETURN_IF_ERROR(
        store_view_scan(v, &(struct store_scan){.prefix = prefix, .only_children = true, .key_fn = on_child, .arg = &l}, ret_error));
    RETURN_IF_ERROR(add_value(&l, ret_error));
    sort_entries(ret_entries);
    for (size_t i = 0; i < ret_entries->count; i++)
        if (ret_entries->list[i].kind == ENTRY_LINK)
            RETURN_IF_ERROR(store_view_get(v, ret_entries->list[i].key, &ret_entries->list[i].kv, ret_error));
    return ST_OK;
}

/* ---- paths ---- */

struct walk {
    struct store_view *view;
    const char *path;   /* for messages */
    struct slice rest;  /* of the path, after the current entry */
    struct entry entry; /* the current one */
    struct slice existing_dir;
    unsigned link_count;
};

/* A %long- name holds only a digest, so its key has to be found in the listing. */
static enum status find_long_name(struct walk *w, struct error *ret_error)
{
    struct entry_list entries = {0};
    struct entry *e = &w->entry;
    enum status st = file_tree_list(w->view, e->parent, &entries, ret_error);

    for (size_t i = 0; i < entries.count; i++)
        if (slice_equal(entries.list[i].name, e->name))
            e->key = slice_of(entries.list[i].key.data, entries.list[i].key.len - (entries.list[i].kind == ENTRY_DIR));
    free(entries.list);
    RETURN_IF_ERROR(st);
    if (!e->key.len)
        return error_set(ret_error, ST_NOT_FOUND, "%s: no such file or directory", w->path);
    return ST_OK;
}

/* Sets the key of the current entry, from what ns_parse has made of its name. */
static enum status find_key(struct walk *w, enum ns_kind kind, struct slice component, struct error *ret_error)
{
    struct slice prefix = w->entry.parent;

    if (ns_is_too_deep(prefix))
        return error_set(ret_error, ST_NAME_TOO_LONG, "%.100s: the path has too many levels; use etcdctl for the keys below it", w->path);
    if (kind == NS_VIEW || (kind == NS_VALUE && prefix.len == 1))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: this name is reserved; views such as .leases exist only in a mount", w->path);
    if (kind == NS_LONG)
        return find_long_name(w, ret_error);
    if (kind == NS_VALUE)
        w->entry = value_entry(prefix);
    else
        w->entry.key = join(w->view, prefix, component);
    return ST_OK;
}

/* Replaces the current entry by that of `name` in the directory with this prefix. */
static enum status look_up(struct walk *w, struct slice prefix, struct slice name, struct error *ret_error)
{
    struct entry *e = &w->entry;
    CLEANUP(buf_fini) struct buf component = {0};
    enum ns_kind kind;
    enum status st;

    *e = (struct entry){.name = name, .parent = prefix};
    st = ns_parse(name, prefix.len == 1, &kind, &component);
    if (st != ST_OK)
        return error_set(ret_error, st, "%s: a name has more than %u bytes", w->path, NAME_BYTES_MAX);
    RETURN_IF_ERROR(find_key(w, kind, buf_slice(&component), ret_error));
    w->view->client->scope = w->rest.len ? join(w->view, e->key, ROOT) : e->key;
    return kind == NS_VALUE ? read_file(w->view, e, ret_error) : read_entry(w->view, e, ret_error);
}

static void enter(struct walk *w, struct slice prefix)
{
    w->entry = (struct entry){.kind = ENTRY_DIR, .key = prefix, .parent = ns_parent(prefix, ROOT)};
}

static enum status follow_link(struct walk *w, struct error *ret_error)
{
    struct slice target = slice_of_field(w->entry.kv->value);

    if (++w->link_count > LINKS_MAX)
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: too many levels of symbolic links", w->path);
    if (target.len >= PATH_MAX)
        return error_set(ret_error, ST_NAME_TOO_LONG, "%s: the target of a symbolic link has %d bytes or more", w->path, PATH_MAX);
    if (!target.len || target.data[0] == '/')
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: a symbolic link leads out of the store, to %.*s", w->path, (int)target.len,
                         (const char *)target.data);
    w->rest = join(w->view, target, w->rest);
    enter(w, w->entry.parent);
    return ST_OK;
}

static bool has_names(struct slice path)
{
    for (size_t i = 0; i < path.len; i++)
        if (path.data[i] != '/')
            return true;
    return false;
}

/* Advances by one name. w->rest keeps the '/' that follows it. */
static enum status step(struct walk *w, struct error *ret_error)
{
    struct slice dir = w->entry.kind == ENTRY_DIR ? w->entry.key : join(w->view, w->entry.key, ROOT), after, name;
    enum status st;

    while (slice_strip_prefix(&w->rest, ROOT))
        continue;
    after = w->rest;
    name = slice_cut_at(&after, '/');
    w->rest = slice_behind(w->rest, name.len);
    if (w->entry.kind == ENTRY_DIR)
        w->existing_dir = dir;
    if (slice_is(name, ".") || slice_is(name, "..")) {
        if (w->entry.kind == ENTRY_MISSING)
            return error_set(ret_error, ST_NOT_FOUND, "%s: no such file or directory", w->path);
        if (name.len == 2 && dir.len == 1)
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s: .. leads out of the store", w->path);
        enter(w, name.len == 2 ? ns_parent(dir, ROOT) : dir);
        return ST_OK;
    }
    st = look_up(w, dir, name, ret_error);
    if (st != ST_PERMISSION_DENIED || !has_names(w->rest))
        return st;
    enter(w, join(w->view, w->entry.key, ROOT)); /* the user may have permission further down */
    return ST_OK;
}

enum status file_tree_find(struct store_view *v, const char *path, bool follows, struct entry *ret_entry, struct error *ret_error)
{
    struct walk w = {.view = v, .path = path, .rest = slice_of_text(path), .existing_dir = ROOT};

    if (*path != '/')
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "%s: not a valid PATH; give one that starts with /, such as /app/limit", path);
    v->client->scope = ROOT;
    enter(&w, ROOT);
    for (;;) {
        if (w.entry.kind == ENTRY_LINK && (follows || w.rest.len))
            RETURN_IF_ERROR(follow_link(&w, ret_error));
        else if (w.rest.len && (w.entry.kind == ENTRY_FILE || (w.entry.kind == ENTRY_MISSING && slice_equal(w.entry.name, VALUE_NAME))))
            return error_set(ret_error, ST_BAD_ARGUMENT, "%s: not a directory", path);
        else if (has_names(w.rest))
            RETURN_IF_ERROR(step(&w, ret_error));
        else
            break;
    }
    w.entry.existing_parent = w.existing_dir;
    *ret_entry = w.entry;
    return ST_OK;
}

enum status file_tree_find_existing(struct store_view *v, const char *path, bool follows, struct entry *ret_entry, struct error *ret_error)
{
    struct entry e = {0};

    RETURN_IF_ERROR(file_tree_find(v, path, follows, &e, ret_error));
    if (e.kind == ENTRY_MISSING)
        return error_set(ret_error, ST_NOT_FOUND, "%s: no such file or directory", path);
    *ret_entry = e;
    return ST_OK;
}
