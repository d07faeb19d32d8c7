/* SPDX-License-Identifier: Apache-2.0 */
/* Preloaded into raftd. Each sync of the log takes as many milliseconds of the test's clock as the file SYNC_DELAY_FILE has bytes. */
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define POLL_US 5000

static int64_t now_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * INT64_C(1000) + now.tv_nsec / 1000000;
}

static int64_t delay_ms(void)
{
    const char *path = getenv("SYNC_DELAY_FILE");
    struct stat info;

    return path && stat(path, &info) == 0 ? info.st_size : 0;
}

int fdatasync(int fd)
{
    int64_t start_ms = now_ms();

    while (now_ms() < start_ms + delay_ms())
        usleep(POLL_US);
    return (int)syscall(SYS_fdatasync, fd);
}
