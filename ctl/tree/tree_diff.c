/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/tree/tree_diff.h"

#include <stdlib.h>
#include <string.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "ctl/client/sorted.h"
#include "fskeys/ns.h"
#include "proto/directory_ranges.h"

/* ---- target keys ---- */

struct diff_builder {
    struct tree_diff *d;
    struct slice root;
    const struct key_set *current;
    size_t content_at, attributes_at; /* where the last searches in `current` ended */
    struct buf attributes_key;
    int64_t touch_rev;
    bool has_rollback, is_dry_run;
    struct slice restricted; /* the last outermost directory that loses readers; empty: none */
};

static struct slice current_key_at(const void *set, size_t at)
{
    return key_of(((const struct key_set *)set)->list[at]);
}

static const Mvccpb__KeyValue *find_current(const struct diff_builder *m, struct slice key, size_t *at)
{
    const struct key_set *k = m->current;

    *at = sorted_lower_bound_from(k, k->count, current_key_at, key, *at);
    return *at < k->count && slice_equal(key_of(k->list[*at]), key) ? k->list[*at] : NULL;
}

/* Works as entry_of_key, but is faster for keys in ascending order. */
static struct entry find_entry(struct diff_builder *m, struct slice key, bool is_dir)
{
    struct entry e = {.key = key, .kv = find_current(m, key, &m->content_at)};

    attributes_key(is_dir, key, &m->attributes_key);
    entry_set_attributes(&e, is_dir, find_current(m, buf_slice(&m->attributes_key), &m->attributes_at), &m->d->arena);
    return e;
}

static void add_target(struct tree_diff *d, const struct target_key *w)
{
    d->targets = mem_grow(d->targets, &d->target_cap, d->target_count + 1, sizeof *d->targets);
    d->targets[d->target_count++] = *w;
}

/* An automatic rollback must restore the old file ID, so the publication has to leave that ID for it. */
static bool loses_readers(const struct diff_builder *m, const struct entry *old, mode_t mode)
{
    struct entry new = *old;

    new.mode = mode;
    if (entry_loses_readers(old, &new))
        return true;
    return m->has_rollback && entry_loses_readers(&new, old);
}

static bool is_restricted(const struct diff_builder *m, struct slice key)
{
    return m->restricted.len && slice_has_prefix(key, m->restricted);
}

static bool needs_touch(struct diff_builder *m, const struct entry *old, bool is_dir)
{
    const Mvccpb__KeyValue *stored;

    if (!old->kv || old->kv->mod_revision >= m->touch_rev)
        return false;
    attributes_key(is_dir, old->key, &m->attributes_key);
    stored = key_set_find(m->current, buf_slice(&m->attributes_key));
    return !stored || stored->mod_revision < m->touch_rev;
}

/* Adds the attribute key of a file or directory marker to the target. is_written says that its own key will be written. */
static void diff_attributes(struct diff_builder *m, struct entry old, mode_t mode, bool is_written)
{
    bool sets_mode = (is_written && old.kind == ENTRY_LINK) || mode != old.mode;
    bool needs_new_id = is_written && old.kind == ENTRY_FILE && (is_restricted(m, old.key) || loses_readers(m, &old, mode));
    bool is_touched = !is_written && !sets_mode && needs_touch(m, &old, S_ISDIR(mode));
    struct target_key w = {.is_written = sets_mode || needs_new_id || is_touched};
    CLEANUP(buf_fini) struct buf key = {0};

    if (old.kind == ENTRY_DIR && !is_restricted(m, old.key) && loses_readers(m, &old, mode))
        m->restricted = old.key;
    if (!w.is_written && !old.attributes && !old.file_id)
        return;
    attributes_key(S_ISDIR(mode), old.key, &key);
    w.key = arena_copy(&m->d->arena, buf_slice(&key));
    if (needs_new_id)
        old.file_id = entry_next_id(&old);
    if (sets_mode)
        w.value = entry_encode_mode(&old, key_set_find(m->current, w.key), mode, is_written, &m->d->arena);
    else if (needs_new_id)
        w.value = entry_encode_id(&old, key_set_find(m->current, w.key), &m->d->arena);
    else if (is_touched)
        w.value = entry_encode_unchanged(&old, key_set_find(m->current, w.key), &m->d->arena);
    m->d->has_touched |= is_touched;
    add_target(m->d, &w);
}

static mode_t target_mode(const struct entry *old, mode_t published)
{
    return published | (old->mode & ~entry_published_mode(old->mode));
}

/* The entry of a file %empty also stands for its directory, which has the same key. */
static void diff_directory_mode(struct diff_builder *m, const struct entry *e)
{
    struct entry old = find_entry(m, e->key, true);
    mode_t mode = target_mode(&old, e->directory_mode);

    diff_attributes(m, old, mode, true);
    if (old.mode != mode)
        summary_add(&m->d->summary, (struct summary_line){e->key, key_set_has_prefix(m->current, e->key) ? old.mode : 0, mode, false});
}

/* A directory gets a marker if it has one already, is empty, or has a mode other than the default. */
static void diff_entry(struct diff_builder *m, const struct entry *e, bool is_empty)
{
    bool is_dir = e->kind == ENTRY_DIR;
    struct entry old = find_entry(m, e->key, is_dir);
    mode_t mode = target_mode(&old, e->mode);
    bool is_written = !old.kv || !entry_has_same_value(&old, e), existed;
    bool removes_file = is_dir && old.kv && is_written; /* %empty, which is the marker's value */

    if (is_dir && !old.kv && !is_empty && mode == entry_default_mode(true))
        return;
    INVARIANT(!is_written || !entry_lacks_value(e) || m->is_dry_run);
    add_target(m->d, &(struct target_key){.key = e->key, .value = e->value, .is_written = is_written});
    diff_attributes(m, old, mode, is_written);
    if (e->directory_mode)
        diff_directory_mode(m, e);
    if (removes_file)
        summary_add(&m->d->summary, (struct summary_line){.key = e->key, .old_mode = S_IFREG});
    /* A directory without a marker exists if it has entries. Its first marker is then a change of mode, unless it becomes empty. */
    existed = is_dir && !old.kv ? old.mode != mode && key_set_has_prefix(m->current, e->key) : old.kv != NULL;
    if ((is_written && !removes_file) || old.mode != mode)
        summary_add(&m->d->summary, (struct summary_line){e->key, existed ? old.mode : 0, mode, is_written && !is_dir});
}

/* ---- order ---- */

static int compare_targets(const void *a, const void *b)
{
    const struct target_key *x = a, *y = b;

    int order = slice_compare(x->key, y->key);

    return order ? order : y->is_written - x->is_written;
}

static struct slice target_key_at(const void *list, size_t at)
{
    return ((const struct target_key *)list)[at].key;
}

/* Returns the index of the first target key that is not less than key. */
static size_t target_lower_bound(const struct tree_diff *d, size_t count, struct slice key)
{
    return sorted_lower_bound(d->targets, count, target_key_at, key);
}

/* *at is where the last search ended. */
static bool is_target(const struct tree_diff *d, size_t count, struct slice key, size_t *at)
{
    *at = sorted_lower_bound_from(d->targets, count, target_key_at, key, *at);
    return *at < count && slice_equal(d->targets[*at].key, key);
}

/* The keys of the entries were added in order. They move to the end, so that only the attribute keys, which start with NUL, need sorting. */
static void sort_targets(struct tree_diff *d)
{
    size_t stored = 0, first_entry = d->target_count;

    for (size_t i = d->target_count; i--;)
        if (d->targets[i].key.data[0]) {
            struct target_key entry = d->targets[i];
            d->targets[i] = d->targets[--first_entry];
            d->targets[first_entry] = entry;
        }
    if (first_entry)
        qsort(d->targets, first_entry, sizeof *d->targets, compare_targets);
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

/* Returns the length of the longest prefix of key that a target key also has. */
static size_t shared_len(const struct tree_diff *d, size_t count, struct slice key)
{
    size_t at = target_lower_bound(d, count, key);
    size_t before = at ? slice_common_prefix_len(d->targets[at - 1].key, key) : 0;
    size_t after = at < count ? slice_common_prefix_len(d->targets[at].key, key) : 0;

    return before > after ? before : after;
}

/*
 * Stamps the parent of a created or deleted key, and goes on upward while directories appear or vanish with it. The first `count`
 * target keys are sorted.
 */
static void stamp_parents(struct diff_builder *m, size_t count, struct slice key)
{
    struct slice root = m->root;
    CLEANUP(buf_fini) struct buf stamp = {0};
    size_t shared = shared_len(m->d, count, key);

    if (shared < key.len) /* skips the directories that vanish: a search for each would take quadratic time */
        key.len = shared + 1;
    while (key.len > root.len) {
        bool existed, exists;
        key = ns_parent(key, root);
        existed = key_set_has_prefix(m->current, key);
        exists = will_exist(m, count, key);
        attributes_stamp_key(key, &stamp);
        if (exists)
            add_target(m->d, &(struct target_key){.key = arena_copy(&m->d->arena, buf_slice(&stamp)), .is_written = true});
        if (existed && exists)
            break;
    }
}

static bool is_content(const struct diff_builder *m, struct slice key)
{
    return slice_has_prefix(key, m->root);
}

static void diff_stamps(struct diff_builder *m)
{
    struct tree_diff *d = m->d;
    size_t count = d->target_count;
    struct slice stamped = {0}; /* the directory of the last new key */
    CLEANUP(buf_fini) struct buf prefix = {0};

    for (size_t i = 0; i < count; i++) {
        struct slice key = d->targets[i].key;
        if (!is_content(m, key) || key.len == m->root.len || find_current(m, key, &m->content_at) ||
            slice_equal(ns_parent(key, m->root), stamped))
            continue;
        stamped = ns_parent(key, m->root);
        stamp_parents(m, count, key);
    }
    for (size_t i = 0, at = 0; i < m->current->count; i++) {
        struct slice key = key_of(m->current->list[i]), directory, component;
        if (is_content(m, key) && !is_target(d, count, key, &at))
            stamp_parents(m, count, key);
        if (!attributes_stamp_owner(key, &directory, &component))
            continue;
        buf_clear(&prefix);
        buf_append_slice(&prefix, directory);
        buf_append_slice(&prefix, component);
        if (will_exist(m, count, buf_slice(&prefix)))
            add_target(d, &(struct target_key){.key = key});
    }
}

/* ---- the changes ---- */

static void add_conditions(const struct diff_builder *m, struct changes *ch)
{
    CLEANUP(directory_ranges_fini) struct directory_ranges ranges = directory_ranges_in_key_order(m->root);

    for (unsigned i = 0; i < ranges.count; i++) {
        const struct directory_range *range = &ranges.list[i];

        if (range->part == DIRECTORY_OWN_ATTRIBUTES) {
            const Mvccpb__KeyValue *own = key_set_find(m->current, buf_slice(&range->from));
            step_list_if_rev(&ch->head, buf_slice(&range->from), slice_of(NULL, 0), own ? own->mod_revision : 0);
        } else if (range->part != DIRECTORY_OWN_STAMP) {
            changes_require_unchanged(ch, m->current, buf_slice(&range->from), buf_slice(&range->end));
        }
    }
}

static void add_writes(const struct diff_builder *m, struct step_list *steps)
{
    struct tree_diff *d = m->d;

    for (size_t i = 0, at = 0; i < m->current->count; i++) {
        struct slice key = key_of(m->current->list[i]);
        if (is_target(d, d->target_count, key, &at))
            continue;
        if (is_content(m, key))
            summary_add(&d->summary, (struct summary_line){.key = key, .old_mode = S_IFREG});
        step_list_begin(steps, false);
        step_list_delete(steps, key);
    }
    for (size_t i = 0; i < d->target_count; i++)
        if (d->targets[i].is_written) {
            step_list_begin(steps, false);
            step_list_put(steps, d->targets[i].key, d->targets[i].value);
        }
}

void tree_diff_compute(struct tree_diff *d, const struct key_set *current, const struct tree *tree, int64_t touch_rev, struct changes *ch)
{
    struct diff_builder m = {.d = d,
                             .root = tree->prefix,
                             .current = current,
                             .touch_rev = touch_rev,
                             .has_rollback = ch->confirm_seconds > 0,
                             .is_dry_run = ch->is_dry_run};

    *d = (struct tree_diff){0};
    arena_init(&d->arena);
    for (size_t i = 0; i < tree->count; i++)
        diff_entry(&m, &tree->list[i], tree_is_empty_at(tree, i));
    sort_targets(d);
    diff_stamps(&m);
    sort_targets(d);
    add_conditions(&m, ch);
    add_writes(&m, &ch->steps);
    buf_fini(&m.attributes_key);
}

void tree_diff_fini(struct tree_diff *d)
{
    free(d->targets);
    summary_fini(&d->summary);
    arena_fini(&d->arena);
}
