/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/tree/closing.h"

#include "fsd/cache/state.h"
#include "fsd/tree/tree.h"
#include "fsd/fuse/saved_call.h"

void closing_begin(struct op *op)
{
    op->closing_until_ns = loop_now_ns(op->fs->loop) + CLOSING_WAIT_NS_MAX;
    op->fs->table.files.closings++;
}

void closing_end(struct op *op)
{
    struct fs *fs = op->fs;

    if (!op->closing_until_ns)
        return;
    op->closing_until_ns = 0;
    fs->table.files.closings--;
    for (struct op *later = TAILQ_NEXT(op, link); later; later = TAILQ_NEXT(later, link))
        if (later->wait.for_closing)
            loop_timer_set(fs->loop, &later->call.timer, loop_now_ns(fs->loop));
}

/* Plain directories already show files that are not committed yet. Every other view reads the store, and can show any file. */
static bool affects(const struct op *closing, const struct ino *i)
{
    if (i->view->rev)
        return false;
    if (closing->file && i->kind == INO_FILE && i->view->shows_tree)
        return i->linked && state_file(closing->fs, i) == closing->file;
    return !i->view->local;
}

/*
 * Returns until when a call on i has to wait; 0 if it can proceed. fs->ops is in the order of arrival, and only commits before `call`
 * count, so that a stream of truncations cannot starve it. call is NULL for a request that has just arrived.
 */
static int64_t wait_until_ns(const struct fs *fs, const struct ino *i, const struct op *call)
{
    int64_t now = loop_now_ns(fs->loop);

    if (!i || !fs->table.files.closings)
        return 0;
    for (const struct op *op = TAILQ_FIRST(&fs->ops); op != call; op = TAILQ_NEXT(op, link))
        if (op->closing_until_ns > now && affects(op, i) && !(call && op->file && op->file->busy == call))
            return op->closing_until_ns;
    return 0;
}

bool closing_delays(struct op *op, op_go_fn go)
{
    int64_t until_ns = wait_until_ns(op->fs, op->ino, op);

    op->wait.for_closing = until_ns != 0;
    if (until_ns)
        op_pause_until(op, until_ns, go);
    return until_ns != 0;
}

/* ---- requests that are delayed before their handler runs ---- */

static const struct fuse_lowlevel_ops handlers = {
    .lookup = fs_lookup, .getattr = fs_getattr, .getxattr = fs_getxattr, .opendir = fs_opendir};

static void resume(struct op *op)
{
    if (!closing_delays(op, resume))
        saved_call_resume(op->own, op, &handlers);
}

static void end_wait(struct op *op)
{
    saved_call_fini(op->own);
}

static void serve_when_closed(fuse_req_t req, struct saved_call *call)
{
    struct fs *fs = fs_of(req);
    struct ino *i = fs->table.files.closings ? ino_by_id(&fs->table, call->id) : NULL;
    struct op *op;

    if (!wait_until_ns(fs, i, NULL)) {
        saved_call_serve(call, req, &handlers);
        return;
    }
    op = op_new(fs, req, "wait for a closed file");
    if (!op)
        return;
    saved_call_init(op_own(op, sizeof *call), call);
    op->on_end = end_wait;
    op_set_ino(op, i);
    resume(op);
}

void closing_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    serve_when_closed(req, &(struct saved_call){.kind = CALL_LOOKUP, .id = parent, .name = name});
}

void closing_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct saved_call call = {.kind = CALL_GETATTR, .id = id, .has_fi = fi != NULL};

    if (fi)
        call.fi = *fi;
    serve_when_closed(req, &call);
}

void closing_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    serve_when_closed(req, &(struct saved_call){.kind = CALL_GETXATTR, .id = id, .name = name, .size = size});
}

void closing_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    serve_when_closed(req, &(struct saved_call){.kind = CALL_OPENDIR, .id = id, .fi = *fi});
}
