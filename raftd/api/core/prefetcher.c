/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/core/prefetcher.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "common/clock.h"
#include "common/invariant.h"
#include "common/mem.h"

#define THREADS 8u      /* they mostly wait for the disk, and use little CPU */
#define HITS_MAX 1000   /* consecutive hits after which the store counts as warm */
#define FEW_RECORDS 16u /* while the store is warm, a write that reads no more than this is not prefetched */
#define SAMPLE_INTERVAL_NS NS_PER_MS

struct prefetcher_job {
    struct worker_job job;
    struct prefetcher *prefetcher;
    struct mvcc_prefetch *what;
    void (*done_fn)(void *arg);
    void *arg;
};

/* ---- warm or cold ---- */

/* Returns a count that grows when this thread reads from disk. Sequential reads cause no major faults, so blocks count too. */
static long count_disk_reads(void)
{
    struct rusage usage;

    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_majflt + usage.ru_inblock : 0;
}

bool prefetcher_is_active(struct prefetcher *f)
{
    int64_t now_ns = loop_now_ns(f->loop);
    long disk_reads;

    if (!f->is_warm || now_ns - f->sampled_ns < SAMPLE_INTERVAL_NS)
        return !f->is_warm;
    f->sampled_ns = now_ns;
    disk_reads = count_disk_reads();
    f->is_warm = disk_reads == f->disk_reads;
    f->disk_reads = disk_reads;
    return !f->is_warm;
}

static void add_hits(struct prefetcher *f, size_t hits)
{
    if (f->is_warm)
        return;
    f->hits += hits;
    if (f->hits < HITS_MAX)
        return;
    f->is_warm = true;
    f->hits = 0;
    f->disk_reads = count_disk_reads();
}

struct mvcc_prefetch *prefetcher_record(struct prefetcher *f, struct mvcc_prefetch *missing)
{
    if (!missing)
        add_hits(f, 1);
    return missing;
}

/* ---- writes ---- */

static struct mvcc_prefetch *unless_few(struct mvcc_prefetch *missing)
{
    if (mvcc_prefetch_records(missing) > FEW_RECORDS)
        return missing;
    mvcc_prefetch_free(missing);
    return NULL;
}

struct mvcc_prefetch *prefetcher_plan_proposal(struct prefetcher *f, const struct proposal *p)
{
    if (prefetcher_is_active(f))
        return prefetcher_record(f, node_prefetch_proposal(f->node, p, false));
    return unless_few(node_prefetch_proposal(f->node, p, true));
}

struct mvcc_prefetch *prefetcher_plan_entries(struct prefetcher *f, struct raft_entry *const *entries, size_t count)
{
    if (prefetcher_is_active(f))
        return prefetcher_record(f, node_prefetch_entries(f->node, entries, count, false));
    return unless_few(node_prefetch_entries(f->node, entries, count, true));
}

/* ---- jobs ---- */

static void run(struct worker_job *job)
{
    const struct prefetcher_job *j = (const struct prefetcher_job *)job;

    mvcc_prefetch_run(j->what);
}

static void done(struct worker_job *job)
{
    struct prefetcher_job *j = (struct prefetcher_job *)job;
    struct prefetcher *f = j->prefetcher;
    const struct mvcc_prefetch_stats *result = mvcc_prefetch_result(j->what);

    if (result->waited)
        f->hits = 0;
    add_hits(f, result->hits);
    j->done_fn(j->arg);
}

static void job_free(struct worker_job *job)
{
    mvcc_prefetch_free(((struct prefetcher_job *)job)->what);
    free(job);
}

struct prefetcher_job *prefetcher_start(struct prefetcher *f, const struct principal *who, struct mvcc_prefetch *what,
                                        void (*done_fn)(void *arg), void *arg)
{
    struct prefetcher_job *j = mem_zero(sizeof *j);

    *j = (struct prefetcher_job){
        .job = {.run_fn = run, .done_fn = done, .free_fn = job_free}, .prefetcher = f, .what = what, .done_fn = done_fn, .arg = arg};
    if (!f->threads.workers)
        loop_workers_start(&f->threads, f->loop, THREADS, UINT_MAX); /* no job limit: each job belongs to a call, and calls are limited */
    INVARIANT(workers_submit(f->threads.workers, who, &j->job) == ST_OK);
    return j;
}

void prefetcher_cancel(struct prefetcher_job *j)
{
    workers_cancel(j->prefetcher->threads.workers, &j->job);
}

/* ---- lifetime ---- */

void prefetcher_init(struct prefetcher *f, struct loop *l, struct node *n)
{
    *f = (struct prefetcher){.loop = l, .node = n};
}

void prefetcher_fini(struct prefetcher *f)
{
    while (!loop_workers_stop(&f->threads))
        continue; /* a hung disk would block the exit of the process anyway */
}
