/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/mountsim/world.h"

#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "common/invariant.h"

struct world world;

int64_t draw_time_ns(int64_t least_ns, int64_t most_ns)
{
    unsigned doublings = 0;
    int64_t ns;

    while (least_ns << (doublings + 1) < most_ns)
        doublings++;
    ns = least_ns << draw(doublings + 1);
    ns += (int64_t)rng_below(&world.rng, (uint64_t)ns);
    return ns < most_ns ? ns : most_ns;
}

unsigned draw_weighted(const unsigned *weights, unsigned count)
{
    unsigned sum = 0, at = 0;

    for (unsigned i = 0; i < count; i++)
        sum += weights[i];
    INVARIANT(sum > 0);
    for (unsigned left = draw(sum); left >= weights[at]; at++)
        left -= weights[at];
    return at;
}

void world_trace(const char *format, ...)
{
    va_list args;

    printf("%lld.%06lld ", (long long)(world.now_ns / NS_PER_S), (long long)(world.now_ns % NS_PER_S / NS_PER_MICROSECOND));
    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    putchar('\n');
}

void world_alarm(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vprintf(format, args);
    va_end(args);
    putchar('\n');
    fflush(stdout);
    _exit(1);
}
