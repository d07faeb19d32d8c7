/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A thread pool for CPU-heavy work that any client can trigger: password checks and TLS handshakes. The workers run at a lower
 * priority than the rest of the process. Clients are served round robin, so the jobs of one address cannot starve another.
 *
 * All functions must be called on one thread, the owner. When wake_fn signals finished jobs, the owner calls workers_collect.
 */
#ifndef COMMON_WORKERS_H
#define COMMON_WORKERS_H

#include <stdbool.h>
#include <sys/queue.h>

#include "common/principal.h"
#include "common/status.h"

struct workers;

/* Embed it as the first member of a larger struct. A job may use only data that it owns or that outlives the pool. */
struct worker_job {
    void (*run_fn)(struct worker_job *job);  /* on a worker thread */
    void (*done_fn)(struct worker_job *job); /* on the owner's thread after run_fn, unless canceled */
    void (*free_fn)(struct worker_job *job); /* always called last */
    struct worker_client *client;
    bool is_canceled;
    TAILQ_ENTRY(worker_job) link;
};

/* Starts the pool. At most jobs_max jobs may wait, and jobs_max / WORKERS_CLIENT_SHARE per client. wake_fn runs on a worker. */
struct workers *workers_start(unsigned thread_count, unsigned jobs_max, void (*wake_fn)(void *arg), void *arg);
/* Returns half the number of CPUs, but at least 1. */
unsigned workers_default_count(void);

/* Queues a job. Returns ST_TOO_MANY_REQUESTS if a limit is reached; the caller then still owns the job. */
enum status workers_submit(struct workers *w, const struct principal *client, struct worker_job *job) MUST_CHECK;
void workers_cancel(struct workers *w, struct worker_job *job);
/* Calls done_fn and free_fn of the finished jobs. done_fn may submit and cancel jobs. */
void workers_collect(struct workers *w);

/*
 * Stops and frees the pool without calling any done_fn. Accepts NULL. Returns false if a job is still running after a second. The
 * caller then either calls it again, or keeps the job's data alive until the process exits.
 */
bool workers_stop(struct workers *w) MUST_CHECK;

#endif
