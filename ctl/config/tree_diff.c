/* SPDX-License-Identifier: Apache-2.0 */
/* Which keys are wanted, how they are, and which are to go. */
#include "ctl/config/tree_diff.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "fsd/files/attributes.h"
#include "fsd/names/ns.h"

/* ---- ranges ---- */

void difference_ranges_of(struct difference_ranges *r, struct slice prefix)
{
    *r = (struct difference_ranges){0};
    attributes_key(true, prefix, &r->own);
    attributes_stamp_key(prefix, &r->own_stamp);
    attributes_below(prefix, &r->below);
    ns_prefix_end(buf_slice(&r->below), &r->below_end);
    buf_append_slice(&r->content, prefix);
    ns_prefix_end(prefix, &r->content_end);
}

void difference_ranges_fini(struct difference_ranges *r)
{
    buf_fini(&r->own);
    buf_fini(&r->own_stamp);
    buf_fini(&r->below);
    buf_fini(&r->below_end);
    buf_fini(&r->content);
    buf_fini(&r->content_end);
}

/* ---- what is wanted ---- */

struct making {
    struct difference *d;
    const struct difference_ranges *ranges;
    const struct keys *there;
};

static void want(struct difference *d, const struct wanted *w)
{
    d->wanted = mem_grow(d->wanted, &d->wanted_cap, d->wanted_count + 1, sizeof *d->wanted);
    d->wanted[d->wanted_count++] = *w;
}

/* What a stat says of it where nothing is kept. */
static mode_t usual_mode(mode_t mode)
{
    return S_ISDIR(mode) ? S_IFDIR | DIR_MODE_DEFAULT : S_IFREG | FILE_MODE_DEFAULT;
}

/*
 * The attributes beside a file, or a directory's marker. kv: as it is now, or NULL; it is about to be written if is_written. True: they are to
 * be changed.
 */
static bool want_attributes(struct making *m, const struct tree_entry *e, const Mvccpb__KeyValue *kv, bool is_written)
{
    struct difference *d = m->d;
    struct attributes_file f = {.create_rev = kv ? kv->create_revision : 0, .mod_rev = kv ? kv->mod_revision : 0};
    struct attributes_change change = {.set = ATTRIBUTE_MODE, .mode = e->mode};
    struct attributes old = {0};
    struct buf key = {0}, message = {0};
    const Mvccpb__KeyValue *kept;
    mode_t mode = usual_mode(e->mode);
    bool are_kept;

    attributes_key(S_ISDIR(e->mode), e->key, &key);
    kept = keys_find(m->there, buf_slice(&key));
    attributes_read_retained(&old, kept, kept ? kept->mod_time : 0, &d->arena);
    are_kept = kv && kept && attributes_belong(&old, &f) && !(is_written && S_ISLNK(old.mode));
    if (are_kept && old.set & ATTRIBUTE_MODE)
        mode = (old.mode & S_IFMT ? old.mode & S_IFMT : mode & S_IFMT) | (old.mode & 07777);
    if (mode != e->mode) {
        f.mod_rev = is_written ? 0 : f.mod_rev;
        /* It only fails where there are too many extended ones, and these were few enough. */
        INVARIANT(attributes_change(are_kept ? &old : NULL, &change, &f, &d->arena, &message) == 0);
        want(d, &(struct wanted){.key = arena_copy(&d->arena, buf_slice(&key)),
                                 .value = arena_copy(&d->arena, buf_slice(&message)),
                                 .is_written = true});
    } else if (are_kept) {
        want(d, &(struct wanted){.key = key_of(kept)});
    }
    attributes_fini(&old);
    buf_fini(&key);
    buf_fini(&message);
    return mode != e->mode;
}

static void want_file(struct making *m, const struct tree_entry *e)
{
    const Mvccpb__KeyValue *kv = keys_find(m->there, e->key);
    bool is_written = !kv || !slice_equal(value_of(kv), e->value), is_changed;

    want(m->d, &(struct wanted){.key = e->key, .value = e->value, .is_written = is_written});
    is_changed = want_attributes(m, e, kv, is_written);
    if (is_written)
        told_add(&m->d->told, kv ? "change" : "add", e->key, 0);
    else if (is_changed)
        told_add(&m->d->told, "mode", e->key, e->mode);
}

/* It has a marker if it had one, or if nothing else says that it is there, or how. */
static void want_dir(struct making *m, const struct tree_entry *e)
{
    const Mvccpb__KeyValue *kv = keys_find(m->there, e->key);
    bool is_marked = kv && !kv->value.len, is_needed = e->is_empty || e->mode != usual_mode(e->mode), is_changed;

    if (e->has_value)
        return;
    if (!is_marked && !is_needed)
        return;
    want(m->d, &(struct wanted){.key = e->key, .is_written = !is_marked});
    is_changed = want_attributes(m, e, kv, !is_marked);
    if (!is_marked)
        told_add(&m->d->told, "add", e->key, 0);
    else if (is_changed)
        told_add(&m->d->told, "mode", e->key, e->mode);
}

/* ---- order ---- */

static int compare_wanted(const void *a, const void *b)
{
    const struct wanted *x = a, *y = b;

    int order = slice_compare(x->key, y->key);

    return order ? order : y->is_written - x->is_written;
}

/* Where it is, or would be. */
static size_t wanted_at(const struct difference *d, size_t count, struct slice key)
{
    size_t low = 0, high = count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(d->wanted[middle].key, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void sort_wanted(struct difference *d)
{
    size_t kept = 0;

    if (d->wanted_count)
        qsort(d->wanted, d->wanted_count, sizeof *d->wanted, compare_wanted);
    for (size_t i = 0; i < d->wanted_count; i++) /* a directory may be stamped for each of its entries */
        if (!kept || !slice_equal(d->wanted[kept - 1].key, d->wanted[i].key))
            d->wanted[kept++] = d->wanted[i];
    d->wanted_count = kept;
}

/* ---- stamps: of directories in which an entry comes or goes ---- */

static bool was_there(const struct making *m, struct slice prefix)
{
    size_t at = keys_at(m->there, prefix);

    return at < m->there->count && slice_has_prefix(key_of(m->there->list[at]), prefix);
}

static bool will_be_there(const struct making *m, size_t count, struct slice prefix)
{
    size_t at = wanted_at(m->d, count, prefix);

    return at < count && slice_has_prefix(m->d->wanted[at].key, prefix);
}

/* count: of what is wanted, and sorted. key comes or goes, and with it perhaps the directory that it is in. */
static void stamp_above(struct making *m, size_t count, struct slice key)
{
    struct slice root = buf_slice(&m->ranges->content);
    struct buf stamp = {0};

    while (key.len > root.len) {
        bool was, is;
        key = ns_parent(key, root);
        was = was_there(m, key);
        is = will_be_there(m, count, key);
        attributes_stamp_key(key, &stamp);
        if (is)
            want(m->d, &(struct wanted){.key = arena_copy(&m->d->arena, buf_slice(&stamp)), .is_written = true, .is_stamp = true});
        if (was && is)
            break;
    }
    buf_fini(&stamp);
}

static bool is_content(const struct making *m, struct slice key)
{
    return slice_has_prefix(key, buf_slice(&m->ranges->content));
}

static void want_stamps(struct making *m)
{
    struct difference *d = m->d;
    size_t count = d->wanted_count;
    struct buf prefix = {0};

    for (size_t i = 0; i < count; i++)
        if (is_content(m, d->wanted[i].key) && !keys_find(m->there, d->wanted[i].key))
            stamp_above(m, count, d->wanted[i].key);
    for (size_t i = 0; i < m->there->count; i++) {
        struct slice key = key_of(m->there->list[i]), directory, component;
        size_t at = wanted_at(d, count, key);
        if (is_content(m, key) && (at == count || !slice_equal(d->wanted[at].key, key)))
            stamp_above(m, count, key);
        if (!attributes_stamp_owner(key, &directory, &component))
            continue;
        buf_clear(&prefix);
        buf_append_slice(&prefix, directory);
        buf_append_slice(&prefix, component);
        if (will_be_there(m, count, buf_slice(&prefix)))
            want(d, &(struct wanted){.key = key, .is_stamp = true});
    }
    buf_fini(&prefix);
}

/* ---- what goes ---- */

/* Between two keys of one range stands nothing that was not asked for. */
static bool is_same_range(const struct making *m, struct slice a, struct slice b)
{
    struct slice below = buf_slice(&m->ranges->below);

    return (is_content(m, a) && is_content(m, b)) || (slice_has_prefix(a, below) && slice_has_prefix(b, below));
}

static void remove_others(struct making *m)
{
    struct difference *d = m->d;
    bool goes_on = false;
    size_t next = 0;

    for (size_t i = 0; i < m->there->count; i++) {
        struct slice key = key_of(m->there->list[i]);
        for (; next < d->wanted_count && slice_compare(d->wanted[next].key, key) < 0; next++)
            goes_on = false;
        if (next < d->wanted_count && slice_equal(d->wanted[next].key, key)) {
            goes_on = false;
            continue;
        }
        if (is_content(m, key))
            told_add(&d->told, "remove", key, 0);
        if (goes_on && is_same_range(m, d->removed[d->removed_count - 1].last, key)) {
            d->removed[d->removed_count - 1].last = key;
            continue;
        }
        d->removed = mem_grow(d->removed, &d->removed_cap, d->removed_count + 1, sizeof *d->removed);
        d->removed[d->removed_count++] = (struct removed){.from = key, .last = key};
        goes_on = true;
    }
}

void difference_make(struct difference *d, const struct difference_ranges *r, const struct keys *there, const struct tree *tree)
{
    struct making m = {.d = d, .ranges = r, .there = there};

    *d = (struct difference){0};
    arena_init(&d->arena);
    for (size_t i = 0; i < tree->count; i++)
        if (S_ISDIR(tree->list[i].mode))
            want_dir(&m, &tree->list[i]);
        else
            want_file(&m, &tree->list[i]);
    sort_wanted(d);
    want_stamps(&m);
    sort_wanted(d);
    remove_others(&m);
}

void difference_fini(struct difference *d)
{
    free(d->wanted);
    free(d->removed);
    told_fini(&d->told);
    arena_fini(&d->arena);
}
