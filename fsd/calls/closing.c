/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/calls/closing.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "fsd/cache/state.h"
#include "fsd/calls/calls.h"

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

/* The arguments of a request. They are copied, because libfuse reuses its buffer for the next request. */
struct delayed {
    enum { CALL_LOOKUP, CALL_GETATTR, CALL_GETXATTR, CALL_OPENDIR } call;
    fuse_ino_t id;
    bool has_fi;
    struct fuse_file_info fi;
    size_t size;
    char name[];
};

static void resume(struct op *op)
{
    struct delayed *d = op->own;
    fuse_req_t req = op->req;

    if (closing_delays(op, resume))
        return;
    fuse_req_interrupt_func(req, NULL, NULL);
    op->own = NULL;
    op_end(op); /* the handler begins its own op */
    switch (d->call) {
    case CALL_LOOKUP:
        fs_lookup(req, d->id, d->name);
        break;
    case CALL_GETATTR:
        fs_getattr(req, d->id, d->has_fi ? &d->fi : NULL);
        break;
    case CALL_GETXATTR:
        fs_getxattr(req, d->id, d->name, d->size);
        break;
    case CALL_OPENDIR:
        fs_opendir(req, d->id, &d->fi);
        break;
    }
    free(d);
}

/* Returns false if the request does not have to wait. Otherwise it takes the request over. */
static bool delay(fuse_req_t req, const struct delayed *arguments, const char *name)
{
    struct fs *fs = fs_of(req);
    struct ino *i = fs->table.files.closings ? ino_by_id(&fs->table, arguments->id) : NULL;
    struct delayed *d;
    struct op *op;

    if (!wait_until_ns(fs, i, NULL))
        return false;
    op = op_new(fs, req, "wait for a closed file");
    if (!op)
        return true;
    d = op_own(op, sizeof *d + strlen(name) + 1);
    *d = *arguments;
    memcpy(d->name, name, strlen(name) + 1);
    op_set_ino(op, i);
    resume(op);
    return true;
}

void closing_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (!delay(req, &(struct delayed){.call = CALL_LOOKUP, .id = parent}, name))
        fs_lookup(req, parent, name);
}

void closing_getattr(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    struct delayed d = {.call = CALL_GETATTR, .id = id, .has_fi = fi != NULL};

    if (fi)
        d.fi = *fi;
    if (!delay(req, &d, ""))
        fs_getattr(req, id, fi);
}

void closing_getxattr(fuse_req_t req, fuse_ino_t id, const char *name, size_t size)
{
    if (!delay(req, &(struct delayed){.call = CALL_GETXATTR, .id = id, .size = size}, name))
        fs_getxattr(req, id, name, size);
}

void closing_opendir(fuse_req_t req, fuse_ino_t id, struct fuse_file_info *fi)
{
    if (!delay(req, &(struct delayed){.call = CALL_OPENDIR, .id = id, .fi = *fi}, ""))
        fs_opendir(req, id, fi);
}
