/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the watch's events revision by revision, with a shortcut for revisions of thousands of changes. */
#include "fsd/cache/state.h"
#include "fsd/client/store.h"

static bool is_delete(const Mvccpb__Event *e)
{
    return e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;
}

/*
 * A large tree was moved or removed. Telling the kernel name by name would take seconds, in which it shows some of what was before and some of what
 * came. So all that is cached is dropped when the first of it is heard.
 */
static bool is_of_large(struct fs *fs, int64_t rev, bool is_cut)
{
    if (is_cut && rev > fs->cache->large_rev) {
        fs->cache->large_rev = rev;
        heard_note_all(&fs->store->heard, rev);
        state_drop_all(fs);
    }
    return rev == fs->cache->large_rev;
}

/*
 * What is left to tell of is what somebody has open, and names that the kernel believes to be free: in directories that it knows, and those of
 * the directories above, which the first key in each of them brings. last: the directory of the key before.
 */
static bool may_be_passed_over(struct fs *fs, const Mvccpb__Event *e, struct slice *last)
{
    struct slice key = slice_of(e->kv->key.data, e->kv->key.len), before = *last;

    if (ino_find(&fs->table, VIEW_PLAIN, INO_FILE, key))
        return false;
    if (is_delete(e))
        return true;
    *last = ns_parent(key, buf_slice(&fs->root));
    return slice_equal(before, *last) && !ino_find(&fs->table, VIEW_PLAIN, INO_DIR, *last);
}

void state_on_events(struct fs *fs, Mvccpb__Event **events, size_t count, bool is_cut)
{
    for (size_t first = 0, end; first < count; first = end) {
        int64_t rev = events[first]->kv->mod_revision;
        struct slice dir = {0};
        bool removes = false, is_large;

        for (end = first; end < count && events[end]->kv->mod_revision == rev; end++)
            removes = removes || is_delete(events[end]);
        is_large = is_of_large(fs, rev, is_cut && end == count);
        for (size_t n = first; n < end; n++)
            if (!is_large || !may_be_passed_over(fs, events[n], &dir))
                state_on_event(fs, events[n], removes);
    }
}
