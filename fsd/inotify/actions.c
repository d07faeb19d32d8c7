/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inotify/actions.h"

#include <stdlib.h>

#include "common/mem.h"

struct reporter {
    void (*report)(void *arg, const struct file_action *a);
    void *arg;
    struct slice moved;   /* the directory that is renamed; only those below it are reported, as is_moved. Otherwise empty. */
    struct slice arrived; /* the directory that is reported as is_arrival, and not as removed. Otherwise empty. */
};

/* The deleted keys of a revision, or the written ones. */
struct side {
    size_t count;
    struct slice top;    /* the shortest key */
    size_t existing_len; /* of top */
    uint32_t digest;     /* of top */
    bool is_one_tree;    /* all keys are below top */
};

/* When a mount removes a directory's last entry, it writes the marker to keep the directory (fsd/tree/parent_marker.c). */
static bool is_parent_marker(const struct key_change *c, struct slice deleted_top)
{
    if (c->is_deleted || !c->is_empty || c->had_value)
        return false;
    return slice_ends_with_slash(c->key) && slice_has_prefix(deleted_top, c->key);
}

static bool is_on_side(const struct key_change *c, bool deleted, struct slice deleted_top)
{
    return c->is_deleted == deleted && !c->is_replaced && !is_parent_marker(c, deleted_top);
}

static struct side summarize(const struct key_change *changes, size_t count, bool deleted, struct slice deleted_top)
{
    struct side s = {.is_one_tree = true};

    for (size_t i = 0; i < count; i++) {
        const struct key_change *c = &changes[i];
        if (!is_on_side(c, deleted, deleted_top))
            continue;
        if (!s.count++ || c->key.len < s.top.len) {
            s.top = c->key;
            s.existing_len = c->existing_len;
            s.digest = c->digest;
        }
    }
    for (size_t i = 0; i < count && s.count > 1; i++)
        if (is_on_side(&changes[i], deleted, deleted_top))
            s.is_one_tree = s.is_one_tree && slice_ends_with_slash(s.top) && slice_has_prefix(changes[i].key, s.top);
    return s;
}

static bool is_below(struct slice key, struct slice file)
{
    return key.len > file.len && slice_has_prefix(key, file) && key.data[file.len] == '/';
}

static bool looks_like_rename(const struct side *deleted, const struct side *written)
{
    if (!deleted->count || deleted->count != written->count)
        return false;
    if (!deleted->is_one_tree || !written->is_one_tree)
        return false;
    if (slice_ends_with_slash(deleted->top) != slice_ends_with_slash(written->top))
        return false;
    if (slice_ends_with_slash(deleted->top))
        return deleted->existing_len < deleted->top.len && !slice_has_prefix(deleted->top, written->top);
    return !is_below(deleted->top, written->top) && !is_below(written->top, deleted->top);
}

/* Returns the number of replaced keys. An exchange has several, and raftd's move onto an empty directory has one: its marker. */
static size_t count_replaced(const struct key_change *changes, size_t count, struct slice *ret_last)
{
    size_t found = 0;

    for (size_t i = 0; i < count; i++) {
        if (!changes[i].is_replaced)
            continue;
        *ret_last = changes[i].key;
        found++;
    }
    return found;
}

/* ---- directories ---- */

/* Reports the directories of key whose prefixes are longer than kept_len, innermost first. */
static void report_vanished(const struct reporter *to, struct slice key, size_t kept_len)
{
    for (size_t len = key.len; len > kept_len && len > to->moved.len; len--)
        if (key.data[len - 1] == '/' && !slice_equal(slice_of(key.data, len), to->arrived))
            to->report(to->arg, &(struct file_action){
                                    .kind = ACTION_REMOVE, .is_dir = true, .is_moved = to->moved.len > 0, .key = slice_of(key.data, len)});
}

/* Reports the directories of key whose prefixes are longer than kept_len, outermost first. */
static void report_appeared(const struct reporter *to, struct slice key, size_t kept_len)
{
    for (size_t len = kept_len + 1; len <= key.len; len++) {
        struct file_action a = {.kind = ACTION_CREATE, .is_dir = true, .key = slice_of(key.data, len)};
        if (key.data[len - 1] != '/')
            continue;
        a.is_arrival = slice_equal(a.key, to->arrived);
        to->report(to->arg, &a);
    }
}

static int compare_changes(const void *a, const void *b)
{
    return slice_compare(((const struct key_change *)a)->key, ((const struct key_change *)b)->key);
}

/* Returns the length of the prefix of sorted[n] whose directories have not changed, or are reported with the key before it. */
static size_t unreported_from(const struct key_change *sorted, size_t n)
{
    struct slice key = sorted[n].key, before = n ? sorted[n - 1].key : slice_of(NULL, 0);
    size_t len = 0;

    while (len < before.len && len < key.len && before.data[len] == key.data[len])
        len++;
    return len > sorted[n].existing_len ? len : sorted[n].existing_len;
}

/* Reports the directories that vanish with the deleted keys, or else those that appear with the written ones. */
static void report_directories(const struct reporter *to, const struct key_change *changes, size_t count, bool deleted)
{
    struct key_change *sorted = mem_alloc((count + 1) * sizeof *sorted);
    size_t total = 0;

    for (size_t i = 0; i < count; i++)
        if (changes[i].is_deleted == deleted && changes[i].existing_len < changes[i].key.len)
            sorted[total++] = changes[i];
    qsort(sorted, total, sizeof *sorted, compare_changes);
    if (deleted)
        for (size_t n = total; n-- > 0;)
            report_vanished(to, sorted[n].key, unreported_from(sorted, n));
    else
        for (size_t n = 0; n < total; n++)
            report_appeared(to, sorted[n].key, unreported_from(sorted, n));
    free(sorted);
}

/* ---- files ---- */

static bool was_file(const struct key_change *c)
{
    return slice_ends_with_slash(c->key) ? c->had_value : !c->is_new;
}

static bool is_file(const struct key_change *c)
{
    return !c->is_deleted && !(slice_ends_with_slash(c->key) && c->is_empty);
}

static void report_rename(const struct reporter *to, const struct side *deleted, const struct side *written)
{
    struct file_action a = {.kind = ACTION_RENAME,
                            .is_dir = slice_ends_with_slash(deleted->top),
                            .key = deleted->top,
                            .to = written->top,
                            .digest = deleted->digest,
                            .to_digest = written->digest};

    report_appeared(to, slice_of(a.to.data, a.to.len - 1), written->existing_len);
    to->report(to->arg, &a);
    report_vanished(to, slice_of(a.key.data, a.key.len - 1), deleted->existing_len);
}

void actions_of_revision(const struct key_change *changes, size_t count, void (*report)(void *arg, const struct file_action *a), void *arg)
{
    struct side deleted = summarize(changes, count, true, slice_of(NULL, 0)), written = summarize(changes, count, false, deleted.top);
    struct reporter to = {.report = report, .arg = arg};
    struct slice replaced = {0};
    size_t replaced_count = count_replaced(changes, count, &replaced);
    bool is_rename = looks_like_rename(&deleted, &written);

    if (is_rename && !replaced_count) {
        if (slice_ends_with_slash(deleted.top))
            report_directories(&(struct reporter){.report = report, .arg = arg, .moved = deleted.top}, changes, count, true);
        report_rename(&to, &deleted, &written);
        return;
    }
    if (is_rename && replaced_count == 1 && slice_equal(replaced, written.top))
        to.arrived = replaced;
    for (size_t i = count; i-- > 0;)
        if (was_file(&changes[i]) && !is_file(&changes[i]))
            report(arg, &(struct file_action){.kind = ACTION_REMOVE, .key = changes[i].key});
    report_directories(&to, changes, count, true);
    report_directories(&to, changes, count, false);
    for (size_t i = 0; i < count; i++) {
        const struct key_change *c = &changes[i];
        struct file_action a = {.kind = was_file(c) ? ACTION_WRITE : ACTION_CREATE, .has_content = !c->is_empty, .key = c->key};
        if (is_file(c))
            report(arg, &a);
    }
}
