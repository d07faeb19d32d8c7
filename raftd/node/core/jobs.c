/* SPDX-License-Identifier: Apache-2.0 */
/* Work on the storage thread: known here until it is done, so that what it works on outlives it. */
#include "raftd/node/internal.h"

void node_job_start(struct node *n, struct node_job *job)
{
    TAILQ_INSERT_TAIL(&n->jobs, job, link);
    n->options.job_fn(n->options.arg, job);
}

static void job_end(struct node *n, struct node_job *job)
{
    TAILQ_REMOVE(&n->jobs, job, link);
    job->free_fn(n, job);
}

void node_on_job_done(struct node *n, struct node_job *job)
{
    if (job->done_fn)
        job->done_fn(n, job);
    job_end(n, job);
}

void jobs_fini(struct node *n)
{
    while (!TAILQ_EMPTY(&n->jobs))
        job_end(n, TAILQ_FIRST(&n->jobs));
}
