/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/system_log.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/array.h"
#include "common/log.h"

#define FACILITY_DAEMON (3 << 3) /* RFC 3164; the names in syslog.h collide with those of common/log.h */
#define SEVERITY_ERROR 3
#define DATAGRAM_BYTES_MAX 2048

static const struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = "/dev/log"};
static int log_fd = -1;

static int open_socket(void)
{
    return socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
}

/* A line starts with the time, the program and the level. Text without a level belongs to a crash report. */
static int find_severity(const char *line)
{
    static const char *const levels[] = {"raftfs error ", "raftfs warning ", "raftfs notice ", "raftfs info ", "raftfs debug "};
    const char *program = strstr(line, "raftfs ");

    for (unsigned i = 0; program && i < COUNT_OF(levels); i++)
        if (strncmp(program, levels[i], strlen(levels[i])) == 0)
            return SEVERITY_ERROR + (int)i;
    return SEVERITY_ERROR;
}

/* The socket is not connected: a connection would stay bound to a syslog daemon that has exited. */
static bool send_line(const char *line, size_t len)
{
    char text[DATAGRAM_BYTES_MAX];

    snprintf(text, sizeof text, "<%d>raftfs[%d]: %.*s", FACILITY_DAEMON | find_severity(line), (int)getpid(), (int)len, line);
    if (log_fd < 0)
        log_fd = open_socket();
    return log_fd >= 0 && sendto(log_fd, text, strlen(text), MSG_NOSIGNAL, (const struct sockaddr *)&address, sizeof address) >= 0;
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
