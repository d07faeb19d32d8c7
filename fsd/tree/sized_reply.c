/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/sized_reply.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>

#include "common/mem.h"
#include "common/planted.h"
#include "fsd/access/caller.h"
#include "fsd/tree/page_cache.h"
#include "fsd/tree/tree.h"

#define EXTENSIONS_MAX 3u /* for one open; each further one means that a smaller size was reported meanwhile */

struct sized_reply {
    TAILQ_ENTRY(sized_reply) link;
    fuse_req_t req;
    struct fuse_file_info fi; /* of an open; else fi.fh is 0 */
    struct stat attr;         /* of a getattr */
    uint64_t notice;
    unsigned extensions;
};

/*
 * A stream has no position. The shell's read builtin then reads single bytes and does not consume the next line, and a blocked read holds
 * no position lock that other users of the descriptor need. libfuse 3.14 cannot set FOPEN_STREAM, so the reply is built here.
 */
static int reply_with_stream(fuse_req_t req, const struct fuse_file_info *fi)
{
    struct fuse_open_out out = {.fh = fi->fh, .open_flags = FOPEN_DIRECT_IO | FOPEN_STREAM | FOPEN_NONSEEKABLE | FOPEN_NOFLUSH};

    return fuse_reply_buf(req, (const char *)&out, sizeof out);
}

static void send_reply(struct fs *fs, fuse_req_t req, struct fuse_file_info *fi)
{
    page_cache_open(fs, fi);
    if ((fh_of(fi)->is_stream ? reply_with_stream(req, fi) : fuse_reply_open(req, fi)) < 0)
        fh_close(fs, fh_of(fi)); /* the caller was interrupted: no release will come */
}

static bool is_too_small(const struct fh *fh)
{
    return page_cache_may_extend(fh) && fh->ino->kernel_size.least < fh->value->len;
}

static void extend(struct sized_replies *all, const struct fh *fh)
{
    fh->ino->extension = tell_extension(all->notifier, fh->ino, fh->value);
}

static void enqueue(struct sized_replies *all, struct sized_reply *r, const struct ino *i)
{
    r->notice = i->extension;
    TAILQ_INSERT_TAIL(&all->waiting, r, link);
    notifier_await(all->notifier, TAILQ_FIRST(&all->waiting)->notice, all->wake);
}

/* Replies and frees r, or queues it until the inode's last extension is done, which may be that of another open. */
static void advance_open(struct fs *fs, struct sized_reply *r)
{
    struct sized_replies *all = &fs->tree->sized_replies;
    const struct fh *fh = fh_of(&r->fi);

    if (!PLANTED(open_not_extended) && is_too_small(fh) && r->extensions++ < EXTENSIONS_MAX) {
        extend(all, fh);
    } else if (r->notice || notifier_is_done(all->notifier, fh->ino->extension)) {
        send_reply(fs, r->req, &r->fi);
        free(r);
        return;
    }
    enqueue(all, r, fh->ino);
}

static void on_extended(void *arg)
{
    struct fs *fs = arg;
    struct sized_replies *all = &fs->tree->sized_replies;
    struct sized_reply *r;

    while ((r = TAILQ_FIRST(&all->waiting)) && notifier_is_done(all->notifier, r->notice)) {
        TAILQ_REMOVE(&all->waiting, r, link);
        if (r->fi.fh) {
            advance_open(fs, r);
            continue;
        }
        fuse_reply_attr(r->req, &r->attr, 0);
        free(r);
    }
    if (r)
        notifier_await(all->notifier, r->notice, all->wake);
}

/* Returns whether a reader's open has waited since before a change of the modes by which it was admitted. */
static bool has_outdated_admission(const struct sized_reply *r)
{
    const struct fh *fh = fh_of(&r->fi);

    return caller_needs_checks(r->req) && !fh->writable && fh->ino->modes_changed_ns > fh->opened_ns;
}

/* The kernel repeats the open, and checks the new modes. */
static void retry_open(struct fs *fs, struct sized_reply *r)
{
    fh_close(fs, fh_of(&r->fi));
    fuse_reply_err(r->req, ESTALE);
    free(r);
}

/* Continues the opens that no other handle blocks, in their order. */
static void unblock(void *arg)
{
    struct fs *fs = arg;
    struct sized_replies *all = &fs->tree->sized_replies;
    struct sized_reply *r, *next;
    int64_t earliest_ns = 0;

    for (r = TAILQ_FIRST(&all->blocked); r; r = next) {
        struct fh *fh = fh_of(&r->fi);
        int64_t until_ns = page_cache_blocked_until(fs, fh);
        next = TAILQ_NEXT(r, link);
        fh->pages.is_blocked = until_ns != 0;
        if (until_ns) {
            earliest_ns = earliest_ns && earliest_ns < until_ns ? earliest_ns : until_ns;
            continue;
        }
        TAILQ_REMOVE(&all->blocked, r, link);
        if (has_outdated_admission(r)) {
            retry_open(fs, r);
            continue;
        }
        page_cache_begin(fs, fh);
        advance_open(fs, r);
    }
    if (earliest_ns)
        loop_timer_set(fs->loop, &all->unblock, earliest_ns);
}

void sized_replies_resume(struct fs *fs)
{
    if (!TAILQ_EMPTY(&fs->tree->sized_replies.blocked))
        loop_timer_set(fs->loop, &fs->tree->sized_replies.unblock, loop_now_ns(fs->loop));
}

void sized_reply_open(struct op *op, const struct fuse_file_info *fi)
{
    struct sized_reply *r = mem_alloc(sizeof *r);

    *r = (struct sized_reply){.req = op->req, .fi = *fi};
    fuse_req_interrupt_func(op->req, NULL, NULL);
    TAILQ_INSERT_TAIL(&op->fs->tree->sized_replies.blocked, r, link);
    unblock(op->fs);
    op_end(op);
}

static void enqueue_attr(struct op *op, const struct stat *attr)
{
    struct sized_reply *r = mem_alloc(sizeof *r);

    *r = (struct sized_reply){.req = op->req, .attr = *attr};
    if (op->ino->has_unsent_modes && !op->ino->pin) /* the kernel ignores this reply, so raftfs has to check the open that follows */
        op->ino->modes_changed_ns = loop_now_ns(op->fs->loop);
    fuse_req_interrupt_func(op->req, NULL, NULL);
    enqueue(&op->fs->tree->sized_replies, r, op->ino);
}

bool sized_reply_append(struct op *op, const struct stat *attr)
{
    struct sized_replies *all = &op->fs->tree->sized_replies;
    const struct fh *fh = ino_cached_reader(op->ino);
    struct stat grown = *attr;

    if (is_too_small(fh) && !PLANTED(stat_not_extended))
        extend(all, fh);
    else if (notifier_is_done(all->notifier, op->ino->extension))
        return false;
    grown.st_size = (off_t)fh->value->len;
    grown.st_blocks = (grown.st_size + S_BLKSIZE - 1) / S_BLKSIZE;
    page_cache_note_size(op, fh->value->len);
    enqueue_attr(op, &grown);
    op_end(op);
    return true;
}

/* A needless extension would make the kernel ignore the reply too, and keep too large a size for the readers of its pages. */
static bool needs_extension(const struct fh *grown)
{
    return grown->ino->cached_readers ? is_too_small(grown) : page_cache_may_extend(grown);
}

/* The extension also makes the kernel ignore the replies with the handle's earlier size that it has yet to apply. */
bool sized_reply_attr(struct op *op, const struct fh *grown, const struct stat *attr)
{
    struct sized_replies *all = &op->fs->tree->sized_replies;

    if (grown && needs_extension(grown))
        extend(all, grown);
    else if (!op->ino->pin || notifier_is_done(all->notifier, op->ino->extension))
        return false;
    enqueue_attr(op, attr);
    op_end(op);
    return true;
}

void sized_replies_start(struct fs *fs)
{
    struct sized_replies *all = &fs->tree->sized_replies;

    TAILQ_INIT(&all->waiting);
    TAILQ_INIT(&all->blocked);
    loop_timer_init(&all->unblock, unblock, fs);
    all->wake = loop_wake_new(fs->loop, on_extended, fs);
    all->notifier = notifier_start(notify_kernel, fs->session);
}

void sized_replies_abort(struct fs *fs)
{
    struct sized_replies *all = &fs->tree->sized_replies;
    struct sized_reply *r, *next;

    loop_timer_cancel(fs->loop, &all->unblock);
    TAILQ_CONCAT(&all->waiting, &all->blocked, link);
    for (r = TAILQ_FIRST(&all->waiting); r; r = next) {
        next = TAILQ_NEXT(r, link);
        fuse_reply_err(r->req, EINTR);
        free(r);
    }
    TAILQ_INIT(&all->waiting);
}

void sized_replies_stop(struct fs *fs)
{
    notifier_stop(fs->tree->sized_replies.notifier);
    loop_wake_free(fs->tree->sized_replies.wake);
}
