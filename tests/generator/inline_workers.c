/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces common/workers.c at link time. Jobs run at once on the caller's thread, so that an input always takes the same path. */
#include <stdlib.h>

#include "common/mem.h"
#include "common/workers.h"

struct workers {
    TAILQ_HEAD(, worker_job) finished;
    void (*wake_fn)(void *arg);
    void *arg;
};

struct workers *workers_start(unsigned thread_count, unsigned jobs_max, void (*wake_fn)(void *arg), void *arg)
{
    struct workers *w = mem_zero(sizeof *w);

    (void)thread_count;
    (void)jobs_max;
    TAILQ_INIT(&w->finished);
    w->wake_fn = wake_fn;
    w->arg = arg;
    return w;
}

unsigned workers_default_count(void)
{
    return 1;
}

enum status workers_submit(struct workers *w, const struct principal *client, struct worker_job *job)
{
    (void)client;
    job->is_canceled = false;
    job->run_fn(job);
    TAILQ_INSERT_TAIL(&w->finished, job, link);
    w->wake_fn(w->arg);
    return ST_OK;
}

void workers_cancel(struct workers *w, struct worker_job *job)
{
    (void)w;
    job->is_canceled = true;
}

static void end_jobs(struct workers *w, bool reports)
{
    struct worker_job *job;

    while ((job = TAILQ_FIRST(&w->finished))) {
        TAILQ_REMOVE(&w->finished, job, link);
        if (reports && !job->is_canceled)
            job->done_fn(job);
        job->free_fn(job);
    }
}

void workers_collect(struct workers *w)
{
    end_jobs(w, true);
}

bool workers_stop(struct workers *w)
{
    if (w)
        end_jobs(w, false);
    free(w);
    return true;
}
