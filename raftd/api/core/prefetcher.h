/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Loads records into the page cache on worker threads (mvcc/store/prefetch.h), so that the event loop does not wait for the disk. This adds
 * latency, so it is active only while the store is cold: after startup, and after the loop has had to wait for a page. The store is
 * warm again after 1,000 consecutive records were found in memory.
 */
#ifndef RAFTD_API_CORE_PREFETCHER_H
#define RAFTD_API_CORE_PREFETCHER_H

#include "common/principal.h"
#include "mvcc/store/prefetch.h"
#include "net/event/loop_workers.h"
#include "raftd/node/node.h"

struct prefetcher {
    struct loop *loop;
    struct node *node;
    struct loop_workers threads; /* started by the first job */
    int64_t sampled_ns;          /* when disk_reads was last sampled */
    long disk_reads;             /* of the loop thread */
    bool is_warm;
    size_t hits; /* consecutive records that were in memory */
};
struct prefetcher_job;

void prefetcher_init(struct prefetcher *f, struct loop *l, struct node *n);
void prefetcher_fini(struct prefetcher *f);

/* Returns whether the caller should look for missing records before it reads on the loop. */
bool prefetcher_is_active(struct prefetcher *f);
/* Records the result of such a lookup (NULL counts as a hit), and returns it. */
struct mvcc_prefetch *prefetcher_record(struct prefetcher *f, struct mvcc_prefetch *missing);
/*
 * Return what to prefetch before a write is proposed or entries are applied, or NULL. A write reads its key ranges in one loop
 * iteration, where a cold store would be noticed too late, so long ranges are always prefetched.
 */
struct mvcc_prefetch *prefetcher_plan_proposal(struct prefetcher *f, const struct proposal *p);
struct mvcc_prefetch *prefetcher_plan_entries(struct prefetcher *f, struct raft_entry *const *entries, size_t count);
/* Starts a job, which takes `what`. Unless the job is canceled, done_fn is called and the job is then freed. */
struct prefetcher_job *prefetcher_start(struct prefetcher *f, const struct principal *who, struct mvcc_prefetch *what,
                                        void (*done_fn)(void *arg), void *arg);
void prefetcher_cancel(struct prefetcher_job *j);

#endif
