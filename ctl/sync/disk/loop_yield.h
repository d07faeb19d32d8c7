/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the client's event loop now and then during long local work, so that the lease is renewed and the loop's time stays current. */
#ifndef CTL_SYNC_DISK_LOOP_YIELD_H
#define CTL_SYNC_DISK_LOOP_YIELD_H

#include <time.h>

#include "common/clock.h"
#include "net/event/loop.h"

#define PULSE_NS (20 * NS_PER_MS)

struct pulse {
    struct loop *loop; /* NULL while there is no client */
};

/* Cheap enough to call for each file. */
static inline void pulse_beat(const struct pulse *p)
{
    if (p->loop && clock_monotonic_ns() - loop_now_ns(p->loop) >= PULSE_NS)
        loop_run_once(p->loop, 0);
}

/* Sleeps for a moment, between two polls. */
static inline void pulse_pause(const struct pulse *p)
{
    nanosleep(&(struct timespec){.tv_nsec = PULSE_NS / 10}, NULL);
    pulse_beat(p);
}

#endif
