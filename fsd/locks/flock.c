/* SPDX-License-Identifier: Apache-2.0 */
/* flock(2): a lock on the whole file, which belongs to an open handle. */
#include "fsd/locks/lock.h"

#include <errno.h>
#include <sys/file.h>

#include "fsd/client/process.h"

static void on_interrupt(void *arg)
{
    const struct fh *fh = arg;

    if (fh->lock && TAILQ_EMPTY(&fh->lock->callers) && fh->lock->state < LOCK_HELD)
        lock_release(fh->lock, EINTR);
}

static enum range_kind kind_of(int how)
{
    if (how & LOCK_UN)
        return RANGE_FREE;
    return how & LOCK_EX ? RANGE_EXCLUSIVE : RANGE_SHARED;
}

static void request_lock(struct fh *fh, fuse_req_t req, int how)
{
    struct locks *all = fs_of(req)->locks;
    struct range whole = ALL_BYTES(kind_of(how));
    struct lock *l;
    int32_t opener;

    if (!fh->lock_owner)
        fh->lock_owner = ++all->last_number;
    l = lock_new(all, fh, fh->lock_owner, false, !(how & LOCK_NB), &whole);
    /* With "exec 9< lock; flock 9" the holder is the shell that opened the file, not flock(1). */
    opener = process_of_thread(fh->pid);
    lock_set_holder(l, req, opener ? opener : process_of_thread((int32_t)fuse_req_ctx(req)->pid));
    /* The caller is parked first, because lock_request may fail at once. */
    blocked_call_add_with_cancel(l->all->fs, &l->callers, req, on_interrupt, fh);
    if (TAILQ_EMPTY(&l->callers)) { /* the call was already interrupted, or too many calls are blocked */
        lock_free(l);
        return;
    }
    fh->lock = l;
    lock_request(l);
}

static bool must_release(const struct lock *l, int how)
{
    bool wants_exclusive = how & LOCK_EX;

    if (how & LOCK_UN || l->state == LOCK_LOST)
        return true;
    /* Converting a lock is not atomic: see flock(2). */
    return (l->ranges.list[0].kind == RANGE_EXCLUSIVE) != wants_exclusive;
}

void fs_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, int how)
{
    struct fh *fh = fh_of(fi);
    const struct lock *l = fh->lock;

    (void)ino;
    if (!view_is_writable(fh->ino->view)) {
        fuse_reply_err(req, lock_outside_tree(fh->ino->view, kind_of(how)));
        return;
    }
    if (l && must_release(l, how))
        lock_release(fh->lock, EINTR);
    l = fh->lock;
    if (how & LOCK_UN || (l && l->state == LOCK_HELD)) {
        fuse_reply_err(req, 0);
    } else if (l && how & LOCK_NB) {
        fuse_reply_err(req, EWOULDBLOCK);
    } else if (l) {
        blocked_call_add_with_cancel(fs_of(req), &fh->lock->callers, req, on_interrupt, fh);
    } else {
        request_lock(fh, req, how);
    }
}
