/* SPDX-License-Identifier: Apache-2.0 */
#include "net/socket/fd_passing.h"

#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

union control {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(sizeof(int))];
};

bool fd_passing_pair(int ret_sockets[2])
{
    return socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ret_sockets) == 0;
}

bool fd_passing_send(int sock, const void *message, size_t len, int fd)
{
    union control control = {.bytes = {0}};
    struct iovec data = {.iov_base = (void *)(uintptr_t)message, .iov_len = len};
    struct msghdr m = {.msg_iov = &data, .msg_iovlen = 1};
    ssize_t sent;

    if (fd >= 0) {
        m.msg_control = &control;
        m.msg_controllen = sizeof control;
        control.header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
        memcpy(control.bytes + CMSG_LEN(0), &fd, sizeof fd);
    }
    do
        sent = sendmsg(sock, &m, MSG_NOSIGNAL);
    while (sent < 0 && errno == EINTR);
    return sent >= 0;
}

bool fd_passing_receive(int sock, void *ret_message, size_t len, int *ret_fd)
{
    union control control = {.bytes = {0}};
    struct iovec data = {.iov_base = ret_message, .iov_len = len};
    /* CMSG_LEN, because the padding of CMSG_SPACE has room for a second descriptor. */
    struct msghdr m = {.msg_iov = &data, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = CMSG_LEN(sizeof(int))};
    ssize_t received;
    int fd = -1;

    do
        received = recvmsg(sock, &m, MSG_CMSG_CLOEXEC);
    while (received < 0 && errno == EINTR);
    if (received < 0)
        return false;
    if (CMSG_FIRSTHDR(&m) && control.header.cmsg_type == SCM_RIGHTS && control.header.cmsg_len == CMSG_LEN(sizeof fd))
        memcpy(&fd, control.bytes + CMSG_LEN(0), sizeof fd);
    if ((size_t)received == len && !(m.msg_flags & (MSG_TRUNC | MSG_CTRUNC))) {
        *ret_fd = fd;
        return true;
    }
    if (fd >= 0)
        close(fd);
    if (received == 0)
        errno = EPIPE;
    else
        errno = m.msg_flags & MSG_CTRUNC ? EMFILE : EBADMSG;
    return false;
}
