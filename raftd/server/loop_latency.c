/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/loop_latency.h"

#include <inttypes.h>

#include "common/clock.h"
#include "common/log.h"

#define REPORT_INTERVAL_NS (60 * NS_PER_S)
#define WARNING_THRESHOLD_NS (100 * NS_PER_MS)

static int64_t sample(struct loop_latency *l)
{
    int64_t longest = loop_take_stall_ns(l->loop);

    if (longest > l->longest_ns)
        l->longest_ns = longest;
    return longest;
}

static void report(void *arg)
{
    struct loop_latency *l = arg;
    int64_t longest = sample(l);

    if (longest > WARNING_THRESHOLD_NS)
        log_warning("server.loop_blocked",
                    "the event loop was blocked, which adds latency; check for CPU starvation, swapping or a slow disk ms=%" PRId64,
                    (int64_t)(longest / NS_PER_MS));
    else
        log_debug("server.loop_latency", "longest loop iteration us=%" PRId64, longest / 1000);
    loop_timer_set(l->loop, &l->timer, loop_now_ns(l->loop) + REPORT_INTERVAL_NS);
}

void loop_latency_start(struct loop_latency *l)
{
    (void)loop_take_stall_ns(l->loop);
    loop_timer_init(&l->timer, report, l);
    loop_timer_set(l->loop, &l->timer, loop_now_ns(l->loop) + REPORT_INTERVAL_NS);
}

void loop_latency_stop(struct loop_latency *l)
{
    loop_timer_cancel(l->loop, &l->timer);
    (void)sample(l);
}
