/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/system_log.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/log.h"

static const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "/dev/log"};
static int log_fd = -1;

static int open_socket(void)
{
    return socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
}

/* The socket is not connected: a connection would stay bound to a syslog daemon that has exited. */
static bool send_line(const char *line, size_t len)
{
    if (log_fd < 0)
        log_fd = open_socket();
    return log_fd >= 0 && sendto(log_fd, line, len, MSG_NOSIGNAL, (const struct sockaddr *)&address, sizeof address) >= 0;
}

int system_log_start(void)
{
    int fd = open_socket();

    log_fd = open_socket();
    log_set_writer(send_line);
    if (fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof address) < 0) {
        close(fd);
        fd = -1;
    }
    return fd;
}
