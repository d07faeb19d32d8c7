/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/retry.h"

#include <time.h>

#include "common/clock.h"

void retry_pause(struct loop *loop, int64_t pause_ns)
{
    int64_t end_ns = clock_monotonic_ns() + pause_ns;

    if (!loop)
        nanosleep(&(struct timespec){.tv_sec = pause_ns / NS_PER_S, .tv_nsec = pause_ns % NS_PER_S}, NULL);
    for (; loop && pause_ns > 0; pause_ns = end_ns - loop_now_ns(loop))
        loop_run_once(loop, (int)(pause_ns / NS_PER_MS) + 1);
}

struct retry retry_begin(struct loop *loop, int64_t pause_ns, int64_t limit_ns)
{
    return (struct retry){.loop = loop, .pause_ns = pause_ns, .limit_ns = limit_ns, .start_ns = clock_monotonic_ns()};
}

void retry_note_progress(struct retry *r)
{
    r->start_ns = clock_monotonic_ns();
}

int64_t retry_elapsed_ns(const struct retry *r)
{
    return clock_monotonic_ns() - r->start_ns;
}

bool retry_wait(const struct retry *r)
{
    if (retry_elapsed_ns(r) >= r->limit_ns)
        return false;
    retry_pause(r->loop, r->pause_ns);
    return true;
}

void backoff_double(struct backoff *b, int64_t min_ns, int64_t max_ns)
{
    int64_t delay_ns = 2 * b->delay_ns < max_ns ? 2 * b->delay_ns : max_ns;

    b->delay_ns = delay_ns > min_ns ? delay_ns : min_ns;
}

void backoff_spread(struct backoff *b, int64_t now_ns, uint64_t random)
{
    b->due_ns = now_ns + b->delay_ns / 2 + (int64_t)(random % (uint64_t)(b->delay_ns / 2));
}
