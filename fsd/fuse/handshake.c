/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/fuse/handshake.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/cleanup.h"

struct init_reply {
    struct fuse_out_header header;
    struct fuse_init_out init;
    uint8_t of_later_versions[256];
};

/* Runs libfuse's handler with a pipe in place of the device. Returns the length of the reply, or -1 with errno set. */
static ssize_t capture_reply(struct fuse_session *session, const struct fuse_buf *request, struct init_reply *ret_reply)
{
    int fd = fuse_session_fd(session), ends[2];
    CLEANUP(close_cleanup) int device = fcntl(fd, F_DUPFD_CLOEXEC, 0), read_end = -1, write_end = -1;

    if (device < 0 || pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
        return -1;
    read_end = ends[0];
    write_end = ends[1];
    if (dup3(write_end, fd, O_CLOEXEC) < 0)
        return -1;
    fuse_session_process_buf(session, request);
    if (dup3(device, fd, O_CLOEXEC) < 0)
        return -1;
    return read(read_end, ret_reply, sizeof *ret_reply);
}

enum status handshake_serve(struct fuse_session *session, struct error *ret_error)
{
    struct fuse_buf request = {0};
    struct init_reply reply = {0};
    ssize_t len;
    int received;

    while ((received = fuse_session_receive_buf(session, &request)) == -EINTR)
        continue;
    errno = received < 0 ? -received : ENODEV; /* 0: it has been unmounted */
    len = received > 0 ? capture_reply(session, &request, &reply) : -1;
    reply.init.flags |= FUSE_PARALLEL_DIROPS; /* a kernel that lacks it ignores it */
    if (len >= 0)
        len = write(fuse_session_fd(session), &reply, (size_t)len);
    if (len < 0)
        (void)error_set(ret_error, ST_IO, "cannot start the FUSE connection: %s", strerror(errno));
    free(request.mem);
    return len < 0 ? ST_IO : ST_OK;
}
