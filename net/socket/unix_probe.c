/* SPDX-License-Identifier: Apache-2.0 */
#include "net/socket/unix_probe.h"

#include <stdio.h>
#include <sys/un.h>
#include <unistd.h>

bool unix_probe(const char *path, int type, pid_t *ret_pid)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct ucred peer = {0};
    socklen_t len = sizeof peer;
    int fd = socket(AF_UNIX, type | SOCK_CLOEXEC, 0);
    bool is_listening;

    if (fd < 0)
        return false;
    snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    is_listening = connect(fd, (struct sockaddr *)&address, sizeof address) == 0;
    if (is_listening)
        *ret_pid = getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 ? peer.pid : 0;
    close(fd);
    return is_listening;
}
