/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/config/tree_diff.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "fskeys/attributes.h"
#include "fskeys/ns.h"

/* ---- ranges ---- */

void diff_ranges_init(struct diff_ranges *r, struct slice prefix)
{
    *r = (struct diff_ranges){0};
    attributes_key(true, prefix, &r->own);
    attributes_stamp_key(prefix, &r->own_stamp);
    attributes_below(prefix, &r->below);
    ns_prefix_end(buf_slice(&r->below), &r->below_end);
    buf_append_slice(&r->content, prefix);
    ns_prefix_end(prefix, &r->content_end);
}

void diff_ranges_fini(struct diff_ranges *r)
{
    buf_fini(&r->own);
    buf_fini(&r->own_stamp);
    buf_fini(&r->below);
    buf_fini(&r->below_end);
    buf_fini(&r->content);
    buf_fini(&r->content_end);
}

enum status diff_ranges_read(const struct diff_ranges *r, struct client *c, struct key_set *current, struct error *ret_error)
{
    const struct {
        const struct buf *from, *end;
    } parts[] = {{&r->own, NULL}, {&r->own_stamp, NULL}, {&r->below, &r->below_end}, {&r->content, &r->content_end}};
    enum status st = ST_OK;

    for (size_t i = 0; st == ST_OK && i < sizeof parts / sizeof *parts; i++)
        st = key_set_read(current, c, buf_slice(parts[i].from), parts[i].end ? buf_slice(parts[i].end) : slice_of(NULL, 0), ret_error);
    return st;
}

/* ---- target keys ---- */

struct diff_builder {
    struct tree_diff *d;
    const struct diff_ranges *ranges;
    const struct key_set *current;
};

static void add_target(struct tree_diff *d, const struct target_key *w)
{
    d->targets = mem_grow(d->targets, &d->target_cap, d->target_count + 1, sizeof *d->targets);
    d->targets[d->target_count++] = *w;
}

/* Returns the mode of a file or directory that has no stored attributes. */
static mode_t default_mode(mode_t mode)
{
    return S_ISDIR(mode) ? S_IFDIR | DIR_MODE_DEFAULT : S_IFREG | FILE_MODE_DEFAULT;
}

/*
 * Adds the attribute key of a file or directory marker to the target. kv is the current key or NULL; is_written says that it will be
 * written. Returns true if the attributes change.
 */
static bool diff_attributes(struct diff_builder *m, const struct local_entry *e, const Mvccpb__KeyValue *kv, bool is_written)
{
    struct tree_diff *d = m->d;
    struct attributes_file f = {.create_rev = kv ? kv->create_revision : 0, .mod_rev = kv ? kv->mod_revision : 0};
    struct attributes_change change = {.set = ATTRIBUTE_MODE, .mode = e->mode};
    struct attributes old = {0};
    struct buf key = {0}, message = {0};
    const Mvccpb__KeyValue *stored;
    mode_t mode = default_mode(e->mode);
    bool are_valid;

    attributes_key(S_ISDIR(e->mode), e->key, &key);
    stored = key_set_find(m->current, buf_slice(&key));
    attributes_read_retained(&old, stored, stored ? stored->mod_time : 0, &d->arena);
    are_valid = kv && stored && attributes_belong(&old, &f) && !(is_written && S_ISLNK(old.mode));
    if (are_valid && old.set & ATTRIBUTE_MODE)
        mode = (old.mode & S_IFMT ? old.mode & S_IFMT : mode & S_IFMT) | (old.mode & 07777);
    if (mode != e->mode) {
        f.mod_rev = is_written ? 0 : f.mod_rev;
        /* This fails only for too many extended attributes, and the existing ones did fit. */
        INVARIANT(attributes_change(are_valid ? &old : NULL, &change, &f, &d->arena, &message) == 0);
        add_target(d, &(struct target_key){.key = arena_copy(&d->arena, buf_slice(&key)),
                                           .value = arena_copy(&d->arena, buf_slice(&message)),
                                           .is_written = true});
    } else if (are_valid) {
        add_target(d, &(struct target_key){.key = key_of(stored)});
    }
    attributes_fini(&old);
    buf_fini(&key);
    buf_fini(&message);
    return mode != e->mode;
}

static void diff_file(struct diff_builder *m, const struct local_entry *e)
{
    const Mvccpb__KeyValue *kv = key_set_find(m->current, e->key);
    bool is_written = !kv || !slice_equal(value_of(kv), e->value), is_changed;

    add_target(m->d, &(struct target_key){.key = e->key, .value = e->value, .is_written = is_written});
    is_changed = diff_attributes(m, e, kv, is_written);
    if (is_written)
        change_list_add(&m->d->summary, kv ? "change" : "add", e->key, 0);
    else if (is_changed)
        change_list_add(&m->d->summary, "mode", e->key, e->mode);
}

/* A directory gets a marker if it has one already, is empty, or has a mode other than the default. */
static void diff_dir(struct diff_builder *m, const struct local_entry *e)
{
    const Mvccpb__KeyValue *kv = key_set_find(m->current, e->key);
    bool is_marked = kv && !kv->value.len, is_needed = e->is_empty || e->mode != default_mode(e->mode), is_changed;

    if (e->has_value)
        return;
    if (!is_marked && !is_needed)
        return;
    add_target(m->d, &(struct target_key){.key = e->key, .is_written = !is_marked});
    is_changed = diff_attributes(m, e, kv, !is_marked);
    if (!is_marked)
        change_list_add(&m->d->summary, "add", e->key, 0);
    else if (is_changed)
        change_list_add(&m->d->summary, "mode", e->key, e->mode);
}

/* ---- order ---- */

static int compare_targets(const void *a, const void *b)
{
    const struct target_key *x = a, *y = b;

    int order = slice_compare(x->key, y->key);

    return order ? order : y->is_written - x->is_written;
}

/* Returns the index of the first target key that is not less than key. */
static size_t target_lower_bound(const struct tree_diff *d, size_t count, struct slice key)
{
    size_t low = 0, high = count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(d->targets[middle].key, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void sort_targets(struct tree_diff *d)
{
    size_t stored = 0;

    if (d->target_count)
        qsort(d->targets, d->target_count, sizeof *d->targets, compare_targets);
    for (size_t i = 0; i < d->target_count; i++) /* a directory's stamp may have been added once per entry */
        if (!stored || !slice_equal(d->targets[stored - 1].key, d->targets[i].key))
            d->targets[stored++] = d->targets[i];
    d->target_count = stored;
}

/* ---- stamps of directories that gain or lose an entry ---- */

static bool will_exist(const struct diff_builder *m, size_t count, struct slice prefix)
{
    size_t at = target_lower_bound(m->d, count, prefix);

    return at < count && slice_has_prefix(m->d->targets[at].key, prefix);
}

/*
 * Stamps the parent of a created or deleted key, and goes on upward while directories appear or vanish with it. The first `count`
 * target keys are sorted.
 */
static void stamp_parents(struct diff_builder *m, size_t count, struct slice key)
{
    struct slice root = buf_slice(&m->ranges->content);
    struct buf stamp = {0};

    while (key.len > root.len) {
        bool existed, exists;
        key = ns_parent(key, root);
        existed = key_set_has_prefix(m->current, key);
        exists = will_exist(m, count, key);
        attributes_stamp_key(key, &stamp);
        if (exists)
            add_target(m->d,
                       &(struct target_key){.key = arena_copy(&m->d->arena, buf_slice(&stamp)), .is_written = true, .is_stamp = true});
        if (existed && exists)
            break;
    }
    buf_fini(&stamp);
}

static bool is_content(const struct diff_builder *m, struct slice key)
{
    return slice_has_prefix(key, buf_slice(&m->ranges->content));
}

static void diff_stamps(struct diff_builder *m)
{
    struct tree_diff *d = m->d;
    size_t count = d->target_count;
    struct buf prefix = {0};

    for (size_t i = 0; i < count; i++)
        if (is_content(m, d->targets[i].key) && !key_set_find(m->current, d->targets[i].key))
            stamp_parents(m, count, d->targets[i].key);
    for (size_t i = 0; i < m->current->count; i++) {
        struct slice key = key_of(m->current->list[i]), directory, component;
        size_t at = target_lower_bound(d, count, key);
        if (is_content(m, key) && (at == count || !slice_equal(d->targets[at].key, key)))
            stamp_parents(m, count, key);
        if (!attributes_stamp_owner(key, &directory, &component))
            continue;
        buf_clear(&prefix);
        buf_append_slice(&prefix, directory);
        buf_append_slice(&prefix, component);
        if (will_exist(m, count, buf_slice(&prefix)))
            add_target(d, &(struct target_key){.key = key, .is_stamp = true});
    }
    buf_fini(&prefix);
}

/* ---- deletions ---- */

/* Returns whether both keys are in one range that was read, so that no unknown key lies between them. */
static bool is_same_range(const struct diff_builder *m, struct slice a, struct slice b)
{
    struct slice below = buf_slice(&m->ranges->below);

    return (is_content(m, a) && is_content(m, b)) || (slice_has_prefix(a, below) && slice_has_prefix(b, below));
}

static void diff_deletions(struct diff_builder *m)
{
    struct tree_diff *d = m->d;
    bool extends_range = false;
    size_t next = 0;

    for (size_t i = 0; i < m->current->count; i++) {
        struct slice key = key_of(m->current->list[i]);
        for (; next < d->target_count && slice_compare(d->targets[next].key, key) < 0; next++)
            extends_range = false;
        if (next < d->target_count && slice_equal(d->targets[next].key, key)) {
            extends_range = false;
            continue;
        }
        if (is_content(m, key))
            change_list_add(&d->summary, "remove", key, 0);
        if (extends_range && is_same_range(m, d->removed[d->removed_count - 1].last, key)) {
            d->removed[d->removed_count - 1].last = key;
            continue;
        }
        d->removed = mem_grow(d->removed, &d->removed_cap, d->removed_count + 1, sizeof *d->removed);
        d->removed[d->removed_count++] = (struct deleted_range){.from = key, .last = key};
        extends_range = true;
    }
}

void tree_diff_compute(struct tree_diff *d, const struct diff_ranges *r, const struct key_set *current, const struct local_tree *tree)
{
    struct diff_builder m = {.d = d, .ranges = r, .current = current};

    *d = (struct tree_diff){0};
    arena_init(&d->arena);
    for (size_t i = 0; i < tree->count; i++)
        if (S_ISDIR(tree->list[i].mode))
            diff_dir(&m, &tree->list[i]);
        else
            diff_file(&m, &tree->list[i]);
    sort_targets(d);
    diff_stamps(&m);
    sort_targets(d);
    diff_deletions(&m);
}

void tree_diff_fini(struct tree_diff *d)
{
    free(d->targets);
    free(d->removed);
    change_list_fini(&d->summary);
    arena_fini(&d->arena);
}
