/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into raftfs, it stops the whole process just before the kernel is told to forget a name: once each time that the file
 * STOP_AT_NOTICE is there. After SIGCONT the thread that tells is the last to go on.
 */
#include <linux/fuse.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define HEAD_START_US 10000 /* of the other threads */

static bool is_notice_of_name(const struct iovec *parts, int count)
{
    const struct fuse_out_header *header = count && parts->iov_len == sizeof *header ? parts->iov_base : NULL;

    return header && !header->unique && header->error == FUSE_NOTIFY_INVAL_ENTRY;
}

ssize_t writev(int fd, const struct iovec *iovec, int count)
{
    const char *path = getenv("STOP_AT_NOTICE");

    if (path && is_notice_of_name(iovec, count) && unlink(path) == 0) {
        usleep(HEAD_START_US); /* so that the call has begun to wait */
        (void)raise(SIGSTOP);
        usleep(HEAD_START_US);
    }
    return syscall(SYS_writev, fd, iovec, count);
}
