/* SPDX-License-Identifier: Apache-2.0 */
/* libevent's signal events are not used: they cannot report a signal that has arrived but is not dispatched yet, which exec would lose. */
#include "raftd/server/signals.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

static _Atomic(struct loop_wake *) wake; /* NULL: no event loop takes the signals */
static atomic_uint stops_received;
static atomic_bool is_reload_due;
static unsigned stops_delivered;
static struct signal_handlers attached;

/* The log takes a lock, so a signal handler cannot use it. */
static void exit_now(void)
{
    static const char text[] = "raftd: stopped by a signal during startup\n";

    (void)!write(STDERR_FILENO, text, sizeof text - 1);
    _exit(0);
}

static void on_signal(int number)
{
    int saved_errno = errno;
    struct loop_wake *w;

    if (number == SIGHUP)
        is_reload_due = true;
    else
        stops_received++;
    w = wake;
    if (w)
        loop_wake_send(w);
    else if (number != SIGHUP)
        exit_now();
    errno = saved_errno;
}

static void on_wake(void *arg)
{
    (void)arg;
    if (atomic_exchange(&is_reload_due, false))
        attached.reload_fn(attached.arg);
    for (; stops_delivered != stops_received; stops_delivered++)
        attached.stop_fn(attached.arg);
}

static void set_action(int number, void (*handler)(int))
{
    struct sigaction action = {.sa_handler = handler, .sa_flags = SA_RESTART};

    sigaction(number, &action, NULL);
}

static void set_blocked(int number, bool is_blocked)
{
    sigset_t set;

    sigemptyset(&set);
    sigaddset(&set, number);
    pthread_sigmask(is_blocked ? SIG_BLOCK : SIG_UNBLOCK, &set, NULL);
}

void signals_init(void)
{
    set_blocked(SIGHUP, true);
    set_action(SIGPIPE, SIG_IGN);
    set_action(SIGTERM, on_signal);
    set_action(SIGINT, on_signal);
    set_blocked(SIGTERM, false);
    set_blocked(SIGINT, false);
}

void signals_attach(struct loop *l, const struct signal_handlers *handlers)
{
    attached = *handlers;
    wake = loop_wake_new(l, on_wake, NULL);
    if (attached.reload_fn)
        set_action(SIGHUP, on_signal);
    set_blocked(SIGHUP, false);
}

void signals_detach(void)
{
    if (!wake)
        return;
    set_action(SIGTERM, SIG_IGN);
    set_action(SIGINT, SIG_IGN);
    set_action(SIGHUP, SIG_IGN);
    loop_wake_free(atomic_exchange(&wake, NULL));
}

void signals_prepare_exec(void)
{
    set_blocked(SIGTERM, true);
    set_blocked(SIGINT, true);
    set_blocked(SIGHUP, true);
    wake = NULL; /* another thread that takes a stop signal before the exec ends the process */
    if (stops_received)
        exit_now();
}
