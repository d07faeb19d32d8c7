/* SPDX-License-Identifier: Apache-2.0 */
#include "net/socket/dialer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/mem.h"
#include "net/socket/resolver.h"
#include "net/socket/socket.h"

#define BACKOFF_MIN_NS (20 * NS_PER_MS)
#define RESOLVE_INTERVAL_NS NS_PER_S /* before a name is resolved again */
#define POSTPONE_NS NS_PER_S         /* longer than a round trip by satellite */
#define ATTEMPTS_PER_ENDPOINT ((unsigned)(DIALER_ATTEMPT_NS / DIALER_INTERVAL_NS))

/* An endpoint. */
struct target {
    struct dialer *dialer;
    const struct url *url;
    struct resolver_wait wait;
    int64_t resolved_ns; /* when the last lookup started; 0: never */
    bool has_result;     /* a lookup has ended, or the URL needs none */
    struct url_addresses addresses;
    unsigned next; /* index of the address to try next */
    struct error failure;
    enum dial_failure failure_kind;
    int64_t postponed_ns; /* 0: never */
};

/* A connect(2) in progress. */
struct attempt {
    struct dialer *dialer;
    struct target *target;
    int fd; /* -1: none */
    struct loop_watch *watch;
};

struct dialer {
    struct loop *loop;
    struct resolver *resolver;
    struct target *targets;
    unsigned count, at;       /* at: index of the target to try next */
    bool ends_round;          /* the previous target was the last of the list */
    unsigned rounds;          /* rounds in which every endpoint failed; the exponent of the backoff */
    struct attempt *attempts; /* a ring: a new attempt replaces the oldest */
    unsigned attempt_count, newest;
    struct loop_timer timer; /* starts the next attempt */
    int64_t head_start_ns;   /* until then, only the first target is tried */
    int64_t postponed_ns;    /* the latest of the targets */
    struct target *found;    /* NULL: still dialing */
    void (*found_fn)(void *arg, int fd, unsigned endpoint);
    void *arg;
};

/* ---- attempts ---- */

static void attempt_close(struct attempt *a)
{
    if (a->fd < 0)
        return;
    loop_watch_free(a->watch);
    close(a->fd);
    a->fd = -1;
}

static void attempt_succeed(struct attempt *a)
{
    struct dialer *d = a->dialer;
    int fd = a->fd;

    loop_watch_free(a->watch);
    a->fd = -1;
    for (unsigned i = 0; i < d->attempt_count; i++)
        attempt_close(&d->attempts[i]);
    loop_timer_cancel(d->loop, &d->timer);
    d->found = a->target;
    d->head_start_ns = 0;
    if (!a->target->next) { /* later attempts may have gone round the list */
        d->at = (unsigned)(a->target - d->targets + 1) % d->count;
        d->ends_round = !d->at;
    }
    d->found_fn(d->arg, fd, (unsigned)(a->target - d->targets));
}

static enum dial_failure failure_of_errno(int error)
{
    return error == ECONNREFUSED ? DIAL_REFUSED : DIAL_OTHER;
}

static void record_failure(struct target *t, enum dial_failure kind, const char *why)
{
    error_set(&t->failure, ST_UNREACHABLE, "%s", why);
    t->failure_kind = kind;
}

/* Records a failure and schedules the next attempt. Backs off after a full round, because refusals arrive at once. */
static void retry_after_failure(struct dialer *d, struct target *t, enum dial_failure kind, const char *why)
{
    int64_t backoff_ns = d->ends_round ? BACKOFF_MIN_NS << d->rounds : 0;

    record_failure(t, kind, why);
    if (!t->next)
        d->head_start_ns = 0;
    d->rounds += d->ends_round && backoff_ns < DIALER_INTERVAL_NS;
    loop_timer_set(d->loop, &d->timer, loop_now_ns(d->loop) + (backoff_ns < DIALER_INTERVAL_NS ? backoff_ns : DIALER_INTERVAL_NS));
}

static void on_ready(void *arg, int events)
{
    struct attempt *a = arg;
    int error = socket_connect_result(a->fd);

    (void)events;
    if (!error) {
        attempt_succeed(a);
        return;
    }
    attempt_close(a);
    if (a == &a->dialer->attempts[a->dialer->newest])
        retry_after_failure(a->dialer, a->target, failure_of_errno(error), strerror(error));
    else /* a newer attempt has started */
        record_failure(a->target, failure_of_errno(error), strerror(error));
}

/* Moves to the next address of the target, or to the next target. */
static void advance(struct dialer *d, struct target *t)
{
    if (++t->next < t->addresses.count)
        return;
    t->next = 0;
    d->at = (d->at + 1) % d->count;
    d->ends_round = !d->at;
}

static void attempt_start(struct dialer *d, struct target *t)
{
    unsigned i = t->next;
    struct error error;
    struct attempt *a;
    int fd;

    advance(d, t);
    if (socket_connect_start(&t->addresses.list[i].address, t->addresses.list[i].len, &fd, &error) != ST_OK) {
        retry_after_failure(d, t, failure_of_errno(errno), error.text);
        return;
    }
    d->newest = (d->newest + 1) % d->attempt_count;
    a = &d->attempts[d->newest];
    if (a->fd >= 0)
        record_failure(a->target, DIAL_OTHER, "connection timed out");
    attempt_close(a);
    *a = (struct attempt){.dialer = d, .target = t, .fd = fd};
    a->watch = loop_watch_new(d->loop, fd, on_ready, a);
    loop_watch_want(a->watch, LOOP_WRITE);
}

/* ---- name resolution and scheduling ---- */

static void on_address(void *arg, const struct sockaddr_storage *address, socklen_t len, const char *why)
{
    struct target *t = arg;
    struct dialer *d = t->dialer;
    bool is_new;

    t->has_result = true;
    if (!address) { /* the previous addresses stay in use */
        record_failure(t, DIAL_OTHER, why);
        return;
    }
    is_new = !t->addresses.count;
    if (t->wait.told <= 1)
        t->addresses.count = t->next = 0;
    t->addresses.list[t->addresses.count].address = *address;
    t->addresses.list[t->addresses.count++].len = len;
    if (resolver_has_next(&t->wait))
        resolver_next(&t->wait);
    else if (is_new && !d->found)
        loop_timer_set(d->loop, &d->timer, loop_now_ns(d->loop));
}

static void resolve(struct dialer *d, struct target *t)
{
    int64_t now = loop_now_ns(d->loop);

    if (t->wait.name && !t->addresses.count && now - t->resolved_ns >= DIALER_INTERVAL_NS)
        (void)resolver_recall(t->url, &t->addresses);
    if (t->wait.name || (t->resolved_ns && now - t->resolved_ns < RESOLVE_INTERVAL_NS))
        return;
    t->resolved_ns = now;
    resolver_find(d->resolver, &t->wait, t->url);
}

/* Returns whether an attempt is in progress at a target that was postponed before t, or never. */
static bool must_yield(const struct dialer *d, const struct target *t)
{
    if (loop_now_ns(d->loop) - d->postponed_ns >= POSTPONE_NS)
        return false;
    for (unsigned i = 0; i < d->attempt_count; i++)
        if (d->attempts[i].fd >= 0 && d->attempts[i].target->postponed_ns < t->postponed_ns)
            return true;
    return false;
}

/* Starts the next attempt, even if earlier ones are still in progress. */
static void on_timer(void *arg)
{
    struct dialer *d = arg;
    struct target *t;

    if (loop_now_ns(d->loop) < d->head_start_ns)
        d->at = 0;
    t = &d->targets[d->at];
    if (!t->next)
        resolve(d, t);
    loop_timer_set(d->loop, &d->timer, loop_now_ns(d->loop) + DIALER_INTERVAL_NS / d->count);
    if (t->addresses.count && !must_yield(d, t)) {
        attempt_start(d, t);
        return;
    }
    if (t->wait.name && !*t->failure.text) /* an earlier failure is more informative */
        record_failure(t, DIAL_OTHER, "DNS lookup timed out");
    advance(d, t);
}

/* ---- public functions ---- */

struct dialer *dialer_new(struct loop *l, const struct url *endpoints, unsigned endpoint_count,
                          void (*found_fn)(void *arg, int fd, unsigned endpoint), void *arg)
{
    struct dialer *d = mem_zero(sizeof *d);

    d->loop = l;
    d->resolver = resolver_new(l, url_resolve);
    d->count = endpoint_count;
    d->found_fn = found_fn;
    d->arg = arg;
    d->targets = mem_zero(endpoint_count * sizeof *d->targets);
    for (unsigned i = 0; i < endpoint_count; i++) {
        struct target *t = &d->targets[i];
        struct sockaddr_storage address;
        struct error is_name;
        socklen_t len;
        t->has_result = url_address(&endpoints[i], &address, &len, &is_name) == ST_OK;
        t->dialer = d;
        t->url = &endpoints[i];
        t->wait = (struct resolver_wait){.found_fn = on_address, .arg = t};
    }
    d->attempt_count = endpoint_count * ATTEMPTS_PER_ENDPOINT;
    d->attempts = mem_zero(d->attempt_count * sizeof *d->attempts);
    for (unsigned i = 0; i < d->attempt_count; i++)
        d->attempts[i].fd = -1;
    loop_timer_init(&d->timer, on_timer, d);
    loop_timer_set(l, &d->timer, loop_now_ns(l));
    return d;
}

void dialer_free(struct dialer *d)
{
    if (!d)
        return;
    for (unsigned i = 0; i < d->attempt_count; i++)
        attempt_close(&d->attempts[i]);
    loop_timer_cancel(d->loop, &d->timer);
    resolver_free(d->resolver);
    free(d->attempts);
    free(d->targets);
    free(d);
}

void dialer_prefer_first(struct dialer *d)
{
    d->head_start_ns = loop_now_ns(d->loop) + DIALER_ATTEMPT_NS;
}

void dialer_postpone(struct dialer *d)
{
    d->postponed_ns = d->found->postponed_ns = loop_now_ns(d->loop);
}

void dialer_reset_backoff(struct dialer *d)
{
    d->rounds = 0;
}

void dialer_redial(struct dialer *d, enum dial_failure kind, const char *why)
{
    struct target *t = d->found;

    d->found = NULL;
    retry_after_failure(d, t, kind, why);
}

bool dialer_is_refused(const struct dialer *d)
{
    return d->rounds && !d->found;
}

bool dialer_is_resolving(const struct dialer *d)
{
    for (unsigned i = 0; i < d->count; i++)
        if (!d->targets[i].has_result && !d->targets[i].addresses.count)
            return true;
    return false;
}

unsigned dialer_next_endpoint(const struct dialer *d)
{
    return d->at;
}

bool dialer_has_failure(const struct dialer *d, enum dial_failure kind)
{
    for (unsigned i = 0; i < d->count; i++)
        if (*d->targets[i].failure.text && d->targets[i].failure_kind == kind)
            return true;
    return false;
}

enum dial_failure dialer_main_failure(const struct dialer *d)
{
    enum dial_failure kind = DIAL_OTHER;

    for (unsigned i = 0; i < d->count; i++)
        if (d->targets[i].failure_kind > kind)
            kind = d->targets[i].failure_kind;
    return kind;
}

void dialer_list_failures(const struct dialer *d, struct buf *out)
{
    for (unsigned i = 0; i < d->count; i++) {
        const struct target *t = &d->targets[i];
        char url[300];
        if (!*t->failure.text)
            continue;
        url_format(t->url, url, sizeof url);
        buf_printf(out, "%s%s: %s", buf_len(out) ? "; " : "", url, t->failure.text);
    }
}
