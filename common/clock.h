/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The clocks of the house, in nanoseconds. Only the edges read them (net/, main programs): everything
 * else gets time as an argument. Timers are monotonic, always; the wall clock only stamps commits.
 */
#ifndef COMMON_CLOCK_H
#define COMMON_CLOCK_H

#include <stdint.h>

#define NS_PER_MS 1000000LL
#define NS_PER_S 1000000000LL

int64_t clock_monotonic_ns(void);
/* CLOCK_MONOTONIC_RAW, which measures how long the process did not run. Tests that let time pass do not advance it. */
int64_t clock_raw_ns(void);
int64_t clock_wall_ns(void);
/* What this thread has had of a processor: a system call. */
int64_t clock_thread_ns(void);

#endif
