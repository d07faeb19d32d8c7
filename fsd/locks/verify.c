/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares each granted lock with its queue, while writes wait (fsd/client/history.h). A backup may be older than the lock's key, than
 * some of its ranges, or than the release of the entry that it waited for. Such a lock is lost.
 *
 * Lock keys are outside of the mount's watch, so the mount may not notice a restore that loses only them. The locks are therefore verified
 * on every new connection.
 */
#include "fsd/client/history.h"
#include "fsd/client/store.h"
#include "fsd/client/watch.h"
#include "fsd/locks/lock.h"

#include "common/cleanup.h"
#include "fskeys/call.h"

static bool needs_check(const struct lock *l)
{
    bool has_own_key = l->lease && !l->is_offline && !l->is_extension;

    return has_own_key && (l->state == LOCK_GRANTED || l->fence.is_active);
}

void verify_cancel(struct lock *l)
{
    if (!l->check)
        return;
    grpc_cancel(l->check);
    l->check = NULL;
    history_release(l->all->fs);
}

/* A definite rejection leaves the lock as it is, because the store still checks the fence of each write. */
static void finish(struct lock *l, enum status st)
{
    if (store_may_recover(st) || st == ST_TOO_MANY_REQUESTS)
        history_recheck(l->all->fs);
    history_release(l->all->fs);
}

static void on_deleted(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lock *l = arg;

    (void)message;
    (void)text;
    l->check = NULL;
    finish(l, st);
}

/* The holder's fence fails only when the key is gone. */
static void delete_key(struct lock *l)
{
    Etcdserverpb__DeleteRangeRequest r = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    CLEANUP(buf_fini) struct buf request = {0};

    r.key = (ProtobufCBinaryData){.len = buf_len(&l->fence.key), .data = l->fence.key.data + l->fence.key.start};
    store_pack(&r.base, &request);
    history_hold(l->all->fs);
    l->check = store_call(l->all->fs, PATH_DELETE, buf_slice(&request), on_deleted, l);
}

/*
 * Two differences have other causes too, and count only after a known restore: a later entry blocks the lock if it was granted offline, and
 * the key lacks ranges while a downgrade is in flight.
 */
static bool holds_lock(const struct lock *l, const struct wait_queue *queue, const struct wait_queue_entry *own)
{
    const struct wait_queue_entry *blocker = own ? wait_queue_blocker(queue, own) : NULL;

    if (!own || own->create_rev != l->fence.create_rev || l->state == LOCK_LOST)
        return false;
    if (blocker && (blocker->create_rev < own->create_rev || l->all->was_restored))
        return false;
    return ranges_cover(&own->ranges, &l->ranges) || (l->is_busy && !l->all->was_restored);
}

/* Rewrites a key that has an earlier value, which may cover ranges that were unlocked since. */
static void adopt_key(struct lock *l, const Etcdserverpb__RangeResponse *r, const struct wait_queue_entry *own)
{
    for (size_t i = 0; i < r->n_kvs; i++)
        if (slice_equal(slice_of(r->kvs[i]->key.data, r->kvs[i]->key.len), own->key))
            l->mod_rev = r->kvs[i]->mod_revision;
    if (l->state != LOCK_HELD || ranges_cover(&l->ranges, &own->ranges))
        return;
    l->is_stale = true;
    if (!l->is_busy)
        lock_resume(l);
}

/* The caller does not know of the grant yet, so the request can wait again. */
static void withdraw_grant(struct lock *l)
{
    if (!l->is_blocking) {
        lock_release(l, EWOULDBLOCK);
        return;
    }
    l->state = LOCK_WAITING;
    lock_schedule(l, lock_read_queue, 0);
}

static void compare(struct lock *l, const Etcdserverpb__RangeResponse *r)
{
    CLEANUP(wait_queue_fini) struct wait_queue queue = {0};
    const struct wait_queue_entry *own;

    wait_queue_read(&queue, r, buf_slice(&l->queue_prefix));
    own = wait_queue_find(&queue, buf_slice(&l->fence.key));
    if (holds_lock(l, &queue, own)) {
        adopt_key(l, r, own);
    } else if (l->state == LOCK_GRANTED) {
        withdraw_grant(l);
    } else {
        if (l->state == LOCK_HELD)
            lock_lose(l, l->all->was_restored ? "the restored store does not have it" : "the store no longer has it");
        if (own)
            delete_key(l);
    }
}

static void on_queue(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lock *l = arg;
    CLEANUP(response_cleanup) Etcdserverpb__RangeResponse *r = call_decode(st, message, &etcdserverpb__range_response__descriptor);
    bool is_outdated = l->mod_rev != l->checked_mod_rev && l->mod_rev != MOD_REV_UNKNOWN; /* by a write that was already in flight */
    bool is_usable = r && r->header && !is_outdated;

    (void)text;
    l->check = NULL;
    if (is_usable && needs_check(l))
        compare(l, r);
    finish(l, st);
}

static void on_history_known(struct fs *fs, bool was_restored)
{
    struct locks *all = fs->locks;
    struct lock *l;

    all->was_restored = was_restored;
    TAILQ_FOREACH (l, &all->list, link) {
        verify_cancel(l);
        if (!needs_check(l))
            continue;
        history_hold(fs);
        l->checked_mod_rev = l->mod_rev;
        l->check = lock_request_queue(l, on_queue);
    }
    all->may_have_strays = all->lease != 0;
    sweep_run(all);
}

static void on_restore(struct fs *fs)
{
    struct lock *l;

    TAILQ_FOREACH (l, &fs->locks->list, link) {
        verify_cancel(l);
        l->alone_rev = l->fence.granted_rev = 0;
    }
}

/* A grant may need a progress notification although nothing is written any more. See watch_is_at_with_attributes(). */
static void on_open(struct fs *fs)
{
    if (!fs->store->reports_sizes && !TAILQ_EMPTY(&fs->locks->list))
        watch_require_progress(fs);
}

const struct subscriber locks_subscriber = {
    .on_open = on_open,
    .on_caught_up = lock_wake_granted,
    .on_restore = on_restore,
    .on_history_known = on_history_known,
};
