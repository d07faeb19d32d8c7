/* SPDX-License-Identifier: Apache-2.0 */
/* Subscribes the inode cache to the watch. */
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/cache/torn.h"

/* Attribute events also arrive on their own watch. They are applied here too, because a watch reader may see this copy first. */
static void on_events(struct fs *fs, const struct watch_batch *b)
{
    for (size_t n = 0; n < b->count; n++)
        if (event_is_of_attributes(b->events[n]) && !b->events[n]->kv->part)
            attr_on_event(fs, b->events[n]);
    state_on_events(fs, b->files, b->file_count, b->is_cut);
    if (!b->cut_rev)
        (void)torn_request_progress(fs);
}

static void on_attribute_events(struct fs *fs, Mvccpb__Event **events, size_t count, int64_t cut_rev)
{
    (void)cut_rev;
    for (size_t n = 0; n < count; n++)
        attr_on_event(fs, events[n]);
    if (!fs->store->reports_sizes) /* raftd also reports the revision on the watch of the files */
        (void)torn_request_progress(fs);
}

static void on_progress(struct fs *fs, int64_t rev)
{
    if (rev > fs->cache->progress_rev)
        fs->cache->progress_rev = rev;
}

/* A resumed stream may get no progress notification before the next write. */
static void on_open(struct fs *fs)
{
    fs->cache->torn_rev = 0;
}

/* An inotify watch on a file is attached to its inode. The inode therefore keeps its name, and loses only what was known of its key. */
static void reset_file(struct fs *fs, struct ino *i)
{
    i->create_rev = i->mod_rev = i->attributes_rev = i->page_rev = 0;
    ino_set_value(&fs->table, i, NULL);
}

static bool is_in_use(const struct ino *i)
{
    return ino_is_open(i) || i->file;
}

static void forget_file(struct fs *fs, struct ino *i)
{
    ino_hold(i);
    state_name_changed(fs, ino_key(i));
    if (fs->options.inotify && i->view == VIEW_PLAIN && !is_in_use(i))
        reset_file(fs, i);
    else
        state_detach(fs, i);
    ino_release(&fs->table, i);
}

/* Drops all cached data, and detaches all files from their names. */
static void forget_all(struct fs *fs)
{
    struct ino *i, *next;
    struct file *f;
    struct fh *fh;

    state_drop_all(fs);
    LIST_FOREACH (f, &fs->table.files.all, link) {
        if (file_has_name(f))
            file_end(&fs->table.files, f, FILE_LOST);
        TAILQ_FOREACH (fh, &f->handles, link) {
            fh->blind = false; /* not even a fresh handle goes on, because its revisions may be reused */
            fh->reason = (struct failure_reason){.cause = "the store was restored from a backup while the file was open",
                                                 .remedy = "open the file again, and check its content"};
        }
    }
    HASH_ITER (by_id, fs->table.ids, i, next) {
        i->attributes_due_rev = i->content_due_rev = 0;
        if (i->kind == INO_DIR)
            i->attributes_rev = i->mod_rev = i->mod_time_ns = i->identity.seen.rev = 0;
        if (i->kind == INO_DIR && i->view->rev && i->linked)
            ino_unlink(&fs->table, i); /* the next lookup gets an inode without the names that the kernel has cached */
        else if (i->kind == INO_FILE && i->linked)
            forget_file(fs, i);
    }
}

static void on_gap(struct fs *fs, const struct watch_gap *gap)
{
    if (gap->is_restored) {
        fs->cache->large_rev = fs->cache->progress_rev = 0;
        forget_all(fs);
    } else {
        state_drop_all(fs);
    }
}

static void on_established(struct fs *fs)
{
    fs->cache->is_dropped = false;
}

const struct subscriber cache_subscriber = {
    .on_open = on_open,
    .on_established = on_established,
    .on_events = on_events,
    .on_attribute_events = on_attribute_events,
    .on_progress = on_progress,
    .on_gap = on_gap,
    .on_permissions_changed = state_drop_all,
};
