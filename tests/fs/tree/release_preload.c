/* SPDX-License-Identifier: Apache-2.0 */
/* Makes uname(2) report the kernel release in RAFTFS_TEST_RELEASE, and logs each LOOKUP request that raftfs reads. */
#define _GNU_SOURCE
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

int uname(struct utsname *name)
{
    int result = (int)syscall(SYS_uname, name);

    snprintf(name->release, sizeof name->release, "%s", getenv("RAFTFS_TEST_RELEASE"));
    return result;
}

ssize_t read(int fd, void *data, size_t size)
{
    const struct fuse_in_header *header = data;
    ssize_t count = syscall(SYS_read, fd, data, size);

    if (count >= (ssize_t)sizeof *header && header->len == count && header->opcode == FUSE_LOOKUP)
        fputs("FUSE_LOOKUP\n", stderr);
    return count;
}
