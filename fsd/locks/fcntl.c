/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fcntl(2) byte-range locks. They belong to a process, which loses them when it closes any descriptor of the file. The kernel reports
 * each close(2) with a FLUSH request.
 *
 * Open file description locks look the same, except that their owner never sends a FLUSH. They end with their handle.
 */
#include "fsd/locks/lock.h"

#include <errno.h>
#include <fcntl.h>

#include "common/cleanup.h"
#include "common/mem.h"
#include "fsd/client/process.h"
#include "fsd/offline/offline_cache.h"

#define SQLITE_INDEX_SUFFIX "-shm"
#define SQLITE_INDEX_LOCK_BYTE 128u

/* SQLite takes two inode numbers for two files, so its locks through one must not replace those through the other. */
static uint64_t owner_of(const struct fuse_file_info *fi)
{
    return fi->lock_owner ^ fh_of(fi)->generation;
}

static enum range_kind kind_of(const struct flock *f)
{
    if (f->l_type == F_WRLCK)
        return RANGE_EXCLUSIVE;
    return f->l_type == F_RDLCK ? RANGE_SHARED : RANGE_FREE;
}

static struct range range_of(const struct flock *f)
{
    uint64_t from = (uint64_t)f->l_start;

    return (struct range){.from = from, .to = f->l_len ? from + (uint64_t)f->l_len - 1 : LAST_BYTE, .kind = kind_of(f)};
}

/* ---- unlocking ---- */

/* Returns false, without replying to req, if the owner has no lock in the range. */
static bool unlock(struct fs *fs, fuse_req_t req, const struct fuse_file_info *fi, const struct range *r, bool is_close)
{
    const struct fh *fh = fh_of(fi);
    struct lock *l, *next;
    struct unlocker *u = NULL;

    for (l = lock_next_of(fs->locks, NULL, fh, owner_of(fi)); l; l = next) {
        next = lock_next_of(fs->locks, l, fh, owner_of(fi));
        if (!ranges_overlap(&l->ranges, r))
            continue;
        if (!u) {
            u = mem_zero(sizeof *u);
            u->req = req;
            u->is_close = is_close;
            u->fi = *fi;
            TAILQ_INSERT_TAIL(&l->unlockers, u, link);
        }
        lock_release_range(l, r);
    }
    return u != NULL;
}

bool locks_close(fuse_req_t req, const struct fuse_file_info *fi)
{
    struct range all = ALL_BYTES(RANGE_FREE);

    return view_is_writable(fh_of(fi)->ino->view) && unlock(fs_of(req), req, fi, &all, true);
}

/* ---- locking ---- */

static void on_interrupt(void *arg)
{
    struct lock *l = arg;

    if (l->state < LOCK_HELD)
        lock_release(l, EINTR);
}

/* Returns whether this is the lock that SQLite takes on the index of its WAL before it maps that file. */
static bool is_sqlite_index_lock(const struct fh *fh, const struct range *r)
{
    struct slice key = ino_key(fh->ino), suffix = slice_of_text(SQLITE_INDEX_SUFFIX);

    if (r->from != SQLITE_INDEX_LOCK_BYTE || r->to != r->from)
        return false;
    return key.len > suffix.len && slice_equal(slice_behind(key, key.len - suffix.len), suffix);
}

/* The kernel refuses a writer's shared mapping without a request to raftfs, so the failure is recorded ahead of it. */
static void explain_sqlite_failure(fuse_req_t req, const struct fh *fh)
{
    struct failed_call call = {.uid = fuse_req_ctx(req)->uid, .operation = "mmap", .ino = fh->ino, .error = ENODEV};

    call.reason.cause = "SQLite's WAL mode needs a shared mapping of a file that is open for writing, which raftfs does not support";
    call.reason.remedy = "leave WAL mode with: sqlite3 DATABASE 'pragma locking_mode=exclusive; pragma journal_mode=delete'";
    failures_record(fs_of(req), &call);
}

void fs_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock, int sleep)
{
    struct fs *fs = fs_of(req);
    struct fh *fh = fh_of(fi);
    struct range r = range_of(lock);
    struct lock *l;

    (void)ino;
    if (!view_is_writable(fh->ino->view)) {
        fuse_reply_err(req, lock_outside_tree(fh->ino->view, r.kind));
    } else if (r.kind == RANGE_FREE) {
        if (!unlock(fs, req, fi, &r, false))
            fuse_reply_err(req, 0);
    } else {
        if (fh->file && is_sqlite_index_lock(fh, &r))
            explain_sqlite_failure(req, fh);
        l = lock_new(fs->locks, fh, owner_of(fi), true, sleep, &r);
        fh->process = process_of_thread((int32_t)fuse_req_ctx(req)->pid);
        lock_set_holder(l, req, fh->process);
        blocked_call_add_with_cancel(fs, &l->callers, req, on_interrupt, l);
        if (TAILQ_EMPTY(&l->callers))
            lock_free(l); /* already interrupted, or too many calls are blocked; the caller has its reply */
        else
            lock_request(l); /* may fail at once, so the caller is parked first */
    }
}

/* ---- F_GETLK ---- */

struct getlk_query {
    uint64_t owner;
    struct range wanted;
    struct buf queue_prefix;
};

static void free_query(struct op *op)
{
    struct getlk_query *q = op->own;

    buf_fini(&q->queue_prefix);
}

/* Returns the holder's pid, or 0 if it is on another node. */
static int32_t find_process(const struct locks *all, struct slice key)
{
    const struct lock *l;

    TAILQ_FOREACH (l, &all->list, link)
        if (slice_equal(buf_slice(&l->fence.key), key))
            return l->fence.process;
    return 0;
}

/* held: the ranges of a conflicting lock, or NULL if there is none. */
static void reply_holder(struct op *op, const struct ranges *held, int32_t process)
{
    const struct getlk_query *q = op->own;
    const struct range *bytes = held ? ranges_find_conflict(held, &q->wanted) : NULL;
    struct flock found = {.l_type = F_UNLCK, .l_whence = SEEK_SET};

    if (bytes) {
        found.l_type = bytes->kind == RANGE_EXCLUSIVE ? F_WRLCK : F_RDLCK;
        found.l_start = (off_t)bytes->from;
        found.l_len = bytes->to == LAST_BYTE ? 0 : (off_t)(bytes->to - bytes->from + 1);
        found.l_pid = process;
    }
    fuse_reply_lock(op->req, &found);
    op_end(op);
}

static void reply_local_holder(struct op *op, bool only_offline)
{
    const struct getlk_query *q = op->own;
    const struct lock *l = offline_find_conflict(op->fs->locks, buf_slice(&q->queue_prefix), q->owner, &q->wanted, only_offline);

    reply_holder(op, l ? &l->ranges : NULL, l ? l->fence.process : 0);
}

static bool is_offline(const struct op *op)
{
    return op->ino->view->local && offline_cache_is_serving(op->fs);
}

static void on_queue(struct op *op, enum status st, struct slice response)
{
    const struct getlk_query *q = op->own;
    const Etcdserverpb__RangeResponse *r = op_range_response(op, &st, response);
    const struct wait_queue_entry *holder;
    CLEANUP(wait_queue_fini) struct wait_queue queue = {0};

    if (!r) {
        if (is_offline(op))
            reply_local_holder(op, false);
        else
            op_fail_status(op, st);
        return;
    }
    wait_queue_read(&queue, r, buf_slice(&q->queue_prefix));
    wait_queue_entry_key(buf_slice(&q->queue_prefix), (uint64_t)op->fs->locks->lease, q->owner, 0, &op->key);
    holder = wait_queue_find_holder(&queue, buf_slice(&op->key), &q->wanted);
    if (holder)
        reply_holder(op, &holder->ranges, find_process(op->fs->locks, holder->key));
    else
        reply_local_holder(op, true);
}

void fs_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi, struct flock *lock)
{
    struct op *op = op_new(fs_of(req), req, "fcntl");
    struct getlk_query *q;
    struct range_args a = {0};

    (void)ino;
    if (!op)
        return;
    if (!fh_of(fi)->ino->view->shows_tree) {
        op_fail(op, ENOTSUP);
        return;
    }
    op_set_ino(op, fh_of(fi)->ino);
    q = op_own(op, sizeof *q);
    op->on_end = free_query;
    q->owner = owner_of(fi);
    q->wanted = range_of(lock);
    wait_queue_prefix(ino_key(fh_of(fi)->ino), true, &q->queue_prefix);
    if (op->ino->view->rev) { /* locks on a past revision are not recorded */
        reply_holder(op, NULL, 0);
        return;
    }
    if (is_offline(op)) {
        reply_local_holder(op, false);
        return;
    }
    a.key = buf_slice(&q->queue_prefix);
    ns_prefix_end(a.key, &op->end);
    a.end = buf_slice(&op->end);
    op_call_range(op, &a, on_queue);
}
