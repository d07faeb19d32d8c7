/* SPDX-License-Identifier: Apache-2.0 */
/* Subscribes the inode cache to the watch. */
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"

/* Attribute events also arrive on their own watch. They are applied here too, because a watch reader may see this copy first. */
static void on_events(struct fs *fs, const struct watch_batch *b)
{
    for (size_t n = 0; n < b->count; n++)
        if (event_is_of_attributes(b->events[n]) && !b->events[n]->kv->part)
            attr_on_event(fs, b->events[n]);
    state_on_events(fs, b->files, b->file_count, b->is_cut);
}

static void on_attribute_events(struct fs *fs, Mvccpb__Event **events, size_t count, int64_t cut_rev)
{
    (void)cut_rev;
    for (size_t n = 0; n < count; n++)
        attr_on_event(fs, events[n]);
}

static void on_gap(struct fs *fs, const struct watch_gap *gap)
{
    if (gap->is_restored) {
        fs->cache->large_rev = 0;
        state_forget_all(fs);
    } else {
        state_drop_all(fs);
    }
}

const struct subscriber cache_subscriber = {
    .on_events = on_events,
    .on_attribute_events = on_attribute_events,
    .on_gap = on_gap,
    .on_permissions_changed = state_drop_all,
};
