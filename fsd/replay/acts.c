/* SPDX-License-Identifier: Apache-2.0 */
/* From keys to what was done. */
#include "fsd/replay/acts.h"

static bool is_marker(struct slice key)
{
    return key.len && key.data[key.len - 1] == '/';
}

/* Those that went, or came. */
struct side {
    size_t count;
    struct slice top; /* the shortest */
    bool is_one;      /* all of them are below it */
};

/* A directory stays when the last name is taken out of it here (files/witness.c): its marker is written, and nothing was made. */
static bool only_stays(const struct change *c, struct slice top_gone)
{
    return !c->is_gone && is_marker(c->key) && slice_has_prefix(top_gone, c->key);
}

static struct side look_at(const struct change *changes, size_t count, bool gone, struct slice top_gone)
{
    struct side s = {.is_one = true};

    for (size_t i = 0; i < count; i++) {
        const struct change *c = &changes[i];
        if (c->is_gone != gone || only_stays(c, top_gone))
            continue;
        if (!s.count++ || c->key.len < s.top.len)
            s.top = c->key;
    }
    for (size_t i = 0; i < count && s.count > 1; i++)
        if (changes[i].is_gone == gone && !only_stays(&changes[i], top_gone))
            s.is_one = s.is_one && is_marker(s.top) && slice_has_prefix(changes[i].key, s.top);
    return s;
}

static bool tell_put(const struct change *c, struct file_action *ret_act)
{
    *ret_act =
        (struct file_action){.kind = c->is_new ? ACTION_CREATE : ACTION_WRITE, .is_dir = is_marker(c->key), .has_content = !c->is_empty, .key = c->key};
    return !ret_act->is_dir || (c->is_new && c->is_empty);
}

void actions_of_revision(const struct change *changes, size_t count, void (*tell)(void *arg, const struct file_action *a), void *arg)
{
    struct side gone = look_at(changes, count, true, slice_of(NULL, 0)), came = look_at(changes, count, false, gone.top);
    struct file_action a;

    if (gone.count && gone.count == came.count && gone.is_one && came.is_one && is_marker(gone.top) == is_marker(came.top)) {
        a = (struct file_action){.kind = ACTION_RENAME, .is_dir = is_marker(gone.top), .key = gone.top, .to = came.top};
        tell(arg, &a);
        return;
    }
    for (size_t i = count; i-- > 0;) {
        a = (struct file_action){.kind = ACTION_REMOVE, .is_dir = is_marker(changes[i].key), .key = changes[i].key};
        if (changes[i].is_gone)
            tell(arg, &a);
    }
    for (size_t i = 0; i < count; i++)
        if (!changes[i].is_gone && !only_stays(&changes[i], gone.top) && tell_put(&changes[i], &a))
            tell(arg, &a);
}
