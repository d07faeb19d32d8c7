/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Shared locks while the offline cache is shown. Such an offline lock has no key, so it excludes only the writers on this mount. When the
 * store is back, the mount registers the lock as held, and from then on it is an ordinary lock. If another node got an exclusive lock in
 * between, both are held until one is released.
 */
#include "fsd/locks/lock.h"

#include <errno.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "fsd/offline/offline_cache.h"

#define POLL_NS (100 * NS_PER_MS)         /* for the store to go away or come back */
#define REJECTED_RETRY_NS (30 * NS_PER_S) /* after the store has rejected a registration */

const struct lock *offline_find_conflict(const struct locks *all, struct slice queue_prefix, uint64_t owner, const struct range *wanted,
                                         bool only_offline)
{
    const struct lock *l;

    TAILQ_FOREACH (l, &all->list, link) {
        if (l->state != LOCK_GRANTED && l->state != LOCK_HELD)
            continue;
        if (only_offline && !l->is_offline)
            continue;
        if (l->owner == owner)
            continue;
        if (slice_equal(buf_slice(&l->queue_prefix), queue_prefix) && ranges_find_conflict(&l->ranges, wanted))
            return l;
    }
    return NULL;
}

/* ---- registering ---- */

static void postpone(struct op *op, int error)
{
    if (error != ETIMEDOUT && error != EHOSTUNREACH && error != EAGAIN)
        lock_of(op)->register_ns = loop_now_ns(op->fs->loop) + REJECTED_RETRY_NS;
    op_end(op);
}

static void on_registered(struct op *op, enum status st, struct slice response)
{
    struct lock *l = lock_of(op);
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);
    size_t own_index = r && r->succeeded ? 1 : 0; /* after the put */
    const Mvccpb__KeyValue *kv = r ? txn_kv(r, own_index) : NULL;

    if (st == ST_LEASE_NOT_FOUND && l->lease == l->all->lease)
        session_lose(l->all);
    if (st == ST_PERMISSION_DENIED)
        l->lease = 0; /* no key was made, and an attempt to delete it would be denied for ever */
    if (!kv || l->lease != l->all->lease) {
        postpone(op, kv || st == ST_LEASE_NOT_FOUND ? EAGAIN : status_errno(st));
        return;
    }
    l->is_offline = false;
    l->is_stale = l->is_stale || !r->succeeded; /* an earlier attempt made the key, perhaps with other ranges */
    l->fence.create_rev = kv->create_revision;
    l->mod_rev = kv->mod_revision;
    if (l->state == LOCK_HELD)
        fence_activate(op->fs, &l->fence);
    op_end(op);
}

static void put_key(struct op *op)
{
    struct lock *l = lock_of(op);
    struct range_args own = {0};
    CLEANUP(buf_fini) struct buf value = {0};

    if (l->state != LOCK_HELD) {
        op_end(op);
        return;
    }
    if (l->lease != l->all->lease) /* otherwise an earlier attempt may have made the key */
        wait_queue_entry_key(buf_slice(&l->queue_prefix), (uint64_t)l->all->lease, l->owner, ++l->all->last_number, &l->fence.key);
    l->lease = l->all->lease;
    own.key = buf_slice(&l->fence.key);
    wait_queue_entry_value(&l->ranges, true, &value);
    buf_clear(&op->request);
    txn_if_create(&op->request, own.key, slice_of(NULL, 0), 0);
    txn_put(&op->request, TXN_THEN, own.key, buf_slice(&value), l->lease);
    txn_range(&op->request, TXN_THEN, &own);
    txn_range(&op->request, TXN_ELSE, &own);
    lock_write_key(op, on_registered);
}

void offline_register_all(void *arg)
{
    struct locks *all = arg;
    int64_t now = loop_now_ns(all->fs->loop);
    struct lock *l;

    TAILQ_FOREACH (l, &all->list, link) {
        if (!l->is_offline || l->state != LOCK_HELD)
            continue;
        loop_timer_set(all->fs->loop, &all->register_offline, now + POLL_NS);
        if (l->is_busy || now < l->register_ns || offline_cache_is_serving(all->fs))
            continue;
        l->is_busy = true;
        session_ensure(lock_op_new(l, "register offline lock", lock_end_busy), put_key, postpone);
    }
}

/* ---- granting ---- */

/* Returns the offline lock that the process already has on this file, if it can take more ranges. */
static struct lock *find_own(const struct lock *request)
{
    struct lock *l = NULL;

    while (request->is_fcntl && (l = lock_next_of(request->all, l, request->fence.fh, request->owner)))
        if (l->is_offline && l->ranges.count < RANGES_MAX)
            break;
    return l;
}

/* The request may still be on its way to the store. It is released like any other, and a separate lock takes its place. */
static void grant(struct lock *request)
{
    struct locks *all = request->all;
    struct fh *fh = request->fence.fh;
    struct lock *l = find_own(request);

    if (l) {
        ranges_set(&l->ranges, &request->ranges.list[0]);
        l->fence.fh = fh;
        fh->drop_locks = locks_drop_handle;
        l->is_stale = true;
    } else {
        l = lock_new(all, fh, request->owner, request->is_fcntl, request->is_blocking, &request->ranges.list[0]);
        l->fence.process = request->fence.process;
        buf_append_slice(&l->holder, buf_slice(&request->holder));
        l->state = LOCK_HELD;
        l->is_offline = true;
    }
    lock_release(request, 0);
    if (!l->is_fcntl)
        fh->lock = l;
    if (!all->register_offline.heap_slot)
        loop_timer_set(all->fs->loop, &all->register_offline, loop_now_ns(all->fs->loop) + POLL_NS);
}

/* A downgrade has to commit what was written under the exclusive lock, which needs the store. */
static bool is_downgrade(const struct lock *request)
{
    const struct lock *l = NULL;

    while (request->is_fcntl && (l = lock_next_of(request->all, l, request->fence.fh, request->owner)))
        if (ranges_find_conflict(&l->ranges, &request->ranges.list[0]))
            return true;
    return false;
}

static void poll_request(void *arg)
{
    struct lock *l = arg;
    struct fs *fs = l->all->fs;

    if (l->is_busy && loop_now_ns(fs->loop) - l->requested_ns >= OFFLINE_CACHE_WAIT_NS)
        offline_cache_on_slow_read(fs);
    if (!offline_cache_is_serving(fs) && !l->is_busy)
        lock_request(l);
    else if (offline_cache_is_serving(fs) &&
             !offline_find_conflict(l->all, buf_slice(&l->queue_prefix), l->owner, &l->ranges.list[0], false))
        grant(l);
    else if (offline_cache_is_serving(fs) && !l->is_blocking)
        lock_release(l, EWOULDBLOCK);
    else
        lock_schedule(l, poll_request, POLL_NS);
}

bool offline_take_request(struct lock *l)
{
    struct fs *fs = l->all->fs;

    if (l->ranges.list[0].kind != RANGE_SHARED || !l->fence.fh->ino->view->local)
        return false;
    if (!offline_cache_has_tree(fs) || is_downgrade(l))
        return false;
    l->requested_ns = loop_now_ns(fs->loop);
    lock_schedule(l, poll_request, offline_cache_is_serving(fs) ? 0 : POLL_NS);
    return offline_cache_is_serving(fs);
}
