/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inotify/replay.h"

#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "fsd/cache/state.h"
#include "fsd/client/watch.h"
#include "fsd/client/op.h"
#include "fsd/inotify/replaced_dirs.h"
#include "fsd/inotify/replay_check.h"
#include "fsd/inotify/replay_plan.h"

#define SIDE_MAX (REPLAY_QUEUE_MAX / 2) /* deletions, and puts, kept per revision; enough to detect a directory rename */
#define POLL_NS NS_PER_MS               /* how often the head of the queue is checked */
#define RETRIES_MAX 5u                  /* another process's lookup can undo the preparation of a retry */

/* ---- this mount's own writes ---- */

/* A file below .leases/NAME/keys has the inode of the plain tree, but not its directory. */
static bool is_through_lease(const struct op *op)
{
    const struct fh *fh;

    if (op->file && !op->req)
        TAILQ_FOREACH (fh, &op->file->handles, link)
            if (fh->is_aside)
                return true;
    return op->via_other_view || (op->file && file_new_lease(op->file));
}

/* The kernel reports only the path that was used, so a write must still be replayed in the other views. */
static void on_own_write(const struct op *op, int64_t rev)
{
    const struct ino *i = op->parent ? op->parent : op->ino;
    const struct view *view = i ? i->view : VIEW_PLAIN;

    if (op->fs->replays)
        op->fs->replays->own_writes[(uint64_t)rev % OWN_SLOTS] =
            (struct own_write){rev, view == VIEW_PLAIN && is_through_lease(op) ? VIEW_LEASES : view};
}

static bool is_reported(const struct replay_queue *all, const struct replay *r)
{
    const struct own_write *own = &all->own_writes[(uint64_t)r->rev % OWN_SLOTS];

    return own->rev == r->rev && own->view == r->view;
}

static bool has_writes_in_flight(const struct fs *fs, uint64_t last_write)
{
    const struct op *op;

    TAILQ_FOREACH (op, &fs->ops->all, link)
        if (op->change && op->change <= last_write)
            return true;
    return false;
}

/* ---- the queue ---- */

static void release_inodes(struct fs *fs, struct replay *r)
{
    if (r->removed)
        ino_release(&fs->table, TAKE(r->removed));
    if (r->replaced)
        ino_release(&fs->table, TAKE(r->replaced));
}

static void replay_free(struct fs *fs, struct replay *r)
{
    if (!r)
        return;
    release_inodes(fs, r);
    buf_fini(&r->names);
    buf_fini(&r->key);
    buf_fini(&r->dir_key);
    buf_fini(&r->to_key);
    buf_fini(&r->to_dir_key);
    buf_fini(&r->moved_key);
    free(r);
}

static bool is_ready(const struct replay_queue *all, struct replay *r)
{
    if (r->is_of_attributes && fs_watch_is_up(all->fs) && !watch_has_heard(all->fs, r->rev)) /* is_side_effect() needs the files' events */
        return false;
    if (!r->has_invalidation)
        r->invalidation = all->fs->teller.last;
    r->has_invalidation = true;
    return notifier_is_done(all->fs->teller.notifier, r->invalidation) && !has_writes_in_flight(all->fs, r->last_write);
}

static bool is_of_rename(const struct replay_queue *all, const struct replay *r)
{
    const struct recent_rename *rename = &all->renames[(uint64_t)r->rev % OWN_SLOTS];

    for (size_t n = 0; rename->rev == r->rev && n < COUNT_OF(rename->owners); n++)
        if (rename->owners[n] == replay_checksum(buf_slice(&r->key)))
            return true;
    return false;
}

/* An attribute key also changes when its owner is created, removed or renamed. That operation has its own events. */
static bool is_side_effect(const struct replay_queue *all, const struct replay *r)
{
    if (!r->is_of_attributes)
        return false;
    return is_of_rename(all, r) || !rescan_is_older(all->rescan, buf_slice(&r->key), r->rev);
}

static void on_checked(void *arg, enum status st, struct slice message, struct slice text);

static void run_queue(void *arg)
{
    struct replay_queue *all = arg;

    if (fuse_session_exited(all->fs->session)) /* the next mount may have the same path and device number */
        return;
    replay_plan_replaced_dirs(all);
    if (!TAILQ_EMPTY(&all->replaced_dirs) && fs_watch_is_up(all->fs))
        loop_timer_set(all->fs->loop, &all->timer, loop_now_ns(all->fs->loop) + POLL_NS);
    while (!all->current && !TAILQ_EMPTY(&all->waiting)) {
        struct replay *r = TAILQ_FIRST(&all->waiting);
        if (!is_ready(all, r)) {
            loop_timer_set(all->fs->loop, &all->timer, loop_now_ns(all->fs->loop) + POLL_NS);
            return;
        }
        TAILQ_REMOVE(&all->waiting, r, link);
        all->count--;
        if (is_reported(all, r) || is_side_effect(all, r)) {
            replay_free(all->fs, r);
            continue;
        }
        all->current = r;
        if (r->needs_check)
            all->call = replay_check_start(all->fs, r, on_checked, all);
        else
            replay_thread_submit(all->thread, &r->job);
    }
    all->is_full = all->is_full && all->count;
}

/* cp -a writes a file with mode 600, and then sets its mode. A service that ignores IN_ATTRIB has failed to read it, and needs an event. */
static bool reveals_write(const struct replay_queue *all, const struct replay *r)
{
    return r->private_rev && rescan_was_written_in(all->rescan, buf_slice(&r->key), r->private_rev, r->rev);
}

/* The kernel may cache a directory of the path as absent, or as a file. The thread's lookups would then not reach raftfs. */
static void expire_path(struct fs *fs, struct slice dir)
{
    for (size_t len = buf_len(&fs->root) + 1; len <= dir.len; len++) {
        const struct ino *i;
        if (dir.data[len - 1] != '/')
            continue;
        i = find_known(fs, VIEW_PLAIN, INO_DIR, slice_of(dir.data, len));
        if (!i || !i->known)
            state_name_changed(fs, slice_of(dir.data, len));
        if (!i)
            return;
    }
}

/* Returns a failed replay to the head of the queue. A watcher needs its event even if the path is gone: a later move may depend on it. */
static void retry(struct replay_queue *all)
{
    struct replay *r = TAKE(all->current);
    const struct ino *dir = find_known(all->fs, r->view, INO_DIR, buf_slice(&r->dir_key));

    if (dir) /* it may have been replaced since */
        r->job.at.dir_ino = dir->id;
    r->retries++;
    if (r->retries > RETRIES_MAX / 2) /* the kernel may have these inodes in another directory; the parents still need the event */
        release_inodes(all->fs, r);
    r->job.is_made_up = true;
    r->needs_check = r->has_invalidation = r->is_looked_up = false;
    expire_path(all->fs, buf_slice(&r->dir_key));
    expire_path(all->fs, buf_slice(&r->to_dir_key));
    TAILQ_INSERT_HEAD(&all->waiting, r, link);
    all->count++;
    run_queue(all);
}

static void finish_current(struct replay_queue *all)
{
    replay_free(all->fs, TAKE(all->current));
    run_queue(all);
}

static void on_done(void *arg)
{
    struct replay_queue *all = arg;
    struct replay *r = all->current;
    const struct ino *written = r->job.kind == ACTION_WRITE ? find_known(all->fs, r->view, INO_FILE, buf_slice(&r->key)) : NULL;

    if (replay_thread_has_failed(all->thread) && r->retries < RETRIES_MAX) {
        retry(all);
        return;
    }
    if (written)
        rescan_on_reported_write(all->rescan, written);
    if (reveals_write(all, r) && !fuse_session_exited(all->fs->session)) {
        r->private_rev = 0;
        r->job.kind = ACTION_WRITE;
        replay_thread_submit(all->thread, &r->job);
        return;
    }
    finish_current(all);
}

static void on_checked(void *arg, enum status st, struct slice message, struct slice text)
{
    struct replay_queue *all = arg;

    (void)text;
    all->call = NULL;
    if (replay_check_confirms(all->current, st, message))
        replay_thread_submit(all->thread, &all->current->job);
    else
        finish_current(all);
}

/* ---- changes that the watch has missed ---- */

static void on_missed(void *arg, const struct file_action *a)
{
    struct replay_queue *all = arg;
    int64_t change_rev = all->change_rev;

    all->change_rev = a->rev ? a->rev : INT64_MAX; /* an unknown revision is newer than any inode, and is not this mount's own */
    replay_plan_action(all, a);
    if (all->count)
        loop_timer_set(all->fs->loop, &all->timer, loop_now_ns(all->fs->loop));
    all->change_rev = change_rev;
}

static void replay_on_gap(struct fs *fs, const struct watch_gap *gap)
{
    if (!fs->replays)
        return;
    if (gap->is_restored) { /* other writers will reuse these revisions */
        struct replay *r;
        memset(fs->replays->own_writes, 0, sizeof fs->replays->own_writes);
        memset(fs->replays->renames, 0, sizeof fs->replays->renames);
        TAILQ_FOREACH (r, &fs->replays->waiting, link)
            r->is_of_attributes = false; /* the watch may never reach its revision */
        replaced_dirs_on_restore(fs->replays);
    }
    rescan_on_gap(fs->replays->rescan, gap->last_rev, gap->is_restored);
}

static void replay_on_watch(struct fs *fs)
{
    if (!fs->replays)
        return;
    rescan_on_watch(fs->replays->rescan);
    loop_timer_set(fs->loop, &fs->replays->timer, loop_now_ns(fs->loop)); /* replaced directories wait for the watch */
}

static void replay_on_directory_replaced(struct fs *fs, struct ino *dir)
{
    if (!fs->replays || !view_is_writable(dir->view))
        return;
    replaced_dirs_add(fs->replays, dir);
    loop_timer_set(fs->loop, &fs->replays->timer, loop_now_ns(fs->loop));
}

static void replay_on_offline_read(struct fs *fs)
{
    if (fs->replays)
        rescan_on_offline_read(fs->replays->rescan);
}

/* ---- events ---- */

static void add_change(struct replay_queue *all, const Mvccpb__Event *e)
{
    const Mvccpb__KeyValue *kv = e->kv;
    struct key_change c = {.key = slice_of(kv->key.data, kv->key.len), .is_deleted = e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE};
    const struct key_version *old = key_index_find(rescan_index(all->rescan), c.key), *last;
    uint8_t *key;

    c.is_empty = !kv_size(kv);
    c.had_value = old && old->has_value;
    if (!c.is_deleted)
        c.is_new = rescan_on_put(all->rescan, kv);
    last = key_index_find(rescan_index(all->rescan), c.key);
    c.digest = last ? last->digest : 0;
    if ((c.is_deleted ? all->delete_count : all->change_count - all->delete_count) == SIDE_MAX) {
        if (c.is_deleted)
            rescan_on_delete(all->rescan, c.key);
        all->is_truncated = true;
        return;
    }
    all->delete_count += c.is_deleted;
    all->changes = mem_grow(all->changes, &all->change_cap, all->change_count + 1, sizeof *all->changes);
    key = mem_alloc(kv->key.len + 1);
    if (kv->key.len)
        memcpy(key, kv->key.data, kv->key.len);
    c.key.data = key;
    all->changes[all->change_count++] = c;
    all->change_rev = kv->mod_revision;
    all->is_by_mount = kv->author && kv->author->acts_for.len; /* only a mount acts for a local user */
}

static void drop_changes(struct replay_queue *all)
{
    while (all->change_count)
        free((uint8_t *)(uintptr_t)all->changes[--all->change_count].key.data);
    all->delete_count = 0;
    all->is_truncated = false;
}

/* An exchange of two directories deletes a key and then writes it again in one revision. */
static bool is_replaced(const struct replay_queue *all, const struct key_change *c)
{
    const struct key_version *v = key_index_find(rescan_index(all->rescan), c->key);

    return c->is_deleted && v && v->mod_rev == all->change_rev;
}

static void finish_revision(struct replay_queue *all)
{
    for (size_t i = 0; i < all->change_count; i++) {
        struct key_change *c = &all->changes[i];
        c->is_replaced = is_replaced(all, c);
        if (c->is_deleted && !c->is_replaced)
            rescan_on_delete(all->rescan, c->key);
    }
    replay_plan_revision(all);
    drop_changes(all);
}

bool replay_is_busy(const struct fs *fs)
{
    const struct replay_queue *all = fs->replays;

    if (!all)
        return false;
    if (!TAILQ_EMPTY(&all->waiting) || !TAILQ_EMPTY(&all->replaced_dirs))
        return true;
    return all->current || all->call || rescan_is_busy(all->rescan);
}

static void replay_on_open(struct fs *fs)
{
    if (fs->replays)
        drop_changes(fs->replays);
}

static void replay_on_events(struct fs *fs, const struct watch_batch *b)
{
    struct replay_queue *all = fs->replays;

    if (!all)
        return;
    for (size_t i = 0; i < b->file_count; i++) {
        if (all->change_count && b->files[i]->kv->mod_revision != all->change_rev)
            finish_revision(all);
        add_change(all, b->files[i]);
    }
    if (!b->is_cut)
        finish_revision(all);
    if (!all->current && all->count)
        loop_timer_set(fs->loop, &all->timer, loop_now_ns(fs->loop)); /* runs after the cache has applied the events */
}

static void replay_on_attribute_events(struct fs *fs, Mvccpb__Event **events, size_t count, int64_t cut_rev)
{
    struct replay_queue *all = fs->replays;
    CLEANUP(buf_fini) struct buf owner = {0};

    (void)cut_rev;
    for (size_t i = 0; all && i < count; i++) {
        struct file_action a = {.kind = ACTION_SETATTR};
        if (!rescan_on_attribute_event(all->rescan, events[i], &owner, &a.private_rev))
            continue;
        a.key = buf_slice(&owner);
        a.is_dir = slice_ends_with_slash(a.key);
        for (const struct view *view = view_next(NULL); view; view = view_next(view)) {
            struct replay *r = replay_enqueue_in(all, view, &a);
            if (!r)
                continue;
            r->rev = events[i]->kv->mod_revision;
            r->is_of_attributes = true;
            loop_timer_set(fs->loop, &all->timer, loop_now_ns(fs->loop));
        }
    }
}

/* ---- start and stop ---- */

/* Runs on the replay thread, like wake(). */
static void expire(void *arg, uint64_t dir_ino, const char *name)
{
    const struct replay_queue *all = arg;

    if (dir_ino)
        notify_kernel(all->fs->session, all->fs->teller.can_expire ? NOTICE_EXPIRE : NOTICE_NAME, dir_ino, slice_of_text(name));
}

static void wake(void *arg)
{
    struct replay_queue *all = arg;

    loop_wake_send(all->wake);
}

void replay_start(struct fs *fs, char *path)
{
    struct replay_queue *all = mem_zero(sizeof *all);
    struct replay_thread_conf conf = {.path = path, .expire = expire, .done = wake, .arg = all};

    all->fs = fs;
    TAILQ_INIT(&all->waiting);
    TAILQ_INIT(&all->replaced_dirs);
    loop_timer_init(&all->timer, run_queue, all);
    all->wake = loop_wake_new(fs->loop, on_done, all);
    all->thread = replay_thread_start(&conf);
    all->rescan = rescan_new(fs, on_missed, all);
    fs->replays = all;
}

void replay_stop(struct fs *fs)
{
    struct replay_queue *all = fs->replays;
    struct replay *r;

    if (!all)
        return;
    replay_thread_stop(all->thread);
    rescan_free(all->rescan);
    if (all->call)
        grpc_cancel(all->call);
    loop_timer_cancel(fs->loop, &all->timer);
    loop_wake_free(all->wake);
    replay_free(fs, all->current);
    while ((r = TAILQ_FIRST(&all->waiting))) {
        TAILQ_REMOVE(&all->waiting, r, link);
        replay_free(fs, r);
    }
    replaced_dirs_clear(all);
    drop_changes(all);
    free(all->changes);
    free(all);
    fs->replays = NULL;
}

const struct subscriber inotify_subscriber = {
    .on_open = replay_on_open,
    .on_established = replay_on_watch,
    .on_events = replay_on_events,
    .on_attribute_events = replay_on_attribute_events,
    .on_gap = replay_on_gap,
    .on_own_write = on_own_write,
    .on_directory_replaced = replay_on_directory_replaced,
    .on_fallback_read = replay_on_offline_read,
};
