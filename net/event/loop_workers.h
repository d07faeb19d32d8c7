/* SPDX-License-Identifier: Apache-2.0 */
/* A worker pool (common/workers.h) whose completion callbacks run on an event loop. */
#ifndef NET_EVENT_LOOP_WORKERS_H
#define NET_EVENT_LOOP_WORKERS_H

#include "common/workers.h"
#include "net/event/loop.h"

/* Must not move in memory between start and stop. */
struct loop_workers {
    struct workers *workers; /* NULL: not started */
    struct loop_wake *wake;
};

void loop_workers_start(struct loop_workers *w, struct loop *l, unsigned thread_count, unsigned jobs_max);
/* Stops the pool. Returns false if a job is still running; see workers_stop. */
bool loop_workers_stop(struct loop_workers *w) MUST_CHECK;

#endif
