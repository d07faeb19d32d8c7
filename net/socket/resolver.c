/* SPDX-License-Identifier: Apache-2.0 */
/* Lookups, and the threads that they run on. */
#include "net/socket/resolver.h"

#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/invariant.h"
#include "common/limits.h"
#include "common/mem.h"

#define LAST_RESULTS_MAX ((size_t)MEMBERS_MAX * MEMBER_URLS_MAX) /* 2.4 KiB each */

/* What a thread and the loop share; whoever lets go of it last frees it. */
struct lookup {
    atomic_int holders;
    int event_fd; /* readable: the rest is there, and the loop's */
    resolver_look_up_fn look_up_fn;
    struct url url;
    struct url_addresses found;
    enum status status;
    struct error error;
};

/* A name that is being looked up; the loop's. */
struct resolver_name {
    struct resolver *resolver;
    struct lookup *lookup;
    struct loop_watch *watch;
    TAILQ_HEAD(, resolver_wait) waits;
    TAILQ_ENTRY(resolver_name) link;
};

struct resolver {
    struct loop *loop;
    resolver_look_up_fn look_up_fn;
    TAILQ_HEAD(, resolver_name) names;
    unsigned count;
};

/* The last successful lookup of each name, by any resolver. In a full list, a new name replaces the one that was added first. */
static struct {
    pthread_mutex_t lock;
    struct last_result {
        char host[sizeof((struct url *)0)->host];
        struct url_addresses found;
    } *list;
    size_t count, cap, oldest;
} last = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The caller holds last.lock. */
static struct last_result *find_last_result(const char *host)
{
    for (size_t i = 0; i < last.count; i++)
        if (last.list[i].found.count && strcmp(last.list[i].host, host) == 0)
            return &last.list[i];
    return NULL;
}

/* The caller holds last.lock, and fills in the result. */
static struct last_result *add_last_result(void)
{
    if (last.count == LAST_RESULTS_MAX)
        return &last.list[last.oldest++ % LAST_RESULTS_MAX];
    last.list = mem_grow(last.list, &last.cap, last.count + 1, sizeof *last.list);
    return &last.list[last.count++];
}

static void remember(const struct lookup *l)
{
    struct last_result *r;

    pthread_mutex_lock(&last.lock);
    r = find_last_result(l->url.host);
    if (!r)
        r = add_last_result();
    memcpy(r->host, l->url.host, sizeof r->host);
    r->found = l->found;
    pthread_mutex_unlock(&last.lock);
}

static void lookup_let_go(struct lookup *l)
{
    if (atomic_fetch_sub(&l->holders, 1) != 1)
        return;
    close(l->event_fd);
    free(l);
}

static void *lookup_main(void *arg)
{
    static const uint64_t one = 1;
    struct lookup *l = arg;

    l->status = l->look_up_fn(&l->url, &l->found, &l->error);
    if (l->status == ST_OK)
        remember(l);
    if (write(l->event_fd, &one, sizeof one) != sizeof one)
        INVARIANT(false); /* the only one that ever is */
    lookup_let_go(l);
    return NULL;
}

/* Its signals are the loop's thread's, but for the one that tells of a refused system call: blocked it would end the process. */
static int lookup_start(struct lookup *l)
{
    sigset_t all, before;
    pthread_attr_t attr;
    pthread_t thread;
    int error;

    sigfillset(&all);
    sigdelset(&all, SIGSYS);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pthread_attr_init(&attr);
    pthread_attr_setdetachstate(&attr, PTHREAD_CREATE_DETACHED);
    error = pthread_create(&thread, &attr, lookup_main, l);
    pthread_attr_destroy(&attr);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return error;
}

static void name_forget(struct resolver_name *n)
{
    TAILQ_REMOVE(&n->resolver->names, n, link);
    n->resolver->count--;
    loop_watch_free(n->watch);
}

static void name_free(struct resolver_name *n)
{
    lookup_let_go(n->lookup);
    free(n);
}

static void set_port(struct sockaddr_storage *address, uint16_t port)
{
    if (address->ss_family == AF_INET)
        ((struct sockaddr_in *)address)->sin_port = htons(port);
    else if (address->ss_family == AF_INET6)
        ((struct sockaddr_in6 *)address)->sin6_port = htons(port);
}

bool resolver_recall(const struct url *url, struct url_addresses *ret_addresses)
{
    const struct last_result *r;

    pthread_mutex_lock(&last.lock);
    r = find_last_result(url->host);
    if (r)
        *ret_addresses = r->found;
    pthread_mutex_unlock(&last.lock);
    for (unsigned i = 0; r && i < ret_addresses->count; i++)
        set_port(&ret_addresses->list[i].address, url->port);
    return r != NULL;
}

bool resolver_use_recalled(struct resolver_wait *w, const struct url *url)
{
    struct url_addresses found;

    if (!resolver_recall(url, &found))
        return false;
    resolver_cancel(w);
    w->found = found;
    w->port = url->port;
    resolver_next(w);
    return true;
}

bool resolver_has_next(const struct resolver_wait *w)
{
    return w->told < w->found.count;
}

void resolver_next(struct resolver_wait *w)
{
    unsigned i = w->told++;

    INVARIANT(i < w->found.count);
    set_port(&w->found.list[i].address, w->port);
    w->found_fn(w->arg, &w->found.list[i].address, w->found.list[i].len, NULL);
}

static void name_on_found(void *arg, int events)
{
    struct resolver_name *n = arg;
    struct lookup *l = n->lookup;
    struct resolver_wait *w;
    uint64_t count;

    (void)events;
    if (read(l->event_fd, &count, sizeof count) != sizeof count)
        return;
    name_forget(n); /* whoever asks from now on asks anew */
    while ((w = TAILQ_FIRST(&n->waits))) {
        TAILQ_REMOVE(&n->waits, w, link);
        w->name = NULL;
        if (l->status == ST_OK) {
            w->found = l->found;
            resolver_next(w);
        } else {
            w->found_fn(w->arg, NULL, 0, l->error.text);
        }
    }
    name_free(n);
}

/* NULL: why is in ret_error. */
static struct resolver_name *name_start(struct resolver *r, const struct url *url, struct error *ret_error)
{
    struct resolver_name *n;
    struct lookup *l;
    int fd, error;

    if (r->count >= RESOLVER_NAMES_MAX) {
        (void)error_set(ret_error, ST_LIMIT, "cannot resolve %s: %u DNS lookups are already in progress; check the name servers", url->host,
                        r->count);
        return NULL;
    }
    fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (fd < 0) {
        (void)error_set(ret_error, ST_IO, "cannot start a DNS lookup: eventfd: %s", strerror(errno));
        return NULL;
    }
    l = mem_zero(sizeof *l);
    atomic_init(&l->holders, 2);
    l->event_fd = fd;
    l->look_up_fn = r->look_up_fn;
    l->url = *url;
    error = lookup_start(l);
    if (error) {
        (void)error_set(ret_error, ST_IO, "cannot resolve %s: cannot start a thread: %s", url->host, strerror(error));
        close(fd);
        free(l);
        return NULL;
    }
    n = mem_zero(sizeof *n);
    n->resolver = r;
    n->lookup = l;
    TAILQ_INIT(&n->waits);
    TAILQ_INSERT_TAIL(&r->names, n, link);
    r->count++;
    n->watch = loop_watch_new(r->loop, fd, name_on_found, n);
    loop_watch_want(n->watch, LOOP_READ);
    return n;
}

struct resolver *resolver_new(struct loop *l, resolver_look_up_fn look_up_fn)
{
    struct resolver *r = mem_zero(sizeof *r);

    r->loop = l;
    r->look_up_fn = look_up_fn;
    TAILQ_INIT(&r->names);
    return r;
}

void resolver_free(struct resolver *r)
{
    struct resolver_name *n;
    struct resolver_wait *w;

    if (!r)
        return;
    while ((n = TAILQ_FIRST(&r->names))) {
        TAILQ_FOREACH(w, &n->waits, link)
            w->name = NULL;
        name_forget(n);
        name_free(n);
    }
    free(r);
}

void resolver_find(struct resolver *r, struct resolver_wait *w, const struct url *url)
{
    struct sockaddr_storage address;
    struct resolver_name *n;
    struct error error;
    socklen_t len;

    resolver_cancel(w);
    if (url_address(url, &address, &len, &error) == ST_OK) {
        w->found_fn(w->arg, &address, len, NULL);
        return;
    }
    TAILQ_FOREACH(n, &r->names, link)
        if (strcmp(n->lookup->url.host, url->host) == 0)
            break;
    if (!n)
        n = name_start(r, url, &error);
    if (!n) {
        w->found_fn(w->arg, NULL, 0, error.text);
        return;
    }
    w->name = n;
    w->port = url->port;
    TAILQ_INSERT_TAIL(&n->waits, w, link);
}

void resolver_cancel(struct resolver_wait *w)
{
    if (w->name)
        TAILQ_REMOVE(&w->name->waits, w, link);
    w->name = NULL;
    w->found.count = w->told = 0;
}
