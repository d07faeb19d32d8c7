/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the client's event loop now and then during long local work, so that the lease is renewed and the loop's time stays current. */
#ifndef CTL_SYNC_DISK_LOOP_YIELD_H
#define CTL_SYNC_DISK_LOOP_YIELD_H

#include <time.h>

#include "common/clock.h"
#include "net/event/loop.h"

#define LOOP_YIELD_NS (20 * NS_PER_MS)

struct loop_yield {
    struct loop *loop; /* NULL while there is no client */
};

/* Cheap enough to call for each file. */
static inline void loop_yield_if_due(const struct loop_yield *p)
{
    if (p->loop && clock_monotonic_ns() - loop_now_ns(p->loop) >= LOOP_YIELD_NS)
        loop_run_once(p->loop, 0);
}

/* Sleeps for a moment, between two polls. */
static inline void loop_yield_pause(const struct loop_yield *p)
{
    nanosleep(&(struct timespec){.tv_nsec = LOOP_YIELD_NS / 10}, NULL);
    loop_yield_if_due(p);
}

#endif
