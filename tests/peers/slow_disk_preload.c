/* SPDX-License-Identifier: Apache-2.0 */
/* Delays every sync of raftd's log, so that the member applies each write later than the others. */
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define DELAY_NS 30000000

int fdatasync(int fd)
{
    nanosleep(&(struct timespec){.tv_nsec = DELAY_NS}, NULL);
    return (int)syscall(SYS_fdatasync, fd);
}
