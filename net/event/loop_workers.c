/* SPDX-License-Identifier: Apache-2.0 */
#include "net/event/loop_workers.h"

/* Runs on a worker thread. */
static void send_wake(void *arg)
{
    struct loop_workers *w = arg;

    loop_wake_send(w->wake);
}

static void on_wake(void *arg)
{
    struct loop_workers *w = arg;

    workers_collect(w->workers);
}

void loop_workers_start(struct loop_workers *w, struct loop *l, unsigned thread_count, unsigned jobs_max)
{
    w->wake = loop_wake_new(l, on_wake, w);
    w->workers = workers_start(thread_count, jobs_max, send_wake, w);
}

bool loop_workers_stop(struct loop_workers *w)
{
    if (!workers_stop(w->workers))
        return false;
    loop_wake_free(w->wake);
    *w = (struct loop_workers){0};
    return true;
}
