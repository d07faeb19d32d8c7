/* SPDX-License-Identifier: Apache-2.0 */
#include "net/socket/sd_notify.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"

#define RETRY_NS (100 * NS_PER_MS)

static bool is_temporary(int error)
{
    return error == EAGAIN || error == ENOBUFS || error == ENOMEM || error == EMFILE || error == ENFILE;
}

bool systemd_is_listening(void)
{
    const char *name = getenv("NOTIFY_SOCKET");

    return name && *name;
}

enum status systemd_notify(const char *text, struct error *ret_error)
{
    const char *name = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t len = name ? strlen(name) : 0;
    enum status st = ST_OK;
    int fd;

    if (!len)
        return ST_OK;
    if (len >= sizeof address.sun_path || (*name != '/' && *name != '@'))
        return error_set(ret_error, ST_BAD_ARGUMENT, "NOTIFY_SOCKET=%s is invalid or too long; it must be an absolute path or start with @",
                         name);
    memcpy(address.sun_path, name, len);
    if (*name == '@')
        address.sun_path[0] = 0;
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    /* The address length must be exact, because an abstract socket name has no terminator. */
    if (fd < 0 || sendto(fd, text, strlen(text), MSG_DONTWAIT | MSG_NOSIGNAL, (struct sockaddr *)&address,
                         (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)) < 0)
        st = error_set(ret_error, is_temporary(errno) ? ST_BUSY : ST_IO, "NOTIFY_SOCKET=%s: %s", name, strerror(errno));
    if (fd >= 0)
        close(fd);
    return st;
}

static void send_ready(void *arg)
{
    struct systemd_readiness *r = arg;
    struct error error;
    enum status st = systemd_notify("READY=1", &error);

    if (st == ST_BUSY)
        loop_timer_set(r->loop, &r->retry, loop_now_ns(r->loop) + RETRY_NS);
    else if (st != ST_OK)
        log_warning("server.notify_failed", "cannot notify the service manager of readiness; check NOTIFY_SOCKET why=\"%s\"", error.text);
}

void systemd_readiness_start(struct systemd_readiness *r, struct loop *loop)
{
    systemd_readiness_stop(r);
    r->loop = loop;
    loop_timer_init(&r->retry, send_ready, r);
    send_ready(r);
}

void systemd_readiness_stop(struct systemd_readiness *r)
{
    if (r->loop)
        loop_timer_cancel(r->loop, &r->retry);
}
