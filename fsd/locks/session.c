/* SPDX-License-Identifier: Apache-2.0 */
/* The session: the lease that all lock keys of a mount are attached to. */
#include "fsd/locks/lock.h"

#include <errno.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/log.h"
#include "common/mem.h"
#include "fskeys/call.h"
#include "fskeys/renewal.h"

struct session_request {
    struct lock *l; /* must be first, for lock_of() */
    void (*then)(struct op *op);
    void (*failed)(struct op *op, int error);
};

_Static_assert(SESSION_TTL_S == 10, "session_lose() logs the TTL");

void lock_lose(struct lock *l, const char *cause)
{
    log_error("mount.lock_lost", "a lock was lost because %s; the holder's writes fail with ENOLCK until it closes the lock file pid=%d",
              cause, (int)l->fence.process);
    l->state = LOCK_LOST;
    fence_lose(l->all->fs, &l->fence);
}

void session_lose(struct locks *all)
{
    struct lock *l;

    all->lease = 0;
    TAILQ_FOREACH (l, &all->list, link) {
        if (l->state == LOCK_WAITING)
            lock_schedule(l, lock_read_queue, 0); /* it queues again */
        if (l->state == LOCK_HELD && !l->is_offline)
            lock_lose(l, "its 10 s lease ended");
    }
}

static void on_renewed(void *arg, enum status st, struct slice message, struct slice text)
{
    struct locks *all = arg;
    CLEANUP(response_cleanup)
    Etcdserverpb__LeaseKeepAliveResponse *r = call_decode(st, message, &etcdserverpb__lease_keep_alive_response__descriptor);

    (void)text;
    all->renewals--;
    if (!r && st != ST_CANCELED && !all->renewals)
        loop_timer_set(all->fs->loop, &all->renew, renewal_retry_ns(SESSION_TTL_S, all->renew.at_ns, loop_now_ns(all->fs->loop)));
    if (r && !r->ttl && r->id == all->lease)
        session_lose(all);
}

/* Renews the session. A session without locks is left to expire. */
static void on_renewal(void *arg)
{
    struct locks *all = arg;
    struct fs *fs = all->fs;
    Etcdserverpb__LeaseKeepAliveRequest r = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
    CLEANUP(buf_fini) struct buf request = {0};

    if (TAILQ_EMPTY(&all->list))
        all->lease = 0;
    sweep_run(all);
    if (!all->lease)
        return;
    r.id = all->lease;
    store_pack(&r.base, &request);
    store_call(fs, PATH_LEASE_KEEP_ALIVE, buf_slice(&request), on_renewed, all);
    all->renewals++;
    loop_timer_set(fs->loop, &all->renew, renewal_next_ns(SESSION_TTL_S, loop_now_ns(fs->loop)));
}

static void on_session(struct op *op, enum status st, struct slice response)
{
    struct locks *all = op->fs->locks;
    const struct session_request *f = op->own;
    const Etcdserverpb__LeaseGrantResponse *r = op_decode(op, st, response, &etcdserverpb__lease_grant_response__descriptor);

    if (!r) {
        f->failed(op, lease_response_error(st));
        return;
    }
    if (!all->lease) { /* otherwise a concurrent request won, and this lease expires unused */
        all->lease = r->id;
        loop_timer_set(op->fs->loop, &all->renew, renewal_next_ns(SESSION_TTL_S, loop_now_ns(op->fs->loop)));
    }
    f->then(op);
}

void session_ensure(struct op *op, void (*then)(struct op *op), void (*failed)(struct op *op, int error))
{
    Etcdserverpb__LeaseGrantRequest session = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    struct lock *l = lock_of(op);

    if (op->fs->locks->lease) {
        then(op);
        return;
    }
    *(struct session_request *)op_own(op, sizeof(struct session_request)) =
        (struct session_request){.l = l, .then = then, .failed = failed};
    session.ttl = SESSION_TTL_S;
    session.for_locks = true;
    op_call_message(op, PATH_LEASE_GRANT, &session.base, on_session);
}

/* ---- start and stop ---- */

void locks_start(struct fs *fs)
{
    fs->locks = mem_zero(sizeof *fs->locks);
    fs->locks->fs = fs;
    TAILQ_INIT(&fs->locks->list);
    TAILQ_INIT(&fs->locks->suspects);
    TAILQ_INIT(&fs->locks->backlog);
    TAILQ_INIT(&fs->fences->list);
    loop_timer_init(&fs->locks->renew, on_renewal, fs->locks);
    loop_timer_init(&fs->locks->register_offline, offline_register_all, fs->locks);
    loop_timer_init(&fs->locks->send_backlog, backlog_send, fs->locks);
}

void locks_release_all(struct fs *fs)
{
    struct lock *l, *next;

    for (l = TAILQ_FIRST(&fs->locks->list); l; l = next) {
        next = TAILQ_NEXT(l, link);
        if (l->state != LOCK_RELEASED)
            lock_release(l, EINTR);
    }
}

void locks_stop(struct fs *fs)
{
    loop_timer_cancel(fs->loop, &fs->locks->renew);
    loop_timer_cancel(fs->loop, &fs->locks->register_offline);
    loop_timer_cancel(fs->loop, &fs->locks->send_backlog);
    sweep_clear(fs->locks);
    free(fs->locks);
}
