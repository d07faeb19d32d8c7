/* SPDX-License-Identifier: Apache-2.0 */
/* The invalidation thread. */
#include "fsd/inode/notify.h"

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>
#include <sys/uio.h>
#include <time.h>
#include <uthash.h>

#include "common/clock.h"
#include "common/invariant.h"
#include "common/mem.h"
#include "fsd/fs.h"
#include "net/event/loop.h"

#ifndef FUSE_EXPIRE_ONLY
#define FUSE_EXPIRE_ONLY 1u /* protocol 7.38 */
#endif
#define END_WAIT_MS_MAX 250u /* a write that takes longer is blocked in the kernel, and no longer needs its descriptor */
#define THREADS_MAX 16u      /* of one notifier; all but one wait for a directory each */

/* Of notify_kernel, on all threads. A process serves one mount. */
static atomic_uint running_calls;
static atomic_bool has_ended;

struct notice {
    STAILQ_ENTRY(notice) link;
    UT_hash_handle waiting;
    uint64_t number;
    bool is_delivered; /* by notifier_deliver(); a late copy would only make the kernel ignore newer replies */
    size_t tag_len;
    struct {
        uint64_t ino; /* of a name: its directory */
        uint64_t kind;
        char name[];
    } tag;
};
STAILQ_HEAD(notice_list, notice);

struct sender {
    struct notifier *notifier; /* NULL: there is no thread to join */
    pthread_t thread;
    struct notice *current;     /* in delivery, or NULL */
    struct notice_list backlog; /* of a bypassed sender: the later names in its directory */
};

struct notifier {
    notify_fn deliver;
    void *arg;
    struct sender senders[THREADS_MAX];
    struct sender *active; /* serves the list; the others are bypassed, and end with their backlog */
    uint64_t suspected;    /* the notice in delivery at the last notifier_bypass() */
    pthread_mutex_t lock;
    pthread_cond_t arrived;
    struct notice_list list;
    struct notice *waiting; /* the list and the backlogs, by tag */
    uint64_t last;
    uint64_t flushed;        /* the last number that notifier_flush_attributes has handled */
    _Atomic uint64_t done;
    _Atomic uint64_t passed; /* like done, without the notices of bypassed senders */
    uint64_t awaited;
    struct loop_wake *wake; /* when that is done; NULL: nobody waits */
    bool stopping;
};

/*
 * struct fuse_notify_inval_entry_out, whose padding became flags in protocol 7.38. Written by hand: the function
 * for it in libfuse takes five arguments in 3.14.0 and four after it.
 */
static bool expire(struct fuse_session *session, uint64_t parent, struct slice name)
{
    struct {
        uint64_t parent;
        uint32_t name_len, flags;
    } out = {.parent = parent, .name_len = (uint32_t)name.len, .flags = FUSE_EXPIRE_ONLY};
    struct fuse_out_header header = {.len = (uint32_t)(sizeof header + sizeof out + name.len + 1),
                                     .error = FUSE_NOTIFY_INVAL_ENTRY};
    static const char end[1] = {0};
    struct iovec parts[] = {{&header, sizeof header},
                            {&out, sizeof out},
                            {(uint8_t *)(uintptr_t)name.data, name.len},
                            {(char *)(uintptr_t)end, 1}};

    return writev(fuse_session_fd(session), parts, 4) >= 0;
}

/*
 * The last cached page is padded with zeros, which the larger size would turn into data. The page of the stored byte is dropped too. If the
 * kernel's size is too large, readahead would skip that page, and take the start of the next one for the end of the file.
 */
static void extend(struct fuse_session *session, uint64_t ino, struct slice argument)
{
    struct fuse_bufvec data = FUSE_BUFVEC_INIT(1);
    struct notice_extension e;
    uint8_t byte;

    memcpy(&e, argument.data, sizeof e);
    byte = (uint8_t)e.last_byte;
    data.buf[0].mem = &byte;
    fuse_lowlevel_notify_inval_inode(session, ino, 0, 0);
    fuse_lowlevel_notify_store(session, ino, (off_t)e.size - 1, &data, FUSE_BUF_NO_SPLICE);
    fuse_lowlevel_notify_inval_inode(session, ino, (off_t)e.size - 1, 1);
}

/* Errors mean that the kernel does not know it, or that the mount is gone: both are fine. */
static void write_notice(struct fuse_session *session, enum notice_kind kind, uint64_t ino, struct slice name)
{
    switch (kind) {
    case NOTICE_ATTR:
        fuse_lowlevel_notify_inval_inode(session, ino, -1, 0); /* never waits for pages */
        break;
    case NOTICE_LISTING:
        fuse_lowlevel_notify_inval_inode(session, ino, 0, 0);
        break;
    case NOTICE_EXPIRE:
        expire(session, ino, name);
        break;
    case NOTICE_EXPIRE_RETRIED:
        if (!expire(session, ino, name))
            expire(session, ino, name);
        break;
    case NOTICE_NAME:
        fuse_lowlevel_notify_inval_entry(session, ino, (const char *)name.data, name.len);
        break;
    case NOTICE_EXTEND:
        extend(session, ino, name);
        break;
    }
}

void notify_kernel(void *arg, enum notice_kind kind, uint64_t ino, struct slice name)
{
    atomic_fetch_add(&running_calls, 1);
    if (!atomic_load(&has_ended))
        write_notice(arg, kind, ino, name);
    atomic_fetch_sub(&running_calls, 1);
}

void notify_kernel_end(void)
{
    atomic_store(&has_ended, true);
    for (unsigned ms = 0; atomic_load(&running_calls) && ms < END_WAIT_MS_MAX; ms++)
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}

static struct notice *take_first(struct notifier *n, struct notice_list *list)
{
    struct notice *what = STAILQ_FIRST(list);

    if (what) {
        STAILQ_REMOVE_HEAD(list, link);
        HASH_DELETE(waiting, n->waiting, what);
    }
    return what;
}

static bool is_of_inode(const struct notice *what)
{
    return what->tag.kind == NOTICE_ATTR || what->tag.kind == NOTICE_LISTING;
}

static void tell_who_waits(struct notifier *n)
{
    if (!n->wake || !notifier_is_done(n, n->awaited))
        return;
    loop_wake_send(n->wake);
    n->wake = NULL;
}

static bool is_of_name(const struct notice *what)
{
    return what->tag.kind == NOTICE_EXPIRE || what->tag.kind == NOTICE_EXPIRE_RETRIED || what->tag.kind == NOTICE_NAME;
}

/* Returns the bypassed sender that waits for the lock which this notice needs, or NULL. */
static struct sender *find_blocked(struct notifier *n, const struct notice *what)
{
    for (struct sender *s = n->senders; is_of_name(what) && s < n->senders + THREADS_MAX; s++)
        if (s->current && s->current->tag.ino == what->tag.ino)
            return s;
    return NULL;
}

static struct notice *take_next(struct notifier *n, struct sender *s)
{
    struct sender *blocked;
    struct notice *what;

    if (s != n->active)
        return take_first(n, &s->backlog);
    while ((what = STAILQ_FIRST(&n->list)) && (blocked = find_blocked(n, what))) {
        STAILQ_REMOVE_HEAD(&n->list, link);
        STAILQ_INSERT_TAIL(&blocked->backlog, what, link);
    }
    return take_first(n, &n->list);
}

/* A notice counts as done only when all earlier ones are. */
static void update_done(struct notifier *n)
{
    uint64_t oldest = STAILQ_EMPTY(&n->list) ? n->last + 1 : STAILQ_FIRST(&n->list)->number;

    if (n->active->current)
        oldest = n->active->current->number;
    atomic_store(&n->passed, oldest - 1);
    for (const struct sender *s = n->senders; s < n->senders + THREADS_MAX; s++)
        if (s->current && s->current->number < oldest)
            oldest = s->current->number;
    atomic_store(&n->done, oldest - 1);
    tell_who_waits(n);
}

static void *sender_main(void *arg)
{
    struct sender *s = arg;
    struct notifier *n = s->notifier;
    struct notice *what;

    pthread_mutex_lock(&n->lock);
    while (!n->stopping) {
        what = s->current = take_next(n, s);
        update_done(n);
        if (!what && s != n->active)
            break;
        if (!what) {
            pthread_cond_wait(&n->arrived, &n->lock);
            continue;
        }
        pthread_mutex_unlock(&n->lock);
        if (!what->is_delivered)
            n->deliver(n->arg, (enum notice_kind)what->tag.kind, what->tag.ino,
                       slice_of(what->tag.name, what->tag_len - sizeof what->tag));
        pthread_mutex_lock(&n->lock);
        s->current = NULL;
        free(what);
    }
    pthread_mutex_unlock(&n->lock);
    return NULL;
}

/* Gives the list to a new thread, if one can be started. The caller holds the lock. */
static void start_sender(struct notifier *n)
{
    for (struct sender *s = n->senders; s < n->senders + THREADS_MAX; s++) {
        if (s->current)
            continue;
        if (s->notifier)
            pthread_join(s->thread, NULL);
        s->notifier = n;
        STAILQ_INIT(&s->backlog);
        if (pthread_create(&s->thread, NULL, sender_main, s) == 0)
            n->active = s;
        else
            s->notifier = NULL;
        return;
    }
}

bool notifier_bypass(struct notifier *n)
{
    const struct notice *what;
    bool is_blocked = false;

    pthread_mutex_lock(&n->lock);
    what = n->active->current;
    if (what && is_of_name(what) && what->number == n->suspected)
        start_sender(n);
    n->suspected = what ? what->number : 0;
    for (const struct sender *s = n->senders; s < n->senders + THREADS_MAX; s++)
        is_blocked |= s->current && s != n->active;
    pthread_mutex_unlock(&n->lock);
    return is_blocked;
}

struct notifier *notifier_start(notify_fn deliver, void *arg)
{
    struct notifier *n = mem_zero(sizeof *n);

    n->deliver = deliver;
    n->arg = arg;
    pthread_mutex_init(&n->lock, NULL);
    pthread_cond_init(&n->arrived, NULL);
    STAILQ_INIT(&n->list);
    pthread_mutex_lock(&n->lock);
    start_sender(n);
    pthread_mutex_unlock(&n->lock);
    INVARIANT(n->active);
    return n;
}

uint64_t notifier_queue(struct notifier *n, enum notice_kind kind, uint64_t ino, struct slice name)
{
    struct notice *what = mem_zero(sizeof *what + name.len + 1), *same;
    uint64_t number;

    what->tag.ino = ino;
    what->tag.kind = kind;
    what->tag_len = sizeof what->tag + name.len;
    if (name.len)
        memcpy(what->tag.name, name.data, name.len);
    pthread_mutex_lock(&n->lock);
    HASH_FIND(waiting, n->waiting, &what->tag, what->tag_len, same);
    if (same) {
        number = same->number;
        same->is_delivered = false;
        free(what);
    } else {
        number = what->number = ++n->last;
        STAILQ_INSERT_TAIL(&n->list, what, link);
        HASH_ADD_KEYPTR(waiting, n->waiting, &what->tag, what->tag_len, what);
    }
    pthread_mutex_unlock(&n->lock);
    pthread_cond_signal(&n->arrived); /* after the unlock, or the thread would wake only to wait for the lock */
    return number;
}

void notifier_deliver(struct notifier *n, enum notice_kind kind, uint64_t ino)
{
    const uint64_t tag[] = {ino, kind};
    struct notice *same;

    pthread_mutex_lock(&n->lock);
    HASH_FIND(waiting, n->waiting, tag, sizeof tag, same);
    if (same)
        same->is_delivered = true;
    pthread_mutex_unlock(&n->lock);
    n->deliver(n->arg, kind, ino, slice_of(NULL, 0));
}

bool notifier_is_done(const struct notifier *n, uint64_t number)
{
    return atomic_load(&n->done) >= number;
}

bool notifier_has_passed(const struct notifier *n, uint64_t number)
{
    return atomic_load(&n->passed) >= number;
}

void notifier_await(struct notifier *n, uint64_t number, struct loop_wake *wake)
{
    pthread_mutex_lock(&n->lock);
    if (!n->wake || number < n->awaited)
        n->awaited = number;
    n->wake = wake;
    tell_who_waits(n);
    pthread_mutex_unlock(&n->lock);
}

uint64_t notifier_flush_attributes(struct notifier *n)
{
    const struct notice *what;
    uint64_t done = atomic_load(&n->done);

    pthread_mutex_lock(&n->lock);
    what = n->active->current;
    if (what && is_of_inode(what))
        n->deliver(n->arg, NOTICE_ATTR, what->tag.ino, slice_of(NULL, 0));
    STAILQ_FOREACH (what, &n->list, link)
        if (what->number > n->flushed && is_of_inode(what))
            n->deliver(n->arg, NOTICE_ATTR, what->tag.ino, slice_of(NULL, 0));
    n->flushed = n->last;
    pthread_mutex_unlock(&n->lock);
    return done;
}

void notifier_stop(struct notifier *n)
{
    struct notice *what;

    if (!n)
        return;
    pthread_mutex_lock(&n->lock);
    n->stopping = true;
    pthread_cond_signal(&n->arrived);
    pthread_mutex_unlock(&n->lock);
    for (struct sender *s = n->senders; s < n->senders + THREADS_MAX; s++) {
        if (!s->notifier)
            continue;
        pthread_join(s->thread, NULL);
        STAILQ_CONCAT(&n->list, &s->backlog);
    }
    while ((what = take_first(n, &n->list)))
        free(what);
    pthread_cond_destroy(&n->arrived);
    pthread_mutex_destroy(&n->lock);
    free(n);
}
