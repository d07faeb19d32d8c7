/* SPDX-License-Identifier: Apache-2.0 */
/* The calls on an open file: read, write, poll, flush, fsync and release. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>

#include "common/cleanup.h"
#include "fsd/client/fence.h"
#include "fsd/tree/closing.h"
#include "fsd/tree/commit_txn.h"
#include "fsd/tree/emptying.h"
#include "fsd/tree/page_cache.h"
#include "fsd/tree/tree.h"

/* ---- read ---- */

void fh_take_newest(struct fh *fh)
{
    struct ino *i = fh->ino;

    if (ino_is_current(i) && i->value && fh->rev < i->mod_rev)
        fh_set_value(fh, i->value, i->mod_rev);
}

/* Returns whether the reader, which fstat(2) has given the size of a newer revision, starts again or has finished its own revision. */
static bool moves_on(const struct fh *fh, off_t off)
{
    if (!fh->told_newer)
        return false;
    return off == 0 || (fh->polls_end && (uint64_t)off >= blob_slice(fh->value).len);
}

static void tree_read(fuse_req_t req, const struct fuse_file_info *fi, size_t size, off_t off)
{
    struct fh *fh = fh_of(fi);
    struct buf scratch = {0};
    struct slice value;
    size_t left;

    if (moves_on(fh, off)) {
        fh->told_newer = false;
        fh_take_newest(fh);
    }
    fh->begun = true;
    value = fh_visible(fh, &scratch);
    left = (uint64_t)off < value.len ? value.len - (size_t)off : 0;
    fh->is_at_end = !left;
    fh->polls_end &= fh->is_at_end;
    ino_touch(&fs_of(req)->table, fh->ino);
    fuse_reply_buf(req, left ? (const char *)value.data + off : NULL, size < left ? size : left);
    buf_fini(&scratch);
}

/* ---- write ---- */

static struct op *op_on_handle(fuse_req_t req, struct fh *fh, const char *what)
{
    struct op *op = op_new(fs_of(req), req, what);

    if (!op)
        return NULL;
    op->fh = fh;
    op->via_other_view = fh->is_aside;
    op_set_ino(op, fh->ino);
    op_set_file(op, fh->file);
    return op;
}

static void on_written(struct op *op, int error)
{
    page_cache_settle(op->fs, op->fh);
    if (error) {
        op_fail(op, error);
        return;
    }
    fuse_reply_write(op->req, *(size_t *)op->own);
    op_end(op);
}

/* Replies without an op, with 0 or the error of an earlier commit. */
static void reply_for_handle(fuse_req_t req, const char *what, const struct fh *fh, int error)
{
    failures_record_commit(req, what, fh, error);
    fuse_reply_err(req, error);
}

static bool is_write_due(const struct fs *fs, const struct fh *fh, off_t off, size_t size)
{
    return commit_is_due(fs->options.commit, AT_WRITE, fh, commit_write_end((uint64_t)off, size, fs->piece_bytes));
}

static void take_write(fuse_req_t req, struct fh *fh, struct slice data, off_t off)
{
    struct fs *fs = fs_of(req);
    size_t size = data.len;
    uint64_t end = (uint64_t)off + size;
    struct op *op;

    page_cache_note_writer(fh);
    if (fh->error) { /* shells keep writing after an error */
        fh->told = true;
        reply_for_handle(req, "write", fh, fh->error);
        return;
    }
    if (fh_is_lost(fh, loop_now_ns(fs->loop))) {
        reply_for_handle(req, "write", fh, ESTALE);
        return;
    }
    if (end > VALUE_BYTES_MAX && !fh->append) {
        fh->failed = EFBIG;
        reply_for_handle(req, "write", fh, EFBIG);
        return;
    }
    if (!buf_len(&fh->file->held) && !fh->file->held_change.set)
        fh->file->held_since_ns = loop_now_ns(fs->loop);
    if (!fh->wrote)
        fh->fence_epoch = fs->fences->epoch;
    file_hold(fh, fh->append ? OFFSET_END : (uint64_t)off, data);
    if (!is_write_due(fs, fh, off, size)) {
        commit_timer_start(fs);
        file_acknowledge_last(fh, size);
        fuse_reply_write(req, size);
        return;
    }
    op = op_on_handle(req, fh, "write");
    if (!op) {
        file_drop_last(fh->file, size);
        return;
    }
    *(size_t *)op_own(op, sizeof size) = size;
    kernel_queue_enter(op, fh->ino);
    publish(op, on_written);
}

/* op->own of a write at the start of a file that waits for the test of the store (emptying.h). */
struct first_write {
    size_t size;
    uint8_t data[];
};

static void take_first_write(struct op *op)
{
    CLEANUP(free_cleanup) struct first_write *w = op->own;
    fuse_req_t req = op->req;
    struct fh *fh = op->fh;

    op->own = NULL;
    fuse_req_interrupt_func(req, NULL, NULL); /* the request outlives op */
    op_end(op);
    take_write(req, fh, slice_of(w->data, w->size), 0);
}

static void tree_write(fuse_req_t req, const struct fuse_file_info *fi, struct slice data, off_t off)
{
    struct fs *fs = fs_of(req);
    struct fh *fh = fh_of(fi);
    struct first_write *w;
    struct op *op;

    fh->append = fi->flags & O_APPEND; /* fcntl(2) may have changed it */
    if (fh->error || !emptying_doubts_buffering(fs, fh, off) || is_write_due(fs, fh, off, data.len)) {
        take_write(req, fh, data, off);
        return;
    }
    op = op_on_handle(req, fh, "write");
    if (!op)
        return;
    w = op_own(op, sizeof *w + data.len);
    w->size = data.len;
    memcpy(w->data, data.data, data.len);
    kernel_queue_enter(op, fh->ino);
    emptying_test_for_write(op, take_first_write);
}

/* ENOSYS would mean the same, but the kernel would then never poll a file of this mount again. */
void tree_poll(fuse_req_t req, struct fh *fh, struct fuse_pollhandle *poller)
{
    (void)fh;
    if (poller)
        fuse_pollhandle_destroy(poller);
    fuse_reply_poll(req, POLLIN | POLLRDNORM | POLLOUT | POLLWRNORM);
}

static void tree_close(struct fh *fh)
{
    (void)fh;
}

const struct fh_ops tree_fh_ops = {.read = tree_read, .write = tree_write, .poll = tree_poll, .close = tree_close};

/* ---- the end of a handle ---- */

static void sync_handle(fuse_req_t req, struct fuse_file_info *fi, enum commit_moment at, const char *what)
{
    struct fs *fs = fs_of(req);
    struct fh *fh = fh_of(fi);
    struct op *op;

    if (!fh->file) {
        fuse_reply_err(req, 0);
    } else if (commit_is_due(fs->options.commit, at, fh, 0)) {
        op = op_on_handle(req, fh, what);
        if (!op)
            return;
        if (at == AT_FSYNC)
            kernel_queue_enter(op, fh->ino);
        publish(op, at == AT_FLUSH ? op_unmake_file : op_done);
    } else if (!fh->is_aside) {
        reply_for_handle(req, what, fh, fh_tell_error(fh));
    } else if ((op = op_on_handle(req, fh, what))) {
        op->reason = fh->reason;
        op_done(op, fh_tell_error(fh)); /* waits until the plain path shows the name and the content too */
    }
}

/*
 * The kernel sends FLUSH for each close(2) of a duplicated descriptor, also before the first write. So this commits buffered writes, but
 * not a truncation alone.
 */
void fh_flush(fuse_req_t req, struct fuse_file_info *fi)
{
    struct fh *fh = fh_of(fi);
    struct op *op;

    if (!fh->file || !fh_made_in_vain(fh))
        sync_handle(req, fi, AT_FLUSH, "close");
    else if ((op = op_on_handle(req, fh, "close")))
        op_unmake_file(op, 0);
}

void fs_fsync(fuse_req_t req, fuse_ino_t id, int datasync, struct fuse_file_info *fi)
{
    (void)id;
    (void)datasync;
    sync_handle(req, fi, AT_FSYNC, "fsync");
}

/* Closes the handle even if its commit has failed. */
static void on_released(struct op *op, int error)
{
    struct fh *fh = op->fh;

    op->fh = NULL;
    fh_close(op->fs, fh);
    op_fail(op, error);
}

static void release_in_turn(struct op *op)
{
    if (op->fh->failed)
        file_drop_own_writes(op->fh); /* close(2) has just reported that they are lost */
    if (!commit_is_due(op->fs->options.commit, AT_RELEASE, op->fh, 0))
        on_released(op, 0);
    else if (file_holds_other_writes(op->fh) && !fence_of_op(op))
        publish(op, on_released); /* those must outlast an outage */
    else
        publish_last(op, on_released);
}

/* Closes the handle if the op ends while it waits for the file or for its commit. */
static void close_abandoned(struct op *op)
{
    if (op->fh)
        fh_close(op->fs, op->fh);
    op->fh = NULL;
}

void fs_release(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct fs *fs = fs_of(req);
    struct fh *fh = fh_of(fi);
    struct op *op;

    (void)id;
    if (!fh->file) {
        fh_close(fs, fh);
        fuse_reply_err(req, 0);
        return;
    }
    fuse_reply_err(req, 0);       /* the kernel ignores the result of RELEASE */
    fence_release_handle(fs, fh); /* close(2) has returned, but the locks stay until the handle's commit ends */
    op = op_new(fs, NULL, "close");
    op->fh = fh;
    op->on_end = close_abandoned;
    op_set_ino(op, fh->ino);
    op_set_file(op, fh->file);
    if (commit_is_due(fs->options.commit, AT_RELEASE, fh, 0))
        closing_begin(op);
    op_take_file_turn(op, release_in_turn);
}
