/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the watch's events revision by revision, with a shortcut for revisions of thousands of changes. */
#include "fsd/cache/state.h"
#include "fsd/client/store.h"

static bool is_delete(const Mvccpb__Event *e)
{
    return e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE;
}

/*
 * Drops all cached data at the first event of a revision that moves or removes a large tree. Invalidating name by name would take
 * seconds, during which the kernel would show a mix of the old and the new state.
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
 * After that, only two kinds of events matter: those of files with an inode, and those of names that the kernel may have cached as absent.
 * The first key of each directory covers the directories above it. last: the directory of the previous key.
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
