/* SPDX-License-Identifier: Apache-2.0 */
/* The metrics that exist from the start of the process: process_* and the versions. Any thread may write them. */
#ifndef RAFTD_METRICS_PROCESS_METRICS_H
#define RAFTD_METRICS_PROCESS_METRICS_H

#include "common/metrics.h"

struct process_metrics {
    int64_t started_ns;   /* wall clock */
    int statm_fd, fds_fd; /* -1: /proc is unavailable, and the metrics from it are omitted */
};

/* Opens the files in /proc. They stay open, because a sandbox rule for such a file lasts only while the kernel caches its entry. */
void process_metrics_open(struct process_metrics *p);
void process_metrics_close(struct process_metrics *p);
void process_metrics_write(const struct process_metrics *p, struct metrics *m);
/* Returns the resident memory without the pages of mapped files, or UINT64_MAX if it is unknown. */
uint64_t process_metrics_anonymous_bytes(const struct process_metrics *p);

#endif
