/* SPDX-License-Identifier: Apache-2.0 */
/* Seals and jobs as work of the storage thread. */
#include "raftd/worker/node_work.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "common/mem.h"

/*
 * All members seal at the same time, for they apply the same log. The log's syncs would wait behind what is sealed, and a disk that gives so much a
 * second, as rented ones do, would stand still in between. So a seal rests for longer than it works, but not for long where the disk is slow anyway, and not
 * at all where space runs out: there writes wait for it.
 */
#define RESTS 3
#define REST_MAX_NS (20 * NS_PER_MS)
#define ROOM_BYTES (1ull << 30)

struct seal_job {
    struct storage_job job;
    struct node_work *work;
    struct mvcc_seal *seal;
    bool has_room;
    int64_t rested_ns; /* when it did so last */
    struct histogram batches;
    enum status status;
    struct error error;
};

static void seal_rest(void *arg)
{
    struct seal_job *j = arg;
    int64_t ns = (clock_monotonic_ns() - j->rested_ns) * RESTS;
    struct timespec time = {.tv_nsec = ns < REST_MAX_NS ? ns : REST_MAX_NS};

    histogram_observe(&j->batches, &histogram_disk_scale, clock_monotonic_ns() - j->rested_ns);
    if (j->has_room && !atomic_load(&j->work->hurries))
        (void)nanosleep(&time, NULL);
    j->rested_ns = clock_monotonic_ns();
}

static void seal_run(struct storage_job *job)
{
    struct seal_job *j = (struct seal_job *)job;

    j->rested_ns = clock_monotonic_ns();
    mvcc_seal_pace(j->seal, seal_rest, j);
    j->status = mvcc_seal_write(j->seal, &j->error);
    histogram_observe(&j->batches, &histogram_disk_scale, clock_monotonic_ns() - j->rested_ns);
}

static void seal_done(struct storage_job *job)
{
    struct seal_job *j = (struct seal_job *)job;

    histogram_move(&j->work->flush_batches, &j->batches);
    node_on_seal_written(j->work->node, j->seal, j->status, &j->error);
    j->work->done_fn(j->work->arg);
    free(j);
}

void node_work_seal(struct node_work *w, struct mvcc_seal *seal)
{
    struct seal_job *j = mem_zero(sizeof *j);

    j->job.run_fn = seal_run;
    j->job.done_fn = seal_done;
    j->work = w;
    j->seal = seal;
    j->has_room = node_available_bytes(w->node) > ROOM_BYTES;
    storage_thread_submit(w->storage, &j->job);
}

struct node_job_work {
    struct storage_job job;
    struct node_work *work;
    struct node_job *node_job;
};

static void job_run(struct storage_job *job)
{
    struct node_job_work *j = (struct node_job_work *)job;

    j->node_job->run_fn(j->node_job);
}

static void job_done(struct storage_job *job)
{
    struct node_job_work *j = (struct node_job_work *)job;

    node_on_job_done(j->work->node, j->node_job);
    j->work->done_fn(j->work->arg);
    free(j);
}

void node_work_job(struct node_work *w, struct node_job *node_job)
{
    struct node_job_work *j = mem_zero(sizeof *j);

    j->job.run_fn = job_run;
    j->job.done_fn = job_done;
    j->work = w;
    j->node_job = node_job;
    storage_thread_submit(w->storage, &j->job);
}
