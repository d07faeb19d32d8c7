/* SPDX-License-Identifier: Apache-2.0 */
/* Watch readers: open, read and poll, live events, and catching up from history. */
#include "fsd/views/watch_reader.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/mem.h"
#include "fsd/access/caller.h"
#include "fsd/client/blocked_calls.h"
#include "fsd/client/catch_up.h"
#include "fsd/client/history.h"
#include "fsd/client/identity.h"
#include "fsd/client/permitted.h"
#include "fsd/client/watch.h"
#include "fsd/client/watch_progress.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/views/watch_buffer.h"
#include "fsd/views/watch_filter.h"
#include "fskeys/call.h"
#include "proto/attributes.h"

#define POLL_NS NS_PER_MS /* while kernel invalidations are in progress */
#define RETRY_NS (200 * NS_PER_MS)
/* As buffer.missed_rev: the mount has no watch, so the reader gets all events from a watch of its own. */
#define ALL_REVISIONS INT64_MAX

/* A file or directory tree that has readers. */
struct topic {
    TAILQ_HEAD(, watch_reader) readers;
    UT_hash_handle hh;
    size_t tag_len;
    uint8_t tag[]; /* hash key: the watch_path_kind, then the store's key */
};

struct watch_reader {
    struct fs *fs;
    struct topic *topic;
    struct buf path; /* escaped for lines; for a directory, the path of the last event */
    struct watch_buffer buffer;
    struct watch_filter *filter;    /* filters the buffer's lines; NULL: the user may see all of them */
    struct grpc_request *history;   /* the watch that fetches missed events; or NULL */
    struct watch_progress settling; /* of that watch */
    int error;                      /* returned after the last line */
    struct blocked_queue waiting;   /* blocked reads */
    struct fuse_pollhandle *poller; /* notified when a line is readable; or NULL */
    TAILQ_ENTRY(watch_reader) link, in_topic;
};

struct watch_readers {
    TAILQ_HEAD(, watch_reader) all;
    struct topic *topics;
    size_t key_bytes_max; /* no topic has had a longer key */
    unsigned count;
    uint64_t invalidation; /* the last kernel invalidation that unreadable lines wait for */
    struct loop_timer timer;
    struct loop_timer retry; /* reopens the watches of readers on a mount without a watch */
    struct watch_filters filters;
};

/* ---- topics ---- */

static struct topic *topic_find(const struct watch_readers *all, enum watch_path_kind kind, struct slice key)
{
    uint8_t small[256], *tag = key.len < sizeof small ? small : mem_alloc(1 + key.len);
    struct topic *t;

    tag[0] = (uint8_t)kind;
    if (key.len)
        memcpy(tag + 1, key.data, key.len);
    HASH_FIND(hh, all->topics, tag, 1 + key.len, t);
    if (tag != small)
        free(tag);
    return t;
}

static struct topic *topic_get(struct watch_readers *all, enum watch_path_kind kind, struct slice key)
{
    struct topic *t = topic_find(all, kind, key);

    if (t)
        return t;
    t = mem_zero(sizeof *t + 1 + key.len);
    TAILQ_INIT(&t->readers);
    t->tag_len = 1 + key.len;
    t->tag[0] = (uint8_t)kind;
    if (key.len > all->key_bytes_max)
        all->key_bytes_max = key.len;
    if (key.len)
        memcpy(t->tag + 1, key.data, key.len);
    HASH_ADD_KEYPTR(hh, all->topics, t->tag, t->tag_len, t);
    return t;
}

static bool is_recursive(const struct topic *t)
{
    return t->tag[0] == WATCH_PATH_EVENTS;
}

/* Returns the topic's key range. */
static void topic_range(const struct fs *fs, const struct topic *t, struct slice *ret_key, struct buf *ret_end)
{
    *ret_key = slice_of(t->tag + 1, t->tag_len - 1);
    buf_clear(ret_end);
    if (is_recursive(t) && ret_key->len)
        ns_prefix_end(*ret_key, ret_end);
    else if (is_recursive(t))
        fs_root_range(fs, ret_key, ret_end);
}

/* ---- reading ---- */

static struct watch_buffer *output_of(struct watch_reader *f)
{
    return f->filter ? watch_filter_output(f->filter) : &f->buffer;
}

static bool is_ready(struct watch_reader *f)
{
    return watch_buffer_peek(output_of(f), 1).len || (f->error && !buf_len(&f->buffer.lines));
}

static void maybe_catch_up(struct watch_reader *f);

static void run_filter(struct watch_reader *f)
{
    size_t before = buf_len(&f->buffer.lines);
    int error = f->filter ? watch_filter_run(f->filter) : 0;

    if (error && !f->error) {
        call_cancel(&f->history);
        f->error = error;
    }
    if (buf_len(&f->buffer.lines) < before)
        maybe_catch_up(f);
}

static void reply_read(struct watch_reader *f, fuse_req_t req, size_t size)
{
    struct slice next = watch_buffer_peek(output_of(f), size);

    if (!next.len)
        fuse_reply_err(req, f->error);
    else if (fuse_reply_buf(req, (const char *)next.data, next.len) == 0)
        watch_buffer_consume(output_of(f), next.len);
    run_filter(f);
    maybe_catch_up(f);
}

static void wake(struct watch_reader *f)
{
    run_filter(f);
    while (is_ready(f) && !TAILQ_EMPTY(&f->waiting)) {
        struct blocked_call *p = TAILQ_FIRST(&f->waiting);
        size_t size = p->size;
        reply_read(f, unpark(p), size);
    }
    if (f->poller && is_ready(f)) {
        fuse_lowlevel_notify_poll(f->poller);
        fuse_pollhandle_destroy(f->poller);
        f->poller = NULL;
    }
}

static void on_filter_ready(void *reader)
{
    wake(reader);
}

/*
 * Some kernels send sendfile(2) and splice(2) as plain READs, and lock the target pipe meanwhile. A blocked one would keep the pipe's
 * reader from the lines that it already holds. Only these calls advance the offset of a stream; after EINVAL, programs use read(2).
 */
static bool is_splice(const struct fs *fs, off_t off)
{
    return fs->has_streams && off > 0;
}

static void watch_reader_read(fuse_req_t req, const struct fuse_file_info *fi, size_t size, off_t off)
{
    struct watch_reader *f = fh_of(fi)->watch_reader;

    if (is_ready(f))
        reply_read(f, req, size);
    else if (fi->flags & O_NONBLOCK)
        fuse_reply_err(req, EAGAIN);
    else if (is_splice(f->fs, off))
        fuse_reply_err(req, EINVAL);
    else
        park(f->fs, &f->waiting, req, size);
}

/* These files are only opened for reading. */
static void watch_reader_write(fuse_req_t req, const struct fuse_file_info *fi, struct slice data, off_t off)
{
    (void)fi, (void)data, (void)off;
    fuse_reply_err(req, EBADF);
}

static void watch_reader_poll(fuse_req_t req, struct fh *fh, struct fuse_pollhandle *poller)
{
    struct watch_reader *f = fh->watch_reader;
    unsigned events = POLLIN | POLLRDNORM | (f->error ? POLLERR : 0);

    if (poller) {
        fuse_pollhandle_destroy(f->poller); /* one notification wakes all processes that poll this handle */
        f->poller = poller;
    }
    fuse_reply_poll(req, is_ready(f) ? events : 0);
}

/* ---- events ---- */

/* Makes lines readable once the kernel's cache is invalidated, so that an open after reading a line sees the change. */
static void release_lines(void *arg)
{
    struct fs *fs = arg;
    struct watch_readers *all = fs->watch_readers;
    struct watch_reader *f;
    bool has_more = true;

    while (has_more && (catch_up_has_invalidated(fs, all->invalidation) || teller_allows_report(&fs->teller, all->invalidation))) {
        has_more = false;
        TAILQ_FOREACH (f, &all->all, link) {
            has_more = watch_buffer_advance(&f->buffer) || has_more;
            wake(f);
        }
        all->invalidation = fs->teller.last;
    }
    if (has_more)
        loop_timer_set(fs->loop, &all->timer, loop_now_ns(fs->loop) + POLL_NS);
}

static void on_caught_up(struct fs *fs)
{
    if (fs->watch_readers->timer.heap_slot)
        release_lines(fs);
}

/* An event, in terms of files. */
struct change {
    struct slice key; /* of the tree */
    bool is_delete;
    bool no_file; /* deleted, or a directory marker without a value, which has no file %empty */
    bool of_dir;  /* only the attributes of a directory have changed */
};

/* Translates an event. Any change of an attribute key, even a delete, counts as a put of its file. */
static struct change change_of(struct fs *fs, const Mvccpb__Event *e)
{
    struct slice key = slice_of(e->kv->key.data, e->kv->key.len);
    struct change c = {.key = key, .is_delete = e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE};
    CLEANUP(buf_fini) struct buf owner = {0};

    if (attributes_owner_key(key, &owner)) {
        c.key = arena_copy(&fs->arena, buf_slice(&owner));
        c.is_delete = false;
        c.of_dir = c.no_file = slice_ends_with_slash(key);
    } else {
        c.no_file = c.is_delete || (slice_ends_with_slash(key) && !kv_size(e->kv));
    }
    return c;
}

/* Returns whether the line says "delete". For a directory's reader, also sets f->path; a marker appears as "DIR/". */
static bool describe(struct watch_reader *f, const struct change *c)
{
    CLEANUP(buf_fini) struct buf path = {0};

    if (!is_recursive(f->topic))
        return c->no_file;
    buf_clear(&f->path);
    ns_path_of(c->key, buf_slice(&f->fs->root), &path);
    if (slice_ends_with_slash(c->key) && c->no_file)
        path.end -= strlen("%empty");
    if (!buf_len(&path))
        buf_append_text(&path, "./");
    watch_buffer_escape(buf_slice(&path), &f->path);
    return c->is_delete;
}

/* Passes the event to the filter if it has added a line to the len_before bytes that were there. */
static void note_line(struct watch_reader *f, size_t len_before, const struct change *c, int64_t rev)
{
    bool is_empty_name = slice_ends_with_slash(c->key) && !c->no_file; /* %empty is inside the directory that has its key */

    if (f->filter && buf_len(&f->buffer.lines) > len_before)
        watch_filter_note(f->filter, rev, c->is_delete, is_empty_name ? c->key : ns_parent(c->key, buf_slice(&f->fs->root)));
}

static void deliver(struct fs *fs, enum watch_path_kind kind, struct slice key, const struct change *c, int64_t rev)
{
    struct topic *t = topic_find(fs->watch_readers, kind, key);
    struct watch_reader *f;

    if (t)
        TAILQ_FOREACH (f, &t->readers, in_topic) {
            bool is_delete = describe(f, c);
            size_t len = buf_len(&f->buffer.lines);
            watch_buffer_add(&f->buffer, rev, is_delete, buf_slice(&f->path));
            note_line(f, len, c, rev);
        }
}

static void on_events(struct fs *fs, const struct watch_batch *b)
{
    struct watch_reader *f;
    size_t root_len = buf_len(&fs->root);

    if (!fs->watch_readers->count)
        return;
    for (size_t n = 0; n < b->count; n++) {
        struct change c = change_of(fs, b->events[n]);
        int64_t rev = b->events[n]->kv->mod_revision;
        if (!c.of_dir)
            deliver(fs, WATCH_PATH_NAME, c.key, &c, rev);
        for (size_t len = c.key.len; len > root_len; len--) /* each ancestor directory */
            if (c.key.data[len - 1] == '/' && len <= fs->watch_readers->key_bytes_max)
                deliver(fs, WATCH_PATH_EVENTS, slice_of(c.key.data, len), &c, rev);
        deliver(fs, WATCH_PATH_EVENTS, buf_slice(&fs->root), &c, rev);
    }
    TAILQ_FOREACH (f, &fs->watch_readers->all, link) {
        watch_buffer_progress(&f->buffer, b->complete_rev);
        maybe_catch_up(f);
    }
    release_lines(fs);
}

static void fail(struct watch_reader *f, int error)
{
    call_cancel(&f->history);
    f->error = error;
    wake(f);
}

/* The mount may have missed only the events of other keys. The history decides whether a reader can continue (on_new_start). */
static void on_gap(struct fs *fs, const struct watch_gap *gap)
{
    struct watch_reader *f;

    TAILQ_FOREACH (f, &fs->watch_readers->all, link) {
        if (gap->is_restored)
            fail(f, ESTALE);
        else
            watch_buffer_progress(&f->buffer, gap->last_rev);
    }
}

/* ---- catching up from history ---- */

static bool add_history_event(struct watch_reader *f, const Mvccpb__Event *e)
{
    struct change c = change_of(f->fs, e);
    size_t len = buf_len(&f->buffer.lines);
    bool is_delete, wants_more;

    if (c.of_dir && !is_recursive(f->topic))
        return true;
    is_delete = describe(f, &c);
    wants_more = watch_buffer_add_history(&f->buffer, e->kv->mod_revision, is_delete, buf_slice(&f->path));
    note_line(f, len, &c, e->kv->mod_revision);
    return wants_more;
}

/* Adds the events of a response. Returns false if the history watch is no longer needed. */
static bool add_history(struct watch_reader *f, const Etcdserverpb__WatchResponse *r)
{
    int64_t complete_rev = 0;

    for (size_t n = 0; n < r->n_events; n++) {
        const Mvccpb__Event *e = r->events[n];
        if (e->kv && !add_history_event(f, e))
            return false;
        complete_rev = e->kv ? e->kv->mod_revision - r->fragment : complete_rev;
    }
    if (!r->n_events && !r->created && r->header)
        complete_rev = watch_progress_confirm(&f->settling, r, loop_now_ns(f->fs->loop));
    return watch_buffer_history_progress(&f->buffer, complete_rev);
}

static void retry_soon(struct fs *fs)
{
    if (fs->store->is_limited)
        loop_timer_set(fs->loop, &fs->watch_readers->retry, loop_now_ns(fs->loop) + RETRY_NS);
}

static void on_history(void *arg, struct slice message)
{
    struct watch_reader *f = arg;
    struct arena *a = &f->fs->arena;
    Etcdserverpb__WatchResponse *r = etcdserverpb__watch_response__unpack(&a->allocator, message.len, message.data);

    if (r && f->fs->store->is_limited)
        fs_note_revision(f->fs, r->header); /* a read after a line must not be older than the line */
    if (r && r->canceled)
        identity_on_watch_canceled(f->fs, r->cancel_reason);
    if (r && r->canceled && r->compact_revision) {
        fail(f, ESTALE);
    } else if (r && r->canceled && strstr(r->cancel_reason, "permission denied")) {
        fail(f, EACCES);
    } else if (f->history) {
        if (!r || r->canceled || !add_history(f, r)) {
            call_cancel(&f->history);
            retry_soon(f->fs);
        }
        release_lines(f->fs);
    }
    arena_reset(a);
}

static void on_history_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct watch_reader *f = arg;

    (void)st;
    (void)message;
    (void)text;
    f->history = NULL;
    retry_soon(f->fs);
}

/* Starts at the last delivered revision, not after it. The store then rejects the watch if any later event was compacted, even a delete. */
static void start_history(struct watch_reader *f)
{
    struct fs *fs = f->fs;
    CLEANUP(buf_fini) struct buf request = {0}, end = {0};
    struct slice key;

    topic_range(fs, f->topic, &key, &end);
    request_watch(&request, key, buf_slice(&end), f->buffer.rev ? f->buffer.rev : 1, WATCH_OF_TREE);
    f->history = grpc_stream_open(fs->channel, PATH_WATCH, false, on_history, on_history_end, f);
    grpc_stream_send(f->history, buf_slice(&request));
    f->settling = (struct watch_progress){0};
    watch_buffer_begin_history(&f->buffer);
}

static void start_history_if_needed(struct watch_reader *f)
{
    if (!f->history && !f->error && watch_buffer_needs_history(&f->buffer))
        start_history(f);
}

static void maybe_catch_up(struct watch_reader *f)
{
    if (f->fs->store->is_limited)
        watch_buffer_mark_missed(&f->buffer, ALL_REVISIONS);
    if (fs_watch_is_up(f->fs) || f->fs->store->is_limited)
        start_history_if_needed(f);
}

static void on_retry(void *arg)
{
    struct fs *fs = arg;
    struct watch_reader *f;

    TAILQ_FOREACH (f, &fs->watch_readers->all, link)
        maybe_catch_up(f);
}

/* The store user may read the whole mount now, so the mount's watch takes over from the reader's own. */
static void rejoin(struct watch_reader *f)
{
    call_cancel(&f->history);
    f->buffer.missed_rev = 0;
    watch_buffer_mark_missed(&f->buffer, fs_watch_rev(f->fs));
}

static void on_watch_open(struct fs *fs)
{
    struct watch_reader *f;

    TAILQ_FOREACH (f, &fs->watch_readers->all, link) {
        if (f->buffer.missed_rev == ALL_REVISIONS && !fs->store->is_limited)
            rejoin(f);
        watch_buffer_restart(&f->buffer);
        start_history_if_needed(f);
    }
}

static void on_new_start(struct fs *fs)
{
    struct watch_reader *f;

    TAILQ_FOREACH (f, &fs->watch_readers->all, link) {
        watch_buffer_mark_missed(&f->buffer, fs_watch_rev(fs));
        start_history_if_needed(f);
    }
}

static void on_tick(struct fs *fs)
{
    CLEANUP(buf_fini) struct buf request = {0};
    struct watch_reader *f;

    request_watch_progress(&request);
    TAILQ_FOREACH (f, &fs->watch_readers->all, link) {
        maybe_catch_up(f);
        if (f->history)
            grpc_stream_send(f->history, buf_slice(&request));
    }
}

/* ---- open and close ---- */

static struct watch_filter *filter_new(struct watch_reader *f, fuse_req_t req, const struct watch_path *w)
{
    struct watch_filter_conf conf = {.all = &f->fs->watch_readers->filters,
                                     .input = &f->buffer,
                                     .listed_from = w->kind == WATCH_PATH_EVENTS ? w->key.len : SIZE_MAX,
                                     .on_ready = on_filter_ready,
                                     .arg = f};

    return caller_needs_checks(req) ? watch_filter_new(req, &conf) : NULL;
}

/* Creates a reader for the events after revision `since`. */
static struct watch_reader *watch_reader_new(fuse_req_t req, const struct ino *i, int64_t since)
{
    struct fs *fs = fs_of(req);
    struct watch_path w = watch_path_decode(ino_key(i));
    struct watch_reader *f = mem_zero(sizeof *f);
    CLEANUP(buf_fini) struct buf path = {0};

    f->fs = fs;
    f->topic = topic_get(fs->watch_readers, w.kind, w.key);
    f->filter = filter_new(f, req, &w);
    f->buffer.rev = since;
    watch_buffer_mark_missed(&f->buffer, fs_watch_rev(fs));
    if (w.kind == WATCH_PATH_NAME)
        ns_path_of(w.key, buf_slice(&fs->root), &path);
    if (i->is_value)
        buf_append_text(&path, "/%value");
    watch_buffer_escape(buf_slice(&path), &f->path);
    TAILQ_INIT(&f->waiting);
    TAILQ_INSERT_TAIL(&f->topic->readers, f, in_topic);
    TAILQ_INSERT_TAIL(&fs->watch_readers->all, f, link);
    fs->watch_readers->count++;
    maybe_catch_up(f);
    return f;
}

static void leave_topic(struct watch_reader *f)
{
    struct topic *t = f->topic;

    TAILQ_REMOVE(&t->readers, f, in_topic);
    if (!TAILQ_EMPTY(&t->readers))
        return;
    HASH_DEL(f->fs->watch_readers->topics, t);
    free(t);
}

static void watch_reader_free(struct fh *fh)
{
    struct watch_reader *f = fh->watch_reader;
    struct blocked_call *p;

    while ((p = TAILQ_FIRST(&f->waiting)))
        fuse_reply_err(unpark(p), EBADF);
    call_cancel(&f->history);
    watch_filter_free(f->filter);
    fuse_pollhandle_destroy(f->poller);
    leave_topic(f);
    TAILQ_REMOVE(&f->fs->watch_readers->all, f, link);
    f->fs->watch_readers->count--;
    buf_fini(&f->buffer.lines);
    buf_fini(&f->path);
    free(f);
}

static const struct fh_ops watch_reader_fh_ops = {
    .read = watch_reader_read, .write = watch_reader_write, .poll = watch_reader_poll, .close = watch_reader_free};

static void reply_open(struct op *op, int64_t since)
{
    struct fh *fh = virtual_handle_new(op, &watch_reader_fh_ops);

    fh->is_stream = true;
    fh->value = blob_new(slice_of_text("\n"));
    fh->watch_reader = watch_reader_new(op->req, op->ino, since);
    sized_reply_open(op, &(struct fuse_file_info){.fh = (uintptr_t)fh});
}

/*
 * Opens a reader that starts now, after everything that this mount has read or written. The mount's watch must reach that revision
 * first, or the reader would get a line for the caller's own last write.
 *
 * If the mount serves from the offline cache, or has no watch for lack of a quorum, the reader starts at the offline cache's revision.
 */
static void open_when_caught_up(struct op *op)
{
    struct fs *fs = op->fs;
    int64_t offline_rev = offline_cache_watch_rev(fs);

    if (!op->ino->linked) {
        op_fail(op, ESTALE);
    } else if (fs->watch_readers->count == WATCH_READERS_MAX) {
        op_fail(op, ENFILE);
    } else if (offline_rev && offline_cache_is_serving(fs)) {
        reply_open(op, offline_rev);
    } else if (watch_has_heard(fs, op->floor_rev)) {
        reply_open(op, fs_watch_rev(fs));
    } else if (catch_up_pause(op, op->floor_rev, open_when_caught_up)) {
        return;
    } else if (offline_rev) {
        reply_open(op, offline_rev);
    } else {
        op_fail_status(op, grpc_channel_is_connected(fs->channel) ? ST_TIMEOUT : ST_UNREACHABLE);
    }
}

/* Opens a reader after its start revision was probed, so that a compacted revision fails the open and not the first read. */
static void open_at_revision(struct op *op, bool exists)
{
    int64_t since = watch_path_decode(ino_key(op->ino)).since;

    (void)exists;
    if (op->fs->watch_readers->count == WATCH_READERS_MAX)
        op_fail(op, ENFILE);
    else
        reply_open(op, since == SINCE_NOW ? op->rev : since);
}

static void watch_reader_open(struct op *op, const struct fuse_file_info *fi)
{
    struct watch_path w = watch_path_decode(ino_key(op->ino));

    if (opening_changes(fi->flags)) {
        op_fail(op, EROFS);
    } else if (!(w.kind == WATCH_PATH_EVENTS ? permitted_directory(op->fs, w.key) : permitted_key(op->fs, w.key))) {
        op_fail_status(op, ST_PERMISSION_DENIED);
    } else if (w.since != SINCE_NOW || op->fs->store->is_limited) {
        int64_t first_rev = w.since ? w.since : 1;
        buf_append_slice(&op->end, w.key.len ? w.key : slice_of_text("/"));
        watch_probe(op, w.since == SINCE_NOW ? 0 : first_rev, open_at_revision);
    } else {
        open_when_caught_up(op);
    }
}

void watch_readers_start(struct fs *fs)
{
    fs->watch_readers = mem_zero(sizeof *fs->watch_readers);
    TAILQ_INIT(&fs->watch_readers->all);
    loop_timer_init(&fs->watch_readers->timer, release_lines, fs);
    loop_timer_init(&fs->watch_readers->retry, on_retry, fs);
    watch_filters_init(&fs->watch_readers->filters, fs->loop);
}

void watch_readers_stop(struct fs *fs)
{
    loop_timer_cancel(fs->loop, &fs->watch_readers->timer);
    loop_timer_cancel(fs->loop, &fs->watch_readers->retry);
    watch_filters_fini(&fs->watch_readers->filters);
    free(fs->watch_readers);
}

static void watch_opendir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi)
{
    if (read_reuse_was_unchecked(&dir->read_reuse, (int32_t)fuse_req_ctx(req)->pid)) {
        fuse_reply_err(req, ESTALE);
        return;
    }
    dir = watch_tree_dir(fs_of(req), dir);
    if (dir)
        tree_open_listing(req, dir, fi, watch_path_escape_name);
    else
        fuse_reply_err(req, EACCES);
}

const struct view_ops watch_view_ops = {READ_ONLY_VIEW_OPS,
                                        .lookup = watch_lookup_name,
                                        .getattr = tree_getattr,
                                        .readlink = virtual_readlink,
                                        .open = watch_reader_open,
                                        .opendir = watch_opendir,
                                        .adjust_attr = virtual_read_only_attr};

const struct subscriber watch_reader_subscriber = {
    .on_open = on_watch_open,
    .on_new_start = on_new_start,
    .on_events = on_events,
    .on_caught_up = on_caught_up,
    .on_tick = on_tick,
    .on_gap = on_gap,
};
