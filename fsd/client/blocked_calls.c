/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/client/blocked_calls.h"

#include <errno.h>
#include <stdlib.h>

#include "common/log.h"
#include "common/mem.h"
#include "fsd/client/op.h"

_Static_assert(OPS_MAX >= 2 * BLOCKED_CALLS_MAX, "each lock call can have an op, and other calls must not fail for that");

fuse_req_t unpark(struct blocked_call *p)
{
    struct fs *fs = p->fs;
    fuse_req_t req = p->req;

    TAILQ_REMOVE(p->queue, p, in_queue);
    TAILQ_REMOVE(&fs->blocked->all, p, in_all);
    fs->blocked->count--;
    free(p);
    return req;
}

static void on_interrupt(fuse_req_t req, void *arg)
{
    struct blocked_call *p = arg;
    void (*left_fn)(void *) = p->left_fn;
    void *left_arg = p->arg;

    (void)req;
    fuse_reply_err(unpark(p), EINTR);
    if (left_fn)
        left_fn(left_arg);
}

static void reject(struct fs *fs, fuse_req_t req, const char *operation, int error)
{
    struct failed_call call = {.uid = fuse_req_ctx(req)->uid, .operation = operation, .error = error};

    call.reason.cause = "too many calls on this mount are waiting for locks or events";
    call.reason.remedy = "find the program that starts them; raftctl locks lists the waiters for locks";
    failures_record(fs, &call);
    fuse_reply_err(req, error);
}

static void add(struct fs *fs, struct blocked_queue *q, fuse_req_t req, size_t size, const char *operation, int limit_error)
{
    struct blocked_call *p;

    if (fuse_req_interrupted(req)) {
        fuse_reply_err(req, EINTR);
        return;
    }
    if (fs->blocked->count == BLOCKED_CALLS_MAX) {
        reject(fs, req, operation, limit_error);
        return;
    }
    p = mem_alloc(sizeof *p);
    *p = (struct blocked_call){.fs = fs, .req = req, .queue = q, .size = size};
    TAILQ_INSERT_TAIL(q, p, in_queue);
    TAILQ_INSERT_TAIL(&fs->blocked->all, p, in_all);
    if (++fs->blocked->count == BLOCKED_CALLS_MAX)
        log_warning("mount.too_many_blocked_calls",
                    "too many calls are waiting for locks or events; new locks fail with ENOLCK, and new reads with ENFILE limit=%u",
                    BLOCKED_CALLS_MAX);
    fuse_req_interrupt_func(req, on_interrupt, p);
}

void park(struct fs *fs, struct blocked_queue *q, fuse_req_t req, size_t size)
{
    add(fs, q, req, size, "read", ENFILE);
}

void blocked_call_add_with_cancel(struct fs *fs, struct blocked_queue *q, fuse_req_t req, void (*left_fn)(void *arg), void *arg)
{
    struct blocked_call *p;

    add(fs, q, req, 0, "lock", ENOLCK);
    p = TAILQ_LAST(q, blocked_queue);
    if (!p || p->req != req) {
        left_fn(arg);
        return;
    }
    p->left_fn = left_fn;
    p->arg = arg;
}

void blocked_calls_abort(struct fs *fs)
{
    struct blocked_call *p;

    while ((p = TAILQ_FIRST(&fs->blocked->all)))
        fuse_reply_err(unpark(p), ENOTCONN);
}
