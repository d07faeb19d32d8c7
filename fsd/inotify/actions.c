/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inotify/actions.h"

/* The deleted keys of a revision, or the written ones. */
struct side {
    size_t count;
    struct slice top; /* the shortest key */
    bool is_one_tree; /* all keys are below top */
};

/* When a mount removes a directory's last entry, it writes the marker to keep the directory (fsd/tree/parent_marker.c). That is not a mkdir. */
static bool is_parent_marker(const struct key_change *c, struct slice deleted_top)
{
    return !c->is_deleted && slice_ends_with_slash(c->key) && slice_has_prefix(deleted_top, c->key);
}

static struct side summarize(const struct key_change *changes, size_t count, bool deleted, struct slice deleted_top)
{
    struct side s = {.is_one_tree = true};

    for (size_t i = 0; i < count; i++) {
        const struct key_change *c = &changes[i];
        if (c->is_deleted != deleted || is_parent_marker(c, deleted_top))
            continue;
        if (!s.count++ || c->key.len < s.top.len)
            s.top = c->key;
    }
    for (size_t i = 0; i < count && s.count > 1; i++)
        if (changes[i].is_deleted == deleted && !is_parent_marker(&changes[i], deleted_top))
            s.is_one_tree = s.is_one_tree && slice_ends_with_slash(s.top) && slice_has_prefix(changes[i].key, s.top);
    return s;
}

static bool action_of_put(const struct key_change *c, struct file_action *ret_action)
{
    *ret_action = (struct file_action){.kind = c->is_new ? ACTION_CREATE : ACTION_WRITE,
                                       .is_dir = slice_ends_with_slash(c->key),
                                       .has_content = !c->is_empty,
                                       .key = c->key};
    return !ret_action->is_dir || (c->is_new && c->is_empty);
}

static bool looks_like_rename(const struct side *deleted, const struct side *written)
{
    if (!deleted->count || deleted->count != written->count)
        return false;
    if (!deleted->is_one_tree || !written->is_one_tree)
        return false;
    return slice_ends_with_slash(deleted->top) == slice_ends_with_slash(written->top);
}

void actions_of_revision(const struct key_change *changes, size_t count, void (*report)(void *arg, const struct file_action *a), void *arg)
{
    struct side deleted = summarize(changes, count, true, slice_of(NULL, 0)), written = summarize(changes, count, false, deleted.top);
    struct file_action a;

    if (looks_like_rename(&deleted, &written)) {
        a = (struct file_action){
            .kind = ACTION_RENAME, .is_dir = slice_ends_with_slash(deleted.top), .key = deleted.top, .to = written.top};
        report(arg, &a);
        return;
    }
    for (size_t i = count; i-- > 0;) {
        a = (struct file_action){.kind = ACTION_REMOVE, .is_dir = slice_ends_with_slash(changes[i].key), .key = changes[i].key};
        if (changes[i].is_deleted)
            report(arg, &a);
    }
    for (size_t i = 0; i < count; i++)
        if (!changes[i].is_deleted && !is_parent_marker(&changes[i], deleted.top) && action_of_put(&changes[i], &a))
            report(arg, &a);
}
