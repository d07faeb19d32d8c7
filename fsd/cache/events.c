/* SPDX-License-Identifier: Apache-2.0 */
/* Subscribes the inode cache to the watch. */
#include "fsd/cache/attr_state.h"
#include "common/planted.h"
#include "fsd/cache/listed_inodes.h"
#include "fsd/cache/state.h"
#include "fsd/cache/torn.h"

/* Applies the batch's file events from index `first` up to revision rev. Returns the index of the next one. */
static size_t apply_files(struct fs *fs, const struct watch_batch *b, size_t first, int64_t rev)
{
    size_t end = first;

    while (end < b->file_count && b->files[end]->kv->mod_revision <= rev)
        end++;
    state_on_events(fs, b->files + first, end - first, b->is_cut && end == b->file_count);
    return end;
}

/*
 * Attribute events also arrive on their own watch. They are applied here too, because a watch reader may see this copy first. Each one
 * follows the content of its revision, because an inode that keeps overwritten content must not get a later mode.
 */
static void on_events(struct fs *fs, const struct watch_batch *b)
{
    size_t next_file = 0;

    for (size_t n = 0; n < b->count; n++) {
        const Mvccpb__Event *e = b->events[n];
        if (!event_is_of_attributes(e) || e->kv->part)
            continue;
        next_file = apply_files(fs, b, next_file, e->kv->mod_revision);
        attr_on_event(fs, e);
    }
    apply_files(fs, b, next_file, INT64_MAX);
    torn_apply_early_events(fs);
    if (!b->cut_rev)
        (void)torn_request_progress(fs);
}

static void on_attribute_events(struct fs *fs, Mvccpb__Event **events, size_t count, int64_t cut_rev)
{
    (void)cut_rev;
    for (size_t n = 0; n < count; n++) {
        attr_on_event(fs, events[n]);
        torn_save_early_event(fs, events[n]);
        listed_on_attribute_event(fs, events[n]);
    }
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
    fs->table.kept.restore_count++; /* open directories keep their listings */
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
    buf_fini(&fs->cache->early_events);
    if (gap->is_restored) {
        fs->cache->large_rev = fs->cache->progress_rev = 0;
        forget_all(fs);
    } else if (!PLANTED(gap_keeps_caches)) {
        state_drop_all(fs);
    }
}

static void on_established(struct fs *fs)
{
    fs->cache->is_dropped = false;
    if (fs->keep)
        torn_expire_rewound_names(fs);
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
