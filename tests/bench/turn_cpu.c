/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library that measures the CPU time of each event loop iteration of a server. Wall time would include other processes.
 *
 * At exit it prints the longest iteration in us, and how many took more than 1, 2, 5 and 10 ms. Preempted iterations are counted
 * separately: they resume with cold CPU caches, and a virtual machine counts time taken by the host as its own.
 */
#include <dlfcn.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <time.h>

#define LIMITS 4

static const long limits_us[LIMITS] = {1000, 2000, 5000, 10000};
static struct {
    long above[LIMITS], longest_us;
} turns[2];                    /* [0]: not preempted, [1]: preempted */
static __thread long begin_us; /* 0 before the first iteration */
static __thread long begin_interruptions;

static long used_us(void)
{
    struct timespec t;

    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
    return t.tv_sec * 1000000 + t.tv_nsec / 1000;
}

static long interruptions(void)
{
    struct rusage r;

    getrusage(RUSAGE_THREAD, &r);
    return r.ru_nivcsw;
}

int epoll_wait(int fd, struct epoll_event *events, int count, int timeout)
{
    static int (*wait_fn)(int, struct epoll_event *, int, int);
    long us = begin_us ? used_us() - begin_us : 0;
    int got, kind = interruptions() != begin_interruptions;

    if (!wait_fn)
        *(void **)&wait_fn = dlsym(RTLD_NEXT, "epoll_wait");
    for (int i = 0; i < LIMITS; i++)
        turns[kind].above[i] += us > limits_us[i];
    turns[kind].longest_us = us > turns[kind].longest_us ? us : turns[kind].longest_us;
    got = wait_fn(fd, events, count, timeout);
    begin_interruptions = interruptions();
    begin_us = used_us();
    return got;
}

__attribute__((destructor)) static void tell(void)
{
    for (int i = 0; i < 2; i++)
        fprintf(stderr, "%s: longest us=%ld, above 1 ms: %ld, 2 ms: %ld, 5 ms: %ld, 10 ms: %ld\n", i ? "interrupted turns" : "turns",
                turns[i].longest_us, turns[i].above[0], turns[i].above[1], turns[i].above[2], turns[i].above[3]);
}
