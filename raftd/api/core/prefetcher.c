/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/prefetcher.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "common/clock.h"
#include "common/invariant.h"
#include "common/mem.h"

#define THREADS 8u      /* they wait for the disk, and use little of a processor */
#define HITS_MAX 1000   /* in a row: it is all in memory */
#define FEW_RECORDS 16u /* of a write's spans: not worth the way to a thread while all seems to be in memory */
#define LOOK_NS NS_PER_MS
#define IN_VAIN 4u /* times what the store takes on disk: several threads read around the same place at once */

struct fetch_job {
    struct worker_job job;
    struct fetches *fetches;
    struct mvcc_fetch *what;
    bool is_wide;
    void (*done_fn)(void *arg);
    void *arg;
};

/* ---- is it of use? ---- */

/* Grows when this thread needs the disk. Who reads a file in order has no major faults: the kernel reads ahead, and counts only blocks. */
static long count_disk_reads(void)
{
    struct rusage usage;

    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_majflt + usage.ru_inblock : 0;
}

bool fetches_are_of_use(struct fetches *f)
{
    int64_t now_ns = loop_now_ns(f->loop);
    long disk_reads;

    if (!f->is_warm || now_ns - f->looked_ns < LOOK_NS)
        return !f->is_warm;
    f->looked_ns = now_ns;
    disk_reads = count_disk_reads();
    f->is_warm = disk_reads == f->disk_reads;
    f->disk_reads = disk_reads;
    return !f->is_warm;
}

static void add_hits(struct fetches *f, size_t hits)
{
    if (f->is_warm)
        return;
    f->hits += hits;
    if (f->hits < HITS_MAX)
        return;
    f->is_warm = true;
    f->hits = 0;
    f->neighbours = f->neighbours_max = 0;
    f->disk_reads = count_disk_reads();
}

struct mvcc_fetch *fetches_note(struct fetches *f, struct mvcc_fetch *missing)
{
    if (!missing)
        add_hits(f, 1);
    return missing;
}

/* ---- writes ---- */

static struct mvcc_fetch *unless_few(struct mvcc_fetch *missing)
{
    if (mvcc_fetch_records(missing) > FEW_RECORDS)
        return missing;
    mvcc_fetch_free(missing);
    return NULL;
}

struct mvcc_fetch *fetches_for_proposal(struct fetches *f, const struct proposal *p)
{
    if (fetches_are_of_use(f))
        return fetches_note(f, node_foresee_proposal(f->node, p, false));
    return unless_few(node_foresee_proposal(f->node, p, true));
}

struct mvcc_fetch *fetches_for_entries(struct fetches *f, struct raft_entry *const *entries, size_t count)
{
    if (fetches_are_of_use(f))
        return fetches_note(f, node_foresee(f->node, entries, count, false));
    return unless_few(node_foresee(f->node, entries, count, true));
}

/* ---- jobs ---- */

static void run(struct worker_job *job)
{
    const struct fetch_job *j = (const struct fetch_job *)job;

    mvcc_fetch_run(j->what, j->is_wide);
}

static void done(struct worker_job *job)
{
    struct fetch_job *j = (struct fetch_job *)job;
    struct fetches *f = j->fetches;
    const struct mvcc_fetched *result = mvcc_fetch_result(j->what);

    f->neighbours += result->neighbours;
    if (result->waited)
        f->hits = 0;
    add_hits(f, result->hits);
    j->done_fn(j->arg);
}

static void job_free(struct worker_job *job)
{
    mvcc_fetch_free(((struct fetch_job *)job)->what);
    free(job);
}

static bool reads_widely(struct fetches *f)
{
    uint64_t used, quota;

    if (!f->neighbours_max) {
        node_get_sizes(f->node, &used, &quota);
        f->neighbours_max = IN_VAIN * used;
    }
    return f->neighbours < f->neighbours_max;
}

struct fetch_job *fetch_start(struct fetches *f, const struct principal *who, struct mvcc_fetch *what, void (*done_fn)(void *arg),
                              void *arg)
{
    struct fetch_job *j = mem_zero(sizeof *j);

    *j = (struct fetch_job){.job = {.run_fn = run, .done_fn = done, .free_fn = job_free},
                            .fetches = f,
                            .what = what,
                            .is_wide = reads_widely(f),
                            .done_fn = done_fn,
                            .arg = arg};
    if (!f->threads.workers)
        loop_workers_start(&f->threads, f->loop, THREADS, UINT_MAX); /* each is a call's, and these have their own bounds */
    INVARIANT(workers_submit(f->threads.workers, who, &j->job) == ST_OK);
    return j;
}

void fetch_cancel(struct fetch_job *j)
{
    workers_cancel(j->fetches->threads.workers, &j->job);
}

/* ---- life ---- */

void fetches_init(struct fetches *f, struct loop *l, struct node *n)
{
    *f = (struct fetches){.loop = l, .node = n};
}

void fetches_fini(struct fetches *f)
{
    while (!loop_workers_stop(&f->threads))
        continue; /* a disk that hangs holds up the end of a process in any case */
}
