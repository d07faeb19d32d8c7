/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/loop_latency.h"

#include <inttypes.h>

#include "common/clock.h"
#include "common/log.h"

#define REPORT_NS (60 * NS_PER_S)
#define WORTH_A_LINE_NS (100 * NS_PER_MS)

static int64_t take(struct turns *t)
{
    int64_t longest = loop_take_stall_ns(t->loop);

    if (longest > t->longest_ns)
        t->longest_ns = longest;
    return longest;
}

static void on_time(void *arg)
{
    struct turns *t = arg;
    int64_t longest = take(t);

    if (longest > WORTH_A_LINE_NS)
        log_warning("server", "the loop was busy without a pause, proceeding ms=%" PRId64, (int64_t)(longest / NS_PER_MS));
    else
        log_debug("server", "longest round us=%" PRId64, longest / 1000);
    loop_timer_set(t->loop, &t->timer, loop_now_ns(t->loop) + REPORT_NS);
}

void turns_start(struct turns *t)
{
    (void)loop_take_stall_ns(t->loop);
    loop_timer_init(&t->timer, on_time, t);
    loop_timer_set(t->loop, &t->timer, loop_now_ns(t->loop) + REPORT_NS);
}

void turns_stop(struct turns *t)
{
    loop_timer_cancel(t->loop, &t->timer);
    (void)take(t);
}
