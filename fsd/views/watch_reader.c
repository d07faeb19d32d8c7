/* SPDX-License-Identifier: Apache-2.0 */
/* Files that tell what happens: who follows what, opening, reading, polling. */
#include "fsd/views/watch_reader.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "common/clock.h"
#include "common/mem.h"
#include "fsd/access/caller.h"
#include "fsd/client/blocked_calls.h"
#include "fsd/client/identity.h"
#include "fsd/client/permitted.h"
#include "fsd/client/watch.h"
#include "fsd/client/watch_progress.h"
#include "fsd/offline/offline_cache.h"
#include "fsd/tree/tree.h"
#include "fsd/views/watch_buffer.h"
#include "fsd/views/watch_filter.h"
#include "proto/attributes.h"

#define LOOK_NS NS_PER_MS /* whether the kernel has heard */
#define RETRY_NS (200 * NS_PER_MS)
/* As news.missed_rev: the mount has no watch, so the reader gets all events from a watch of its own. */
#define ALL_REVISIONS INT64_MAX

/* A file, or all below a directory, that somebody follows. */
struct topic {
    TAILQ_HEAD(, follower) followers;
    UT_hash_handle hh;
    size_t tag_len;
    uint8_t tag[]; /* kind, key of the store */
};

struct follower {
    struct fs *fs;
    struct topic *topic;
    struct buf path; /* as it stands in lines; of a directory: that of the last event */
    struct watch_buffer news;
    struct watch_filter *filter;    /* between news and the reader; NULL: the reader may see all lines */
    struct grpc_request *past;      /* a watch of the store, for what is missed; or NULL */
    struct watch_progress settling;       /* of that */
    int error;                      /* once all lines were read */
    struct blocked_queue waiting;    /* reads */
    struct fuse_pollhandle *poller; /* to be told when there is something to read; or NULL */
    TAILQ_ENTRY(follower) link, in_topic;
};

struct followers {
    TAILQ_HEAD(, follower) all;
    struct topic *topics;
    unsigned count;
    uint64_t notice; /* of what the kernel is being told, the last */
    struct loop_timer timer;
    struct loop_timer retry; /* reopens the watches of readers on a mount without a watch */
    struct watch_filters filters;
};

/* ---- topics ---- */

static struct topic *topic_find(const struct followers *all, enum watch_path_kind kind, struct slice key)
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

static struct topic *topic_get(struct followers *all, enum watch_path_kind kind, struct slice key)
{
    struct topic *t = topic_find(all, kind, key);

    if (t)
        return t;
    t = mem_zero(sizeof *t + 1 + key.len);
    TAILQ_INIT(&t->followers);
    t->tag_len = 1 + key.len;
    t->tag[0] = (uint8_t)kind;
    if (key.len)
        memcpy(t->tag + 1, key.data, key.len);
    HASH_ADD_KEYPTR(hh, all->topics, t->tag, t->tag_len, t);
    return t;
}

static bool is_below(const struct topic *t)
{
    return t->tag[0] == WATCH_PATH_EVENTS;
}

/* Its keys. */
static void topic_range(const struct fs *fs, const struct topic *t, struct slice *ret_key, struct buf *ret_end)
{
    *ret_key = slice_of(t->tag + 1, t->tag_len - 1);
    buf_clear(ret_end);
    if (is_below(t) && ret_key->len)
        ns_prefix_end(*ret_key, ret_end);
    else if (is_below(t))
        fs_root_range(fs, ret_key, ret_end);
}

/* ---- reading ---- */

static struct watch_buffer *output_of(struct follower *f)
{
    return f->filter ? watch_filter_output(f->filter) : &f->news;
}

static bool is_ready(struct follower *f)
{
    return watch_buffer_peek(output_of(f), 1).len || (f->error && !buf_len(&f->news.lines));
}

static void maybe_recall(struct follower *f);
static void stop_recalling(struct follower *f);

static void run_filter(struct follower *f)
{
    size_t before = buf_len(&f->news.lines);
    int error = f->filter ? watch_filter_run(f->filter) : 0;

    if (error && !f->error) {
        stop_recalling(f);
        f->error = error;
    }
    if (buf_len(&f->news.lines) < before)
        maybe_recall(f);
}

static void give(struct follower *f, fuse_req_t req, size_t size)
{
    struct slice next = watch_buffer_peek(output_of(f), size);

    if (!next.len)
        fuse_reply_err(req, f->error);
    else if (fuse_reply_buf(req, (const char *)next.data, next.len) == 0)
        watch_buffer_consume(output_of(f), next.len);
    run_filter(f);
    maybe_recall(f);
}

static void wake(struct follower *f)
{
    struct blocked_call *p;

    run_filter(f);
    while (is_ready(f) && (p = TAILQ_FIRST(&f->waiting))) {
        size_t size = p->size;
        give(f, unpark(p), size);
    }
    if (f->poller && is_ready(f)) {
        fuse_lowlevel_notify_poll(f->poller);
        fuse_pollhandle_destroy(f->poller);
        f->poller = NULL;
    }
}

static void on_filter_ready(void *follower)
{
    wake(follower);
}

static void follower_read(fuse_req_t req, const struct fuse_file_info *fi, size_t size, off_t off)
{
    struct follower *f = fh_of(fi)->follower;

    (void)off;
    if (is_ready(f))
        give(f, req, size);
    else if (fi->flags & O_NONBLOCK)
        fuse_reply_err(req, EAGAIN);
    else
        park(f->fs, &f->waiting, req, size);
}

/* These files are only opened for reading. */
static void follower_write(fuse_req_t req, const struct fuse_file_info *fi, struct slice data, off_t off)
{
    (void)fi, (void)data, (void)off;
    fuse_reply_err(req, EBADF);
}

static void follower_poll(fuse_req_t req, struct fh *fh, struct fuse_pollhandle *poller)
{
    struct follower *f = fh->follower;

    if (poller) {
        fuse_pollhandle_destroy(f->poller); /* one notification wakes all processes that poll this handle */
        f->poller = poller;
    }
    fuse_reply_poll(req, is_ready(f) ? POLLIN | POLLRDNORM | (f->error ? POLLERR : 0) : 0);
}

/* ---- events ---- */

/* Whoever opens a file after the line about it gets what the line tells: so the kernel hears first. */
static void tell(void *arg)
{
    struct fs *fs = arg;
    struct followers *all = fs->followers;
    struct follower *f;
    bool rest = true;

    while (rest && notifier_is_done(fs->teller.notifier, all->notice)) {
        rest = false;
        TAILQ_FOREACH (f, &all->all, link) {
            rest = watch_buffer_advance(&f->news) || rest;
            wake(f);
        }
        all->notice = fs->teller.last;
    }
    if (rest)
        loop_timer_set(fs->loop, &all->timer, loop_now_ns(fs->loop) + LOOK_NS);
}

/* What an event tells. */
struct change {
    struct slice key; /* of the tree */
    bool gone;
    bool no_file; /* a directory's marker is a file, %empty, only while it has a value */
    bool of_dir;  /* attributes of a directory: nothing that a file has */
};

static bool is_marker(struct slice key)
{
    return key.len && key.data[key.len - 1] == '/';
}

/* Attributes are told by the key that keeps them. Whatever was done to that, their file is there. */
static struct change change_of(struct fs *fs, const Mvccpb__Event *e)
{
    struct slice key = slice_of(e->kv->key.data, e->kv->key.len);
    struct change c = {.key = key, .gone = e->type == MVCCPB__EVENT__EVENT_TYPE__DELETE};
    struct buf owner = {0};

    if (attributes_owner_key(key, &owner)) {
        c.key = arena_copy(&fs->arena, buf_slice(&owner));
        c.gone = false;
        c.of_dir = c.no_file = is_marker(key);
    } else {
        c.no_file = c.gone || (is_marker(key) && !kv_size(e->kv));
    }
    buf_fini(&owner);
    return c;
}

/* Of whoever follows a directory: what was done, in f->path to what. There a marker stands for its directory, whose path ends with a slash. */
static bool describe(struct follower *f, const struct change *c)
{
    struct buf path = {0};

    if (!is_below(f->topic))
        return c->no_file;
    buf_clear(&f->path);
    ns_path_of(c->key, buf_slice(&f->fs->root), &path);
    if (is_marker(c->key) && c->no_file)
        path.end -= strlen("%empty");
    if (!buf_len(&path))
        buf_append_text(&path, "./");
    watch_buffer_escape(buf_slice(&path), &f->path);
    buf_fini(&path);
    return c->gone;
}

/* Passes the event to the filter if it has added a line to the len_before bytes that were there. */
static void note_line(struct follower *f, size_t len_before, const struct change *c, int64_t rev)
{
    bool is_empty_name = is_marker(c->key) && !c->no_file; /* %empty is inside the directory that has its key */

    if (f->filter && buf_len(&f->news.lines) > len_before)
        watch_filter_note(f->filter, rev, c->gone, is_empty_name ? c->key : ns_parent(c->key, buf_slice(&f->fs->root)));
}

static void hear(struct fs *fs, enum watch_path_kind kind, struct slice key, const struct change *c, int64_t rev)
{
    struct topic *t = topic_find(fs->followers, kind, key);
    struct follower *f;

    if (t)
        TAILQ_FOREACH (f, &t->followers, in_topic) {
            bool is_gone = describe(f, c);
            size_t len = buf_len(&f->news.lines);
            watch_buffer_add(&f->news, rev, is_gone, buf_slice(&f->path));
            note_line(f, len, c, rev);
        }
}

static void followers_hear(struct fs *fs, const struct watch_batch *b)
{
    struct follower *f;
    size_t root_len = buf_len(&fs->root);

    if (!fs->followers->count)
        return;
    for (size_t n = 0; n < b->count; n++) {
        struct change c = change_of(fs, b->events[n]);
        int64_t rev = b->events[n]->kv->mod_revision;
        if (!c.of_dir)
            hear(fs, WATCH_PATH_NAME, c.key, &c, rev);
        for (size_t len = c.key.len; len > root_len; len--) /* each directory on the way to it */
            if (c.key.data[len - 1] == '/')
                hear(fs, WATCH_PATH_EVENTS, slice_of(c.key.data, len), &c, rev);
        hear(fs, WATCH_PATH_EVENTS, buf_slice(&fs->root), &c, rev);
    }
    TAILQ_FOREACH (f, &fs->followers->all, link) {
        watch_buffer_progress(&f->news, b->complete_rev);
        maybe_recall(f);
    }
    tell(fs);
}

static void stop_recalling(struct follower *f)
{
    if (f->past)
        grpc_cancel(f->past);
    f->past = NULL;
}

static void fail(struct follower *f, int error)
{
    stop_recalling(f);
    f->error = error;
    wake(f);
}

static void followers_lose(struct fs *fs, const struct watch_gap *gap)
{
    struct follower *f;

    (void)gap;
    TAILQ_FOREACH (f, &fs->followers->all, link)
        fail(f, ESTALE);
}

/* ---- what was missed ---- */

static bool take_one(struct follower *f, const Mvccpb__Event *e)
{
    struct change c = change_of(f->fs, e);
    size_t len = buf_len(&f->news.lines);
    bool is_gone, wants_more;

    if (c.of_dir && !is_below(f->topic))
        return true;
    is_gone = describe(f, &c);
    wants_more = watch_buffer_add_history(&f->news, e->kv->mod_revision, is_gone, buf_slice(&f->path));
    note_line(f, len, &c, e->kv->mod_revision);
    return wants_more;
}

/* False: that is all that is wanted. */
static bool take_past(struct follower *f, const Etcdserverpb__WatchResponse *r)
{
    int64_t told = 0;

    for (size_t n = 0; n < r->n_events; n++) {
        const Mvccpb__Event *e = r->events[n];
        if (e->kv && !take_one(f, e))
            return false;
        told = e->kv ? e->kv->mod_revision - r->fragment : told;
    }
    if (!r->n_events && !r->created && r->header)
        told = watch_progress_confirm(&f->settling, r->header->revision, loop_now_ns(f->fs->loop));
    return watch_buffer_history_progress(&f->news, told);
}

static void retry_soon(struct fs *fs)
{
    if (fs->store->is_limited)
        loop_timer_set(fs->loop, &fs->followers->retry, loop_now_ns(fs->loop) + RETRY_NS);
}

static void on_past(void *arg, struct slice message)
{
    struct follower *f = arg;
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
    } else if (f->past) {
        if (!r || r->canceled || !take_past(f, r)) {
            stop_recalling(f);
            retry_soon(f->fs);
        }
        tell(f->fs);
    }
    arena_reset(a);
}

/* It is tried again soon. */
static void on_past_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct follower *f = arg;

    (void)st;
    (void)message;
    (void)text;
    f->past = NULL;
    retry_soon(f->fs);
}

/* From the revision on that was told last: the store refuses that if anything behind it was compacted, also if it is only that something was removed. */
static void recall(struct follower *f)
{
    struct fs *fs = f->fs;
    struct buf request = {0}, end = {0};
    struct slice key;

    topic_range(fs, f->topic, &key, &end);
    request_watch(&request, key, buf_slice(&end), f->news.rev ? f->news.rev : 1, true);
    f->past = grpc_stream_open(fs->channel, PATH_WATCH, false, on_past, on_past_end, f);
    grpc_stream_send(f->past, buf_slice(&request));
    f->settling = (struct watch_progress){0};
    watch_buffer_begin_history(&f->news);
    buf_fini(&request);
    buf_fini(&end);
}

static void recall_if_wanted(struct follower *f)
{
    if (!f->past && !f->error && watch_buffer_needs_history(&f->news))
        recall(f);
}

static void maybe_recall(struct follower *f)
{
    if (f->fs->store->is_limited)
        watch_buffer_mark_missed(&f->news, ALL_REVISIONS);
    if (fs_watch_is_up(f->fs) || f->fs->store->is_limited)
        recall_if_wanted(f);
}

static void on_retry(void *arg)
{
    struct fs *fs = arg;
    struct follower *f;

    TAILQ_FOREACH (f, &fs->followers->all, link)
        maybe_recall(f);
}

/* The store user may read the whole mount now, so the mount's watch takes over from the reader's own. */
static void rejoin(struct follower *f)
{
    stop_recalling(f);
    f->news.missed_rev = 0;
    watch_buffer_mark_missed(&f->news, fs_watch_rev(f->fs));
}

static void followers_hear_again(struct fs *fs)
{
    struct follower *f;

    TAILQ_FOREACH (f, &fs->followers->all, link) {
        if (f->news.missed_rev == ALL_REVISIONS && !fs->store->is_limited)
            rejoin(f);
        watch_buffer_restart(&f->news);
        recall_if_wanted(f);
    }
}

static void followers_begin(struct fs *fs)
{
    struct follower *f;

    TAILQ_FOREACH (f, &fs->followers->all, link) {
        watch_buffer_mark_missed(&f->news, fs_watch_rev(fs));
        recall_if_wanted(f);
    }
}

static void followers_settle(struct fs *fs)
{
    struct buf request = {0};
    struct follower *f;

    request_watch_progress(&request);
    TAILQ_FOREACH (f, &fs->followers->all, link) {
        maybe_recall(f);
        if (f->past)
            grpc_stream_send(f->past, buf_slice(&request));
    }
    buf_fini(&request);
}

/* ---- open and close ---- */

static struct watch_filter *filter_new(struct follower *f, fuse_req_t req, const struct watch_path *w)
{
    struct watch_filter_conf conf = {.all = &f->fs->followers->filters,
                                     .input = &f->news,
                                     .listed_from = w->kind == WATCH_PATH_EVENTS ? w->key.len : SIZE_MAX,
                                     .on_ready = on_filter_ready,
                                     .arg = f};

    return caller_needs_checks(req) ? watch_filter_new(req, &conf) : NULL;
}

/* Behind revision since. */
static struct follower *follower_new(fuse_req_t req, const struct ino *i, int64_t since)
{
    struct fs *fs = fs_of(req);
    struct watch_path w = watch_path_decode(ino_key(i));
    struct follower *f = mem_zero(sizeof *f);
    struct buf path = {0};

    f->fs = fs;
    f->topic = topic_get(fs->followers, w.kind, w.key);
    f->filter = filter_new(f, req, &w);
    f->news.rev = since;
    watch_buffer_mark_missed(&f->news, fs_watch_rev(fs));
    if (w.kind == WATCH_PATH_NAME)
        ns_path_of(w.key, buf_slice(&fs->root), &path);
    if (i->is_value)
        buf_append_text(&path, "/%value");
    watch_buffer_escape(buf_slice(&path), &f->path);
    buf_fini(&path);
    TAILQ_INIT(&f->waiting);
    TAILQ_INSERT_TAIL(&f->topic->followers, f, in_topic);
    TAILQ_INSERT_TAIL(&fs->followers->all, f, link);
    fs->followers->count++;
    maybe_recall(f);
    return f;
}

static void leave_topic(struct follower *f)
{
    struct topic *t = f->topic;

    TAILQ_REMOVE(&t->followers, f, in_topic);
    if (!TAILQ_EMPTY(&t->followers))
        return;
    HASH_DEL(f->fs->followers->topics, t);
    free(t);
}

static void follower_free(struct fh *fh)
{
    struct follower *f = fh->follower;
    struct blocked_call *p;

    while ((p = TAILQ_FIRST(&f->waiting)))
        fuse_reply_err(unpark(p), EBADF);
    stop_recalling(f);
    watch_filter_free(f->filter);
    fuse_pollhandle_destroy(f->poller);
    leave_topic(f);
    TAILQ_REMOVE(&f->fs->followers->all, f, link);
    f->fs->followers->count--;
    buf_fini(&f->news.lines);
    buf_fini(&f->path);
    free(f);
}

static const struct fh_ops follower_fh_ops = {
    .read = follower_read, .write = follower_write, .poll = follower_poll, .close = follower_free};

/*
 * A stream has no position: the shell's read asks for single bytes then, and takes none that belongs to the next line; and who waits holds
 * no lock that others who share the file would wait for. libfuse 3.14 cannot say so.
 */
static void reply_open(struct op *op, int64_t since)
{
    struct fh *fh = virtual_handle_new(op, &follower_fh_ops);
    struct fuse_open_out out = {.fh = (uintptr_t)fh, .open_flags = FOPEN_DIRECT_IO | FOPEN_STREAM | FOPEN_NONSEEKABLE | FOPEN_NOFLUSH};

    fh->follower = follower_new(op->req, op->ino, since);
    if (fuse_reply_buf(op->req, (const char *)&out, sizeof out) < 0)
        fh_close(op->fs, fh); /* the caller was interrupted: no release will come */
    op_end(op);
}

/*
 * It tells what happens from now on: after all that this mount has shown or done. So its watch has to have heard of that, or the line about the
 * caller's own last write would come, too.
 *
 * While the store is away, and the last tree is shown, it begins where that ends. Where a store is there, but no watch, since there is no quorum, likewise.
 */
static void open_when_heard(struct op *op)
{
    struct fs *fs = op->fs;
    int64_t place = offline_cache_watch_rev(fs);

    if (!op->ino->linked) {
        op_fail(op, ESTALE);
    } else if (fs->followers->count == FOLLOWERS_MAX) {
        op_fail(op, ENFILE);
    } else if (place && offline_cache_is_serving(fs)) {
        reply_open(op, place);
    } else if (watch_has_heard(fs, op->floor_rev)) {
        reply_open(op, fs_watch_rev(fs));
    } else if (op_pause(op, open_when_heard)) {
        return;
    } else if (place) {
        reply_open(op, place);
    } else {
        op_fail_status(op, grpc_channel_is_connected(fs->channel) ? ST_TIMEOUT : ST_UNREACHABLE);
    }
}

/* Its revision is there: so it is refused now, and not at the first read, if changes were missed. */
static void open_at_revision(struct op *op, bool is_there)
{
    int64_t since = watch_path_decode(ino_key(op->ino)).since;

    (void)is_there;
    if (op->fs->followers->count == FOLLOWERS_MAX)
        op_fail(op, ENFILE);
    else
        reply_open(op, since == SINCE_NOW ? op->rev : since);
}

static void follower_open(struct op *op, const struct fuse_file_info *fi)
{
    struct watch_path w = watch_path_decode(ino_key(op->ino));

    if (opening_changes(fi->flags)) {
        op_fail(op, EROFS);
    } else if (!(w.kind == WATCH_PATH_EVENTS ? permitted_directory(op->fs, w.key) : permitted_key(op->fs, w.key))) {
        op_fail(op, EACCES);
    } else if (w.since != SINCE_NOW || op->fs->store->is_limited) {
        buf_append_slice(&op->end, w.key.len ? w.key : slice_of_text("/"));
        watch_ask(op, w.since == SINCE_NOW ? 0 : w.since ? w.since : 1, open_at_revision);
    } else {
        open_when_heard(op);
    }
}

void followers_start(struct fs *fs)
{
    fs->followers = mem_zero(sizeof *fs->followers);
    TAILQ_INIT(&fs->followers->all);
    loop_timer_init(&fs->followers->timer, tell, fs);
    loop_timer_init(&fs->followers->retry, on_retry, fs);
    watch_filters_init(&fs->followers->filters, fs->loop);
}

void followers_stop(struct fs *fs)
{
    loop_timer_cancel(fs->loop, &fs->followers->timer);
    loop_timer_cancel(fs->loop, &fs->followers->retry);
    watch_filters_fini(&fs->followers->filters);
    free(fs->followers);
}

static void watch_opendir(fuse_req_t req, struct ino *dir, struct fuse_file_info *fi)
{
    if (read_reuse_was_unchecked(&dir->read_reuse, (int32_t)fuse_req_ctx(req)->pid))
        fuse_reply_err(req, ESTALE);
    else if ((dir = watch_tree_dir(fs_of(req), dir)))
        tree_open_listing(req, dir, fi, watch_path_escape_name);
    else
        fuse_reply_err(req, EACCES);
}

const struct view_ops watch_view_ops = {READ_ONLY_VIEW_OPS,
                                        .lookup = watch_look_up,
                                        .getattr = tree_getattr,
                                        .readlink = virtual_readlink,
                                        .open = follower_open,
                                        .opendir = watch_opendir,
                                        .adjust_attr = virtual_read_only_attr};

const struct subscriber watch_reader_subscriber = {
    .on_open = followers_hear_again,
    .on_new_start = followers_begin,
    .on_events = followers_hear,
    .on_tick = followers_settle,
    .on_gap = followers_lose,
};
