/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/listing.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "fskeys/ns.h"

void listing_fini(struct listing *l)
{
    buf_fini(&l->bytes);
    buf_fini(&l->more_attributes);
    free(l->children);
    free(l->attributes);
    *l = (struct listing){0};
}

struct listing *listing_ref(struct listing *l)
{
    l->refs++;
    return l;
}

void listing_unref(struct listing *l)
{
    if (!l || --l->refs)
        return;
    listing_fini(l);
    free(l);
}

void listing_clear(struct listing *l)
{
    buf_clear(&l->bytes);
    l->count = l->attributes_count = 0;
    l->has_sizes = l->has_marker = false;
}

/* ---- order ---- */

static int compare_child(const struct listing *l, struct slice component, bool value, const struct child *c)
{
    int order = slice_compare(component, child_component(l, c));

    return order ? order : (int)value - (int)c->value;
}

static size_t add_name(struct listing *l, bool top, struct slice component, bool value)
{
    size_t at = buf_len(&l->bytes);

    if (value)
        buf_append_text(&l->bytes, "%value");
    else
        ns_name_of(component, top, &l->bytes);
    buf_append_byte(&l->bytes, 0);
    return at;
}

/* Most names equal their component, and then share its bytes. */
static void set_component(struct listing *l, struct child *c, struct slice component)
{
    c->component_at = c->name_at;
    c->component_len = (uint32_t)component.len;
    if (slice_equal(slice_of_text(child_name(l, c)), component))
        return;
    c->component_at = buf_len(&l->bytes);
    buf_append_slice(&l->bytes, component);
}

/* Merges two children of the same name. A directory takes precedence over a file, and a stored key over a pending one. */
static void merge_child(struct child *c, const struct child *what)
{
    struct child old = *c;

    if (old.dir || what->pending)
        return;
    *c = *what;
    c->component_at = old.component_at;
    c->component_len = old.component_len;
    c->name_at = old.name_at;
}

/*
 * Inserts from the end. Keys arrive sorted, and so do components, except for directories: "a/" sorts after "a-b". A directory moves
 * back at most past the names that start with its own.
 */
static void add_child(struct listing *l, bool top, struct slice component, const struct child *what)
{
    size_t at = l->count;
    struct child *c;
    int order = 1;

    while (at && (order = compare_child(l, component, what->value, &l->children[at - 1])) < 0)
        at--;
    if (at && !order) {
        merge_child(&l->children[at - 1], what);
        return;
    }
    l->children = mem_grow(l->children, &l->cap, l->count + 1, sizeof *l->children);
    c = &l->children[at];
    memmove(c + 1, c, (l->count - at) * sizeof *c);
    l->count++;
    *c = *what;
    c->name_at = add_name(l, top, component, what->value);
    set_component(l, c, component);
}

static struct child child_of(const Mvccpb__KeyValue *kv)
{
    return (struct child){.create_rev = kv->create_revision,
                          .mod_rev = kv->mod_revision,
                          .version = kv->version,
                          .lease = kv->lease,
                          .create_time_ns = kv->create_time,
                          .mod_time_ns = kv->mod_time,
                          .size = kv_size(kv)};
}

static void add_file(struct listing *l, bool top, struct slice component, bool value, const Mvccpb__KeyValue *kv)
{
    struct child c = child_of(kv);

    c.value = value;
    add_child(l, top, component, &c);
}

/* `first` is a key below the directory, or the group of all of them. prefix_len is the length of the directory's prefix. */
static void add_directory(struct listing *l, bool top, struct slice component, const Mvccpb__KeyValue *first, size_t prefix_len)
{
    struct child c = child_of(first);

    c.dir = true;
    c.has_marker = first->group ? first->group_is_key : first->key.len == prefix_len;
    add_child(l, top, component, &c);
}

Mvccpb__KeyValue child_kv(const struct child *c)
{
    Mvccpb__KeyValue kv = MVCCPB__KEY_VALUE__INIT;

    kv.create_revision = c->create_rev;
    kv.mod_revision = c->mod_rev;
    kv.version = c->version;
    kv.lease = c->lease;
    kv.create_time = c->create_time_ns;
    kv.mod_time = c->mod_time_ns;
    kv.value_size = c->size;
    kv.group = c->dir;
    kv.group_is_key = c->has_marker;
    return kv;
}

const struct child *listing_find(const struct listing *l, struct slice component)
{
    size_t low = 0, high = l->count;

    while (low < high) {
        size_t middle = (low + high) / 2;
        int order = compare_child(l, component, false, &l->children[middle]);
        if (!order)
            return &l->children[middle];
        if (order < 0)
            high = middle;
        else
            low = middle + 1;
    }
    return NULL;
}

/* ---- keys ---- */

struct slice listing_add_key(struct listing *l, bool top, struct slice prefix, const Mvccpb__KeyValue *kv)
{
    struct slice key = slice_of(kv->key.data, kv->key.len), component;
    const uint8_t *slash;

    if (!slice_has_prefix(key, prefix))
        return slice_of(NULL, 0); /* outside the requested range */
    component = slice_of(key.data + prefix.len, key.len - prefix.len);
    slash = component.len ? memchr(component.data, '/', component.len) : NULL;
    if (slash) {
        component.len = (size_t)(slash - component.data);
        add_directory(l, top, component, kv, prefix.len + component.len + 1);
        return slice_of(key.data, prefix.len + component.len);
    }
    /* With a value, the prefix itself is the file %empty; without, it is the directory's own marker. */
    if (component.len || kv_size(kv))
        add_file(l, top, component, false, kv);
    else
        l->has_marker = true;
    return slice_of(NULL, 0);
}

void listing_add_value(struct listing *l, const Mvccpb__KeyValue *kv)
{
    add_file(l, false, slice_of_text("%value"), true, kv);
}

void listing_add_name(struct listing *l, bool top, struct slice component, bool dir)
{
    add_child(l, top, component, &(struct child){.pending = true, .dir = dir});
}

void listing_add_pending(struct listing *l, bool top, struct slice component)
{
    listing_add_name(l, top, component, false);
}

void listing_remove_if(struct listing *l, bool (*matches_fn)(void *arg, const struct child *c), void *arg)
{
    size_t kept = 0;

    for (size_t at = 0; at < l->count; at++)
        if (!matches_fn(arg, &l->children[at]))
            l->children[kept++] = l->children[at];
    l->count = kept;
}

/* ---- attributes ---- */

#define DIRECTORY_END "/"
#define STAMP_END "/\1"

static void add_attributes(struct listing *l, struct slice component, const char *end, const Mvccpb__KeyValue *kv)
{
    struct listed_attributes *a;

    l->attributes = mem_grow(l->attributes, &l->attributes_cap, l->attributes_count + 1, sizeof *a);
    a = &l->attributes[l->attributes_count++];
    *a = (struct listed_attributes){.component_at = buf_len(&l->bytes), .create_rev = kv->create_revision, .rev = kv->mod_revision,
                                    .time_ns = kv->mod_time};
    buf_append_slice(&l->bytes, component);
    buf_append_text(&l->bytes, end);
    a->message_at = buf_len(&l->bytes);
    a->component_len = a->message_at - a->component_at;
    a->message_len = kv->value.len;
    buf_append(&l->bytes, kv->value.data, kv->value.len);
}

void listing_add_attributes(struct listing *l, struct slice component, const Mvccpb__KeyValue *kv)
{
    add_attributes(l, component, "", kv);
}

void listing_add_stamp(struct listing *l, struct slice component, const Mvccpb__KeyValue *kv)
{
    add_attributes(l, slice_of(component.data, component.len - 1), STAMP_END, kv);
}

struct attributes_query {
    const struct listing *l;
    struct slice component, end;
};

static int compare_attributes(const void *key, const void *element)
{
    const struct attributes_query *w = key;
    const struct listed_attributes *a = element;
    struct slice stored = slice_of(w->l->bytes.data + w->l->bytes.start + a->component_at, a->component_len), rest;

    if (!slice_has_prefix(stored, w->component))
        return slice_compare(w->component, stored);
    rest = slice_of(stored.data + w->component.len, stored.len - w->component.len);
    return slice_compare(w->end, rest);
}

static bool find_attributes(const struct listing *l, struct slice component, const char *end, Mvccpb__KeyValue *ret_kv)
{
    struct attributes_query w = {l, component, slice_of_text(end)};
    const struct listed_attributes *a;

    if (!l->attributes_count)
        return false;
    a = bsearch(&w, l->attributes, l->attributes_count, sizeof *a, compare_attributes);
    if (!a)
        return false;
    mvccpb__key_value__init(ret_kv);
    ret_kv->create_revision = a->create_rev;
    ret_kv->mod_revision = a->rev;
    ret_kv->mod_time = a->time_ns;
    ret_kv->value = (ProtobufCBinaryData){.data = l->bytes.data + l->bytes.start + a->message_at, .len = a->message_len};
    return true;
}

bool listing_attributes(const struct listing *l, struct slice component, bool dir, Mvccpb__KeyValue *ret_kv)
{
    return find_attributes(l, component, dir ? DIRECTORY_END : "", ret_kv);
}

bool listing_stamp(const struct listing *l, struct slice component, Mvccpb__KeyValue *ret_kv)
{
    return find_attributes(l, component, STAMP_END, ret_kv);
}

/* ---- finishing ---- */

void listing_finish(struct listing *l)
{
    if (l->count && l->cap > l->count)
        l->children = mem_resize(l->children, (l->cap = l->count) * sizeof *l->children);
}
