/* SPDX-License-Identifier: Apache-2.0 */
/* Whom to ask next, and all who were asked and may still answer. */
#include "net/socket/dialer.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/mem.h"
#include "net/socket/resolver.h"
#include "net/socket/socket.h"

#define PAUSE_FIRST_NS (20 * NS_PER_MS)
#define LOOK_UP_NS NS_PER_S /* a name, again */
#define CALLS_EACH ((unsigned)(DIALER_ATTEMPT_NS / DIALER_INTERVAL_NS))

/* An endpoint. */
struct target {
    struct dialer *dialler;
    const struct url *url;
    struct resolver_wait wait;
    int64_t looked_up_ns; /* 0: never */
    struct url_addresses known;
    unsigned next; /* of these */
    struct error failure;
};

/* A connection that may come. */
struct call {
    struct dialer *dialler;
    struct target *target;
    int fd; /* -1: none */
    struct loop_watch *watch;
};

struct dialer {
    struct loop *loop;
    struct resolver *resolver;
    struct target *targets;
    unsigned count, at; /* the target that is next */
    bool ends_round;    /* the one before it was the last of them */
    unsigned rounds;    /* in which nobody was found */
    struct call *calls; /* a ring: the oldest makes room */
    unsigned call_count, newest;
    struct loop_timer timer; /* for the next one */
    struct target *found;    /* NULL: nobody yet */
    void (*found_fn)(void *arg, int fd, unsigned endpoint);
    void *arg;
};

/* ---- calls ---- */

static void hang_up(struct call *c)
{
    if (c->fd < 0)
        return;
    loop_watch_free(c->watch);
    close(c->fd);
    c->fd = -1;
}

static void take(struct call *c)
{
    struct dialer *d = c->dialler;
    int fd = c->fd;

    loop_watch_free(c->watch);
    c->fd = -1;
    for (unsigned i = 0; i < d->call_count; i++)
        hang_up(&d->calls[i]);
    loop_timer_cancel(d->loop, &d->timer);
    d->found = c->target;
    d->found_fn(d->arg, fd, (unsigned)(c->target - d->targets));
}

/* After all of them a pause: they have answered, and would do so as fast as they are asked. */
static void go_on(struct dialer *d, struct target *t, const char *why)
{
    int64_t pause = d->ends_round ? PAUSE_FIRST_NS << d->rounds : 0;

    error_set(&t->failure, ST_UNREACHABLE, "%s", why);
    d->rounds += d->ends_round && pause < DIALER_INTERVAL_NS;
    loop_timer_set(d->loop, &d->timer, loop_now_ns(d->loop) + (pause < DIALER_INTERVAL_NS ? pause : DIALER_INTERVAL_NS));
}

static void on_ready(void *arg, int events)
{
    struct call *c = arg;
    int error = socket_connect_result(c->fd);

    (void)events;
    if (!error) {
        take(c);
        return;
    }
    hang_up(c);
    if (c == &c->dialler->calls[c->dialler->newest])
        go_on(c->dialler, c->target, strerror(error));
    else /* others were asked since */
        error_set(&c->target->failure, ST_UNREACHABLE, "%s", strerror(error));
}

/* The next one is another address of it, or the next target. */
static void move_on(struct dialer *d, struct target *t)
{
    if (++t->next < t->known.count)
        return;
    t->next = 0;
    d->at = (d->at + 1) % d->count;
    d->ends_round = !d->at;
}

static void call(struct dialer *d, struct target *t)
{
    unsigned i = t->next;
    struct error error;
    struct call *c;
    int fd;

    move_on(d, t);
    if (socket_connect_start(&t->known.list[i].address, t->known.list[i].len, &fd, &error) != ST_OK) {
        go_on(d, t, error.text);
        return;
    }
    d->newest = (d->newest + 1) % d->call_count;
    c = &d->calls[d->newest];
    if (c->fd >= 0)
        error_set(&c->target->failure, ST_UNREACHABLE, "no answer");
    hang_up(c);
    *c = (struct call){.dialler = d, .target = t, .fd = fd};
    c->watch = loop_watch_new(d->loop, fd, on_ready, c);
    loop_watch_want(c->watch, LOOP_WRITE);
}

/* ---- whom ---- */

static void on_address(void *arg, const struct sockaddr_storage *address, socklen_t len, const char *why)
{
    struct target *t = arg;
    struct dialer *d = t->dialler;
    bool is_new;

    if (!address) { /* no reason to forget what was true before */
        error_set(&t->failure, ST_UNREACHABLE, "%s", why);
        return;
    }
    is_new = !t->known.count;
    if (t->wait.told <= 1)
        t->known.count = t->next = 0;
    t->known.list[t->known.count].address = *address;
    t->known.list[t->known.count++].len = len;
    if (resolver_has_next(&t->wait))
        resolver_next(&t->wait);
    else if (is_new && !d->found)
        loop_timer_set(d->loop, &d->timer, loop_now_ns(d->loop));
}

static void look_up(struct dialer *d, struct target *t)
{
    int64_t now = loop_now_ns(d->loop);

    if (t->wait.name || (t->looked_up_ns && now - t->looked_up_ns < LOOK_UP_NS))
        return;
    t->looked_up_ns = now;
    resolver_find(d->resolver, &t->wait, t->url);
}

/* Somebody is to be asked, whether or not those before have answered. */
static void on_timer(void *arg)
{
    struct dialer *d = arg;
    struct target *t = &d->targets[d->at];

    if (!t->next)
        look_up(d, t);
    loop_timer_set(d->loop, &d->timer, loop_now_ns(d->loop) + DIALER_INTERVAL_NS / d->count);
    if (t->known.count) {
        call(d, t);
        return;
    }
    if (t->wait.name && !*t->failure.text) /* what an answer has said before says more */
        error_set(&t->failure, ST_UNREACHABLE, "no name server tells its address");
    move_on(d, t);
}

/* ---- life ---- */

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
        t->dialler = d;
        t->url = &endpoints[i];
        t->wait = (struct resolver_wait){.found_fn = on_address, .arg = t};
    }
    d->call_count = endpoint_count * CALLS_EACH;
    d->calls = mem_zero(d->call_count * sizeof *d->calls);
    for (unsigned i = 0; i < d->call_count; i++)
        d->calls[i].fd = -1;
    loop_timer_init(&d->timer, on_timer, d);
    loop_timer_set(l, &d->timer, loop_now_ns(l));
    return d;
}

void dialer_free(struct dialer *d)
{
    if (!d)
        return;
    for (unsigned i = 0; i < d->call_count; i++)
        hang_up(&d->calls[i]);
    loop_timer_cancel(d->loop, &d->timer);
    resolver_free(d->resolver);
    free(d->calls);
    free(d->targets);
    free(d);
}

void dialer_reset_backoff(struct dialer *d)
{
    d->rounds = 0;
}

void dialer_redial(struct dialer *d, const char *why)
{
    struct target *t = d->found;

    d->found = NULL;
    go_on(d, t, why);
}

bool dialer_is_refused(const struct dialer *d)
{
    return d->rounds && !d->found;
}

unsigned dialer_next_endpoint(const struct dialer *d)
{
    return d->at;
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
