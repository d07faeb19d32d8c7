/* SPDX-License-Identifier: Apache-2.0 */
/* Invalidates an inode after the kernel has sent another user's GETATTR for it, and before raftfs sees that request. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <unistd.h>

static int fuse_fd = -1;

static void invalidate(uint64_t node)
{
    struct {
        struct fuse_out_header header;
        struct fuse_notify_inval_inode_out inode;
    } notice = {{.len = sizeof notice, .error = FUSE_NOTIFY_INVAL_INODE}, {.ino = node, .off = -1}};

    if (write(fuse_fd, &notice, sizeof notice) != sizeof notice)
        abort();
}

ssize_t read(int fd, void *data, size_t size)
{
    static ssize_t (*next)(int, void *, size_t);
    const struct fuse_in_header *header = data;
    ssize_t n;

    if (!next)
        next = (ssize_t(*)(int, void *, size_t))dlsym(RTLD_NEXT, "read");
    n = next(fd, data, size);
    if (n < (ssize_t)sizeof *header || header->len != n)
        return n;
    if (fuse_fd < 0 && header->opcode == FUSE_INIT)
        fuse_fd = fd;
    if (fd == fuse_fd && header->opcode == FUSE_GETATTR && header->uid)
        invalidate(header->nodeid);
    return n;
}
