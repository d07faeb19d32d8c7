/* SPDX-License-Identifier: Apache-2.0 */
/* Threads for jobs that end on a loop (common/workers.h). */
#ifndef NET_EVENT_LOOP_WORKERS_H
#define NET_EVENT_LOOP_WORKERS_H

#include "common/workers.h"
#include "net/event/loop.h"

/* Stays where it is from the start to the stop. */
struct loop_workers {
    struct workers *workers; /* NULL: not started */
    struct loop_wake *wake;
};

void loop_workers_start(struct loop_workers *w, struct loop *l, unsigned thread_count, unsigned jobs_max);
/* As workers_stop. */
bool loop_workers_stop(struct loop_workers *w) MUST_CHECK;

#endif
