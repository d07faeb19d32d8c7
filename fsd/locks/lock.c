/* SPDX-License-Identifier: Apache-2.0 */
/* Acquiring a lock: joining the wait queue, waiting, and extending a lock that the owner already holds. */
#include "fsd/locks/lock.h"

#include <errno.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/mem.h"
#include "common/planted.h"
#include "fsd/cache/attr_state.h"
#include "fsd/cache/state.h"
#include "fsd/client/catch_up.h"
#include "fsd/client/history.h"
#include "fsd/client/local_holder.h"
#include "fsd/client/watch.h"
#include "fskeys/call.h"

#define POLL_NS (2 * NS_PER_MS)    /* repeats a progress request that the store has ignored */
#define RETRY_NS (500 * NS_PER_MS) /* after a failed request or watch */
#define DEADLOCK_STEPS_MAX 1024u   /* a longer cycle of waiters is not detected */

struct op *lock_op_new(struct lock *l, const char *what, void (*on_end)(struct op *op))
{
    struct op *op = op_new(l->all->fs, NULL, what);

    *(struct lock **)op_own(op, sizeof l) = l;
    op->on_end = on_end;
    buf_append_slice(&op->key, buf_slice(&l->queue_prefix)); /* for the log */
    return op;
}

struct lock *lock_new(struct locks *all, struct fh *fh, uint64_t owner, bool is_fcntl, bool is_blocking, const struct range *wanted)
{
    struct lock *l = mem_zero(sizeof *l);

    l->all = all;
    TAILQ_INSERT_TAIL(&all->list, l, link);
    l->fence.fh = fh;
    fh->drop_locks = locks_drop_handle;
    l->owner = owner;
    l->is_fcntl = is_fcntl;
    l->is_blocking = is_blocking;
    ranges_set(&l->ranges, wanted);
    TAILQ_INIT(&l->callers);
    TAILQ_INIT(&l->unlockers);
    wait_queue_prefix(ino_key(fh->ino), is_fcntl, &l->queue_prefix);
    return l;
}

void lock_set_holder(struct lock *l, fuse_req_t req, int32_t process)
{
    l->fence.process = process;
    local_holder_describe(l->all->fs, fuse_req_ctx(req)->uid, process, &l->holder);
}

void lock_write_key(struct op *op, op_then_fn then)
{
    buf_clear(&op->holder);
    buf_append_slice(&op->holder, buf_slice(&lock_of(op)->holder));
    op_call(op, PATH_TXN, false, then);
}

struct lock *lock_next_of(const struct locks *all, const struct lock *from, const struct fh *fh, uint64_t owner)
{
    struct lock *l = from ? TAILQ_NEXT(from, link) : TAILQ_FIRST(&all->list);
    CLEANUP(buf_fini) struct buf queue_prefix = {0};

    wait_queue_prefix(ino_key(fh->ino), true, &queue_prefix);
    for (; l; l = TAILQ_NEXT(l, link)) {
        if (!l->is_fcntl || l->owner != owner || l->state < LOCK_HELD)
            continue;
        /* Compare the inode too, because the file may have been renamed. */
        if (l->fence.fh->ino == fh->ino || slice_equal(buf_slice(&l->queue_prefix), buf_slice(&queue_prefix)))
            return l;
    }
    return NULL;
}

void lock_cancel_wait(struct lock *l)
{
    if (l->watch)
        grpc_cancel(l->watch);
    if (l->queue_read)
        grpc_cancel(l->queue_read);
    l->watch = l->queue_read = NULL;
    backlog_remove(l);
    loop_timer_cancel(l->all->fs->loop, &l->timer);
}

void lock_reply(struct lock *l, int error)
{
    struct blocked_call *p;

    while ((p = TAILQ_FIRST(&l->callers))) {
        fuse_req_t req = unpark(p);
        struct failed_call call = {.uid = fuse_req_ctx(req)->uid, .operation = "lock", .error = error};
        call.ino = l->fence.fh ? l->fence.fh->ino : NULL;
        if (error == EACCES)
            call.reason.status = ST_PERMISSION_DENIED;
        else if (error == ENOSPC)
            call.reason.status = ST_NO_SPACE;
        call.reason.is_write = error == EACCES;
        if (error != EWOULDBLOCK)
            failures_record(l->all->fs, &call);
        fuse_reply_err(req, error);
    }
}

void lock_schedule(struct lock *l, void (*step)(void *lock), int64_t after_ns)
{
    struct loop *loop = l->all->fs->loop;

    loop_timer_cancel(loop, &l->timer);
    loop_timer_init(&l->timer, step, l);
    loop_timer_set(loop, &l->timer, loop_now_ns(loop) + after_ns);
}

/* ---- granting: the mount first catches up with earlier commits ---- */

/* Another thread of the owner may have got a lock while this one waited. The new lock replaces the ranges that overlap. */
static void trim_own_locks(struct lock *l)
{
    struct lock *other, *next;

    for (other = lock_next_of(l->all, NULL, l->fence.fh, l->owner); other; other = next) {
        next = lock_next_of(l->all, other, l->fence.fh, l->owner);
        for (size_t i = 0; other != l && i < l->ranges.count; i++)
            lock_release_range(other, &l->ranges.list[i]);
    }
}

/* The store does not know of offline locks yet, so the mount has to check them itself. */
static bool conflicts_with_offline_lock(const struct lock *l)
{
    return offline_find_conflict(l->all, buf_slice(&l->queue_prefix), l->owner, &l->ranges.list[0], true) != NULL;
}

static void finish_grant(void *arg);

static void on_value(struct op *op, enum status st, struct slice response)
{
    struct lock *l = lock_of(op);
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);
    struct ino *i = l->fence.fh ? ino_find(&op->fs->table, l->fence.fh->ino->view, INO_FILE, buf_slice(&op->key2)) : NULL;

    l->has_read_file = r || st == ST_PERMISSION_DENIED;
    if (i && r && txn_kv(r, 0)) {
        ino_hold(i);
        attr_take_file(op->fs, i, txn_kv(r, 0), txn_kv(r, 1), r->header->revision);
        ino_release(&op->fs->table, i);
    } else if (i && r) { /* the event of the deletion may be lost, and finish_grant() would then repeat this read for ever */
        state_absent(op->fs, i->view, buf_slice(&op->key2), slice_of(NULL, 0), r->header->revision);
    }
    op_end(op);
}

static void on_read(struct op *op)
{
    struct lock *l = lock_of(op);

    l->is_busy = false;
    if (l->state == LOCK_GRANTED)
        lock_schedule(l, finish_grant, 0);
    else
        lock_resume(l);
}

/* Refreshes the file's content for handles that were opened before the grant. */
static void read_file(struct lock *l)
{
    struct range_args a = {.key = ino_key(l->fence.fh->ino)};
    struct op *op = lock_op_new(l, "read after lock", on_read);

    l->is_busy = true;
    buf_append_slice(&op->key2, a.key); /* a rename can change the inode's key before the response */
    txn_range(&op->request, TXN_THEN, &a);
    attr_request(&op->request, INO_FILE, a.key, 0, false);
    op_call(op, PATH_TXN, true, on_value);
}

/*
 * Returns whether the watch has brought every change of the file. Only the plain tree relies on the watch, and a restricted mount has
 * none. An inode that is not known, as after state_drop_all(), still has its value but may have missed changes.
 */
static bool is_watched(const struct fs *fs, const struct ino *i)
{
    const struct ino *named = i->heir ? i->heir : i;

    return i->view->local && !fs->store->is_limited && (named->known || PLANTED(lock_trusts_dropped_value));
}

/* Returns whether the watch has brought the last holder's changes, and requests progress otherwise. */
static bool has_earlier_events(const struct lock *l)
{
    int64_t rev = PLANTED(lock_before_watch) ? 0 : l->fence.granted_rev;

    if (watch_is_at_with_attributes(l->all->fs, rev))
        return true;
    watch_await(l->all->fs, rev);
    return false;
}

static void finish_grant(void *arg)
{
    struct lock *l = arg;
    struct fs *fs = l->all->fs;

    if (l->lease != l->all->lease) {
        lock_request(l); /* the session ended meanwhile */
        return;
    }
    if (conflicts_with_offline_lock(l)) { /* it was granted while this request was in flight */
        lock_schedule(l, finish_grant, RETRY_NS);
        return;
    }
    if (!history_is_verified(fs) || !has_earlier_events(l) || !catch_up_has_invalidated(fs, fs->teller.last)) {
        lock_schedule(l, finish_grant, POLL_NS);
        return;
    }
    if ((!is_watched(fs, l->fence.fh->ino) && !l->has_read_file) || !state_catch_up(fs, l->fence.fh)) {
        read_file(l);
        return;
    }
    if (!catch_up_has_invalidated(fs, fs->teller.last)) { /* catching up may have queued invalidations */
        lock_schedule(l, finish_grant, POLL_NS);
        return;
    }
    lock_reply(l, 0);
    if (l->is_extension) { /* the range now belongs to the extended lock */
        lock_release(l, 0);
        return;
    }
    l->state = LOCK_HELD;
    fence_activate(fs, &l->fence);
    if (l->is_fcntl)
        trim_own_locks(l);
}

void lock_wake_granted(struct fs *fs)
{
    struct lock *l;

    TAILQ_FOREACH (l, &fs->locks->list, link) {
        bool is_paused = l->state == LOCK_GRANTED && l->timer.heap_slot;
        if (is_paused && watch_is_at_with_attributes(fs, l->fence.granted_rev))
            lock_schedule(l, finish_grant, 0);
    }
}

static void grant(struct lock *l, int64_t rev)
{
    struct fs *fs = l->all->fs;

    lock_cancel_wait(l);
    l->state = LOCK_GRANTED;
    /* The previous holder committed its writes before its unlock, which is visible at this revision. */
    history_note_rev(fs, rev);
    l->fence.granted_rev = rev;
    l->has_read_file = false;
    lock_schedule(l, finish_grant, 0);
}

/* ---- waiting: each waiter watches only its blocker, so that an unlock wakes one waiter ---- */

static void on_watch(void *arg, struct slice message)
{
    Etcdserverpb__WatchResponse *r = etcdserverpb__watch_response__unpack(NULL, message.len, message.data);

    if (!r || r->n_events || r->canceled)
        lock_read_queue(arg);
    if (r)
        etcdserverpb__watch_response__free_unpacked(r, NULL);
}

static void on_watch_end(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lock *l = arg;

    (void)st;
    (void)message;
    (void)text;
    l->watch = NULL;
    lock_schedule(l, lock_read_queue, RETRY_NS);
}

/* Returns the blocker if it is on this mount and still conflicts. Its owner may have unlocked and locked again before l is notified. */
static const struct lock *find_local_blocker(const struct lock *l)
{
    const struct lock *other;

    TAILQ_FOREACH (other, &l->all->list, link) {
        if (!other->is_fcntl || other->state == LOCK_RELEASED)
            continue;
        if (slice_equal(buf_slice(&other->fence.key), buf_slice(&l->blocker_key)) && !ranges_are_compatible(&other->ranges, &l->ranges))
            return other;
    }
    return NULL;
}

/* Returns whether a request on this mount waits for an entry of this owner. */
static bool is_awaited(const struct locks *all, uint64_t owner)
{
    const struct lock *own, *waiter;

    TAILQ_FOREACH (own, &all->list, link) {
        if (!own->is_fcntl || own->owner != owner)
            continue;
        TAILQ_FOREACH (waiter, &all->list, link)
            if (waiter->state == LOCK_WAITING && slice_equal(buf_slice(&waiter->blocker_key), buf_slice(&own->fence.key)))
                return true;
    }
    return false;
}

/* Returns whether the chain of blockers on this mount leads back to the lock's owner. */
static bool is_deadlock(const struct lock *l)
{
    const struct lock *next = l, *blocker;

    if (!is_awaited(l->all, l->owner)) /* spares a new waiter the walk through a long queue */
        return false;
    for (unsigned i = 0; next && i < DEADLOCK_STEPS_MAX; i++) {
        blocker = find_local_blocker(next);
        if (!blocker)
            return false;
        if (blocker->owner == l->owner)
            return true;
        TAILQ_FOREACH (next, &l->all->list, link)
            if (next->is_fcntl && next->state == LOCK_WAITING && next->owner == blocker->owner)
                break;
    }
    return false;
}

/* Watches the blocking entry, which existed at rev. */
static void wait_for(struct lock *l, const struct wait_queue_entry *blocker, int64_t rev)
{
    CLEANUP(buf_fini) struct buf request = {0};

    lock_cancel_wait(l);
    l->state = LOCK_WAITING;
    buf_clear(&l->blocker_key);
    buf_append_slice(&l->blocker_key, blocker->key);
    if (l->is_fcntl && is_deadlock(l)) {
        lock_release(l, EDEADLK);
        return;
    }
    request_watch(&request, blocker->key, slice_of(NULL, 0), rev + 1, 0);
    l->watch = grpc_stream_open(l->all->fs->channel, PATH_WATCH, true, on_watch, on_watch_end, l);
    grpc_stream_send(l->watch, buf_slice(&request));
}

/* Other requests are compatible with any number of entries, so an excerpt could cost them a round trip even without contention. */
static bool reads_excerpt(const struct lock *l)
{
    const struct range *wanted = &l->ranges.list[0];

    return wanted->kind == RANGE_EXCLUSIVE && wanted->from == 0 && wanted->to == LAST_BYTE && !l->needs_whole_queue;
}

static void read_whole_queue(struct lock *l)
{
    lock_cancel_wait(l);
    l->state = LOCK_WAITING;
    l->needs_whole_queue = true;
    lock_schedule(l, lock_read_queue, 0);
}

/* Grants the lock or waits. r is the whole queue at rev, or an excerpt that omits no later entry that is "held". */
static void grant_or_wait(struct lock *l, const Etcdserverpb__RangeResponse *r, int64_t rev)
{
    CLEANUP(wait_queue_fini) struct wait_queue queue = {0};
    const struct wait_queue_entry *own, *blocker;

    wait_queue_read(&queue, r, buf_slice(&l->queue_prefix));
    own = wait_queue_find(&queue, buf_slice(&l->fence.key));
    blocker = own ? wait_queue_blocker(&queue, own) : NULL;
    l->alone_rev = queue.count == 1 && !reads_excerpt(l) ? rev : 0;
    if (blocker)
        wait_for(l, blocker, rev);
    else if (r->more)
        read_whole_queue(l);
    else if (!own)
        lock_request(l); /* the session ended while it waited */
    else
        grant(l, rev);
}

static void on_queue_read(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lock *l = arg;
    CLEANUP(response_cleanup) Etcdserverpb__RangeResponse *r = call_decode(st, message, &etcdserverpb__range_response__descriptor);

    (void)text;
    l->queue_read = NULL;
    if (r && r->header)
        grant_or_wait(l, r, r->header->revision);
    else
        lock_schedule(l, lock_read_queue, RETRY_NS);
}

struct grpc_request *lock_request_queue(struct lock *l, grpc_done_fn done)
{
    CLEANUP(buf_fini) struct buf request = {0}, end = {0};
    struct range_args a = {.key = buf_slice(&l->queue_prefix)};

    ns_prefix_end(a.key, &end);
    a.end = buf_slice(&end);
    request_range(&request, &a);
    return store_call(l->all->fs, PATH_RANGE, buf_slice(&request), done, l);
}

/* Returns the queue or excerpt of a transaction that reads it second on success, and first on failure. NULL: it is malformed. */
static const Etcdserverpb__RangeResponse *queue_of(const Etcdserverpb__TxnResponse *r)
{
    return txn_answer(r, r->succeeded ? 1 : 0);
}

static void on_excerpt_read(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lock *l = arg;
    CLEANUP(response_cleanup) Etcdserverpb__TxnResponse *r = call_decode(st, message, &etcdserverpb__txn_response__descriptor);

    (void)text;
    l->queue_read = NULL;
    if (!r || !r->header || !queue_of(r))
        lock_schedule(l, lock_read_queue, RETRY_NS);
    else if (r->succeeded && !txn_kv(r, 0))
        lock_request(l); /* the session ended while it waited */
    else if (r->succeeded && txn_kv(r, 0)->create_revision != l->fence.create_rev)
        read_whole_queue(l); /* a delayed request has created the key again, so the excerpt ends at another entry */
    else
        grant_or_wait(l, queue_of(r), r->header->revision);
}

static struct grpc_request *request_excerpt(struct lock *l)
{
    struct slice prefix = buf_slice(&l->queue_prefix);
    CLEANUP(buf_fini) struct buf txn = {0};

    wait_queue_txn_if_none_held(&txn, prefix);
    txn_range(&txn, TXN_THEN, &(struct range_args){.key = buf_slice(&l->fence.key)});
    wait_queue_txn_read_excerpt(&txn, TXN_THEN, prefix, l->fence.create_rev);
    wait_queue_txn_read(&txn, TXN_ELSE, prefix);
    return store_call(l->all->fs, PATH_TXN, buf_slice(&txn), on_excerpt_read, l);
}

void lock_read_queue(void *arg)
{
    struct lock *l = arg;

    if (!l->lease) /* no queue entry, as when it waits to extend a lock */
        lock_request(l);
    else if (!l->queue_read)
        l->queue_read = reads_excerpt(l) ? request_excerpt(l) : lock_request_queue(l, on_queue_read);
}

/* ---- requests: common start and end ---- */

/*
 * A blocking request outlasts an unavailable or busy store and a restore: it stays LOCK_REQUESTING, and on_request_end() repeats it.
 * A non-blocking one gets ENOLCK from a busy store, because EAGAIN would say that another owner has the lock.
 */
static void fail_request(struct op *op, int error)
{
    struct lock *l = lock_of(op);
    bool is_unavailable = error == ETIMEDOUT || error == EHOSTUNREACH || error == ESTALE || error == EAGAIN;

    if (l->state == LOCK_REQUESTING && !(l->is_blocking && is_unavailable))
        lock_release(l, error == EAGAIN ? ENOLCK : error);
    op_end(op);
}

/* Ends a non-blocking request that conflicts with another owner's lock. */
static void refuse_request(struct op *op)
{
    struct lock *l = lock_of(op);

    if (l->state == LOCK_REQUESTING)
        lock_release(l, EWOULDBLOCK);
    op_end(op);
}

static void repeat_request(void *lock)
{
    lock_request(lock);
}

/* Ends a request's op. If the request was canceled or the mount is stopping, the key may exist all the same. */
static void on_request_end(struct op *op)
{
    struct lock *l = lock_of(op), *base = l->base;

    l->is_busy = false;
    l->base = NULL;
    backlog_on_request_end(l);
    if (base) {
        base->is_busy = false;
        lock_resume(base);
    }
    if (l->state == LOCK_REQUESTING && l->is_blocking)
        lock_schedule(l, repeat_request, RETRY_NS);
    else if (l->state == LOCK_REQUESTING)
        lock_release(l, ETIMEDOUT);
    else
        lock_resume(l);
}

static void start_request(struct op *op);

static void explain_denial(struct locks *all)
{
    if (!all->has_explained_denial)
        log_warning("mount.shared_lock_denied",
                    "the store denied a shared lock; on etcd, grant write permission on the lock keys (see LOCKS in raftfs(8))");
    all->has_explained_denial = true;
}

/* Handles a failed or canceled request. Returns false if the caller is to process the response. */
static bool handle_failure(struct op *op, enum status st, bool has_response)
{
    struct lock *l = lock_of(op);

    if (st == ST_LEASE_NOT_FOUND) {
        if (l->lease == l->all->lease || l->base)
            session_lose(l->all);
        l->lease = 0; /* no key was made */
        session_ensure(op, start_request, fail_request);
    } else if (st == ST_PERMISSION_DENIED || st == ST_NO_SPACE || st == ST_LIMIT) {
        l->lease = 0; /* no key was made, and an attempt to delete it might be denied for ever */
        if (st == ST_PERMISSION_DENIED && l->ranges.list[0].kind == RANGE_SHARED)
            explain_denial(l->all);
        fail_request(op, st == ST_LIMIT ? ENOLCK : status_errno(st));
    } else if (!has_response) {
        if (l->base) { /* the value of its key is unknown */
            l->base->mod_rev = MOD_REV_UNKNOWN;
            l->base->is_stale = true;
        } else {
            l->may_be_queued = true;
            sweep_add(l);
        }
        fail_request(op, lease_error(st));
    } else if (l->state == LOCK_RELEASED) {
        op_end(op);
    } else {
        return false;
    }
    return true;
}

/* ---- extending a lock that the owner holds ---- */

static void on_extended(struct op *op, enum status st, struct slice response);

/* queue was read while no other op worked on the key. NULL: it was not read, and is assumed to have no other entry. */
static void send_extension(struct op *op, const struct wait_queue *queue)
{
    struct lock *l = lock_of(op), *base = l->base;
    struct slice key = buf_slice(&base->fence.key), prefix = buf_slice(&base->queue_prefix);
    CLEANUP(ranges_fini) struct ranges now = {0};
    CLEANUP(buf_fini) struct buf value = {0}, after_key = {0};
    int64_t rev = queue ? queue->rev : base->alone_rev;

    ranges_copy(&now, &base->ranges);
    ranges_set(&now, &l->ranges.list[0]);
    if (now.count > RANGES_MAX) {
        fail_request(op, ENOLCK);
        return;
    }
    base->alone_rev = !queue || queue->count == 1 ? rev : 0;
    wait_queue_entry_value(&now, true, &value);
    buf_append_slice(&after_key, key);
    buf_append_byte(&after_key, 0);
    ns_prefix_end(prefix, &op->end);
    buf_clear(&op->request);
    txn_if_mod(&op->request, key, base->mod_rev);
    txn_if_all_older(&op->request, prefix, key, rev + 1);
    txn_if_all_older(&op->request, buf_slice(&after_key), buf_slice(&op->end), rev + 1);
    for (size_t i = 0; queue && i < queue->count; i++)
        if (queue->list[i].blocks_waiter)
            txn_if_there(&op->request, queue->list[i].key);
    txn_put(&op->request, TXN_THEN, key, buf_slice(&value), base->lease);
    wait_queue_txn_read(&op->request, TXN_ELSE, prefix);
    lock_write_key(op, on_extended);
}

static void apply_extension(struct lock *l, int64_t rev)
{
    struct lock *base = l->base;

    base->mod_rev = rev;
    base->alone_rev = base->alone_rev ? rev : 0;
    if (l->state == LOCK_RELEASED || base->state == LOCK_RELEASED) {
        base->is_stale = true;
        if (l->state != LOCK_RELEASED) { /* another thread has released the whole base lock, so this one needs its own key */
            l->state = LOCK_WAITING;
            lock_schedule(l, lock_read_queue, 0);
        }
        return;
    }
    ranges_set(&base->ranges, &l->ranges.list[0]);
    base->fence.fh = l->fence.fh;
    base->fence.granted_rev = rev;
    l->is_extension = true;
    l->lease = base->lease;
    grant(l, rev);
}

static void on_extended(struct op *op, enum status st, struct slice response)
{
    struct lock *l = lock_of(op);
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);
    const struct wait_queue_entry *own, *holder;
    CLEANUP(wait_queue_fini) struct wait_queue queue = {0};

    if (r && r->succeeded) {
        apply_extension(l, r->header->revision);
        op_end(op);
        return;
    }
    if (handle_failure(op, st, r && txn_answer(r, 0)))
        return;
    wait_queue_read(&queue, txn_answer(r, 0), buf_slice(&l->base->queue_prefix));
    queue.rev = r->header->revision;
    own = wait_queue_find(&queue, buf_slice(&l->base->fence.key));
    holder = own ? wait_queue_find_holder(&queue, own->key, &l->ranges.list[0]) : NULL;
    if (!own) {
        fail_request(op, ENOLCK); /* the session ended */
    } else if (!holder) {
        send_extension(op, &queue);
    } else if (!l->is_blocking) {
        refuse_request(op);
    } else {
        wait_for(l, holder, queue.rev);
        op_end(op);
    }
}

/* ---- joining the queue ---- */

/* Continues with the queue that the transaction has read. This request or an earlier copy of it has created the entry. */
static void take_entry(struct lock *l, const Etcdserverpb__TxnResponse *r)
{
    const Etcdserverpb__RangeResponse *queue = queue_of(r);

    for (size_t i = 0; i < queue->n_kvs; i++)
        if (slice_equal(slice_of(queue->kvs[i]->key.data, queue->kvs[i]->key.len), buf_slice(&l->fence.key)))
            l->fence.create_rev = l->mod_rev = queue->kvs[i]->create_revision;
    l->may_be_queued = false;
    grant_or_wait(l, queue, r->header->revision);
}

static void on_enqueued(struct op *op, enum status st, struct slice response)
{
    struct lock *l = lock_of(op);
    const Etcdserverpb__TxnResponse *r = op_txn_response(op, &st, response);
    CLEANUP(wait_queue_fini) struct wait_queue queue = {0};

    if (r && !r->succeeded && !l->is_blocking)
        l->lease = 0; /* no key was made */
    if (handle_failure(op, st, r && queue_of(r)))
        return;
    if (r->succeeded || l->is_blocking) {
        take_entry(l, r);
        op_end(op);
        return;
    }
    wait_queue_read(&queue, queue_of(r), buf_slice(&l->queue_prefix));
    if (wait_queue_find_conflict(&queue, buf_slice(&l->fence.key), &l->ranges.list[0])) {
        refuse_request(op);
        return;
    }
    if (queue_of(r)->more)
        l->needs_whole_queue = true;
    else
        l->alone_rev = r->header->revision;
    start_request(op);
}

/* Returns whether an earlier request may have created the lock's key in the current session. */
static bool is_repeated(const struct lock *l)
{
    return l->may_be_queued && l->lease && l->lease == l->all->lease;
}

static void add_queue_read(struct op *op, enum txn_branch b, bool is_excerpt)
{
    struct slice prefix = buf_slice(&lock_of(op)->queue_prefix);

    if (is_excerpt)
        wait_queue_txn_read_excerpt(&op->request, b, prefix, 0);
    else
        wait_queue_txn_read(&op->request, b, prefix);
}

static void enqueue(struct op *op)
{
    struct lock *l = lock_of(op);
    struct slice prefix = buf_slice(&l->queue_prefix);
    CLEANUP(buf_fini) struct buf value = {0};

    if (!is_repeated(l))
        wait_queue_entry_key(prefix, (uint64_t)l->all->lease, l->owner, ++l->all->last_number, &l->fence.key);
    l->lease = l->all->lease;
    wait_queue_entry_value(&l->ranges, false, &value);
    ns_prefix_end(prefix, &op->end);
    buf_clear(&op->request);
    if (l->is_blocking) /* a later copy of this request must not overwrite the entry */
        txn_if_create(&op->request, buf_slice(&l->fence.key), slice_of(NULL, 0), 0);
    else /* no entry conflicted at alone_rev, and none may have been added since */
        txn_if_all_older(&op->request, prefix, buf_slice(&op->end), l->alone_rev + 1);
    txn_put(&op->request, TXN_THEN, buf_slice(&l->fence.key), buf_slice(&value), l->lease);
    /* A new entry is the newest one. A non-blocking request adds it only if it is granted, and is refused for any conflicting entry. */
    add_queue_read(op, TXN_THEN, l->is_blocking && reads_excerpt(l));
    add_queue_read(op, TXN_ELSE, !l->is_blocking && reads_excerpt(l));
    lock_write_key(op, on_enqueued);
}

static void begin_extension(struct op *op)
{
    send_extension(op, NULL);
}

static void wait_for_offline_lock(struct op *op)
{
    struct lock *l = lock_of(op);

    if (!l->is_blocking) {
        refuse_request(op);
        return;
    }
    l->state = LOCK_WAITING;
    lock_schedule(l, lock_read_queue, RETRY_NS);
    op_end(op);
}

static void start_request(struct op *op)
{
    struct lock *l = lock_of(op), *base = l->base;

    if (l->state == LOCK_RELEASED) {
        op_end(op);
        return;
    }
    if (is_repeated(l)) {
        enqueue(op);
        return;
    }
    l->may_be_queued = false;
    l->lease = 0;
    if (!base && l->is_fcntl)
        while ((base = lock_next_of(l->all, base, l->fence.fh, l->owner)) && base->is_offline)
            continue; /* it has no key to extend */
    if (conflicts_with_offline_lock(l)) {
        wait_for_offline_lock(op);
    } else if (!base) {
        enqueue(op);
    } else if (base->state == LOCK_LOST) {
        fail_request(op, ENOLCK); /* until the owner has unlocked everything that it lost */
    } else if (base->is_busy) {
        if (!op_pause(op, start_request))
            fail_request(op, ETIMEDOUT);
    } else {
        l->base = base;
        base->is_busy = true;
        /* A downgrade lets other processes read what the owner has written. */
        if (ranges_find_conflict(&base->ranges, &l->ranges.list[0]))
            lock_commit_writes(op, begin_extension);
        else
            send_extension(op, NULL);
    }
}

void lock_send_request(struct lock *l)
{
    l->is_busy = true;
    session_ensure(lock_op_new(l, "lock", on_request_end), start_request, fail_request);
}

void lock_request(struct lock *l)
{
    lock_cancel_wait(l);
    l->state = LOCK_REQUESTING;
    l->is_extension = false;
    if (!l->may_be_queued)
        l->lease = 0;
    if (!offline_take_request(l) && !backlog_take_request(l))
        lock_send_request(l);
}
