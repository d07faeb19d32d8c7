/* SPDX-License-Identifier: Apache-2.0 */
/* Sockets that never block. */
#include "net/socket/socket.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/tcp.h> /* glibc's tcp_info lacks tcpi_min_rtt */
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/mem.h"

#define BACKLOG 1024
#define ACCEPTS_PER_ROUND 64
#define ACCEPT_PAUSE_NS (50 * NS_PER_MS)
/* Linux answers one zero-window probe in 500 ms. So a live machine may ignore one probe, while the next is still on its way. */
#define UNANSWERED_PROBES_MAX 2

struct listener {
    struct loop *loop;
    struct loop_watch *watch;
    struct loop_timer resume; /* accepting is paused until then */
    int fd;
    char unix_path[108];
    dev_t device; /* of the socket at unix_path */
    ino_t inode;
    void (*accept_fn)(void *arg, int fd);
    void *arg;
};

/*
 * A peer whose machine is gone is noticed within 20 s, as etcd's keep-alive does (10 s and 20 s): the kernel asks it when
 * the connection is idle, and gives up on what stays unacknowledged. Unix sockets refuse all this and need none of it.
 */
static void tune(int fd)
{
    static const struct {
        int level, name, value;
    } rows[] = {
        {IPPROTO_TCP, TCP_NODELAY, 1},    {SOL_SOCKET, SO_KEEPALIVE, 1}, {IPPROTO_TCP, TCP_KEEPIDLE, 10},
        {IPPROTO_TCP, TCP_KEEPINTVL, 3},  {IPPROTO_TCP, TCP_KEEPCNT, 3}, {IPPROTO_TCP, TCP_USER_TIMEOUT, 20000},
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        (void)setsockopt(fd, rows[i].level, rows[i].name, &rows[i].value, sizeof rows[i].value);
}

static void on_resume(void *arg)
{
    struct listener *l = arg;

    loop_watch_want(l->watch, LOOP_READ);
}

static void on_acceptable(void *arg, int events)
{
    struct listener *l = arg;

    (void)events;
    for (int i = 0; i < ACCEPTS_PER_ROUND; i++) {
        int fd = accept4(l->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) {
            tune(fd);
            l->accept_fn(l->arg, fd);
            continue;
        }
        /* No descriptors left: those who wait in the backlog wait a little longer, the loop does not spin. */
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            loop_watch_want(l->watch, 0);
            loop_timer_set(l->loop, &l->resume, loop_now_ns(l->loop) + ACCEPT_PAUSE_NS);
        }
        return;
    }
}

/* A socket that nobody answers on is left over from a process that died: make room. */
static enum status clear_stale(const struct sockaddr_storage *address, socklen_t len, const char *path,
                               struct error *ret_error)
{
    struct stat st;
    int fd, error;

    if (lstat(path, &st) < 0)
        return ST_OK;
    if (!S_ISSOCK(st.st_mode))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: the path exists and is not a socket; remove the file or use another path", path);
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return error_set(ret_error, ST_IO, "cannot listen on %s: %s", path, strerror(errno));
    error = connect(fd, (const struct sockaddr *)address, len) == 0 ? 0 : errno;
    close(fd);
    if (error == 0 || error == EAGAIN)
        return error_set(ret_error, ST_BUSY, "%s: another process is listening on this socket; stop it or use another path", path);
    if (error != ECONNREFUSED)
        return error_set(ret_error, ST_IO, "cannot listen on %s: %s", path, strerror(error));
    if (unlink(path) < 0)
        return error_set(ret_error, ST_IO, "cannot listen on %s: %s", path, strerror(errno));
    return ST_OK;
}

static enum status bind_and_listen(int fd, const struct url *url, const struct sockaddr_storage *address, socklen_t len,
                                   struct error *ret_error)
{
    mode_t old = umask(0177);
    int on = 1, error;
    char text[300];

    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    error = bind(fd, (const struct sockaddr *)address, len) < 0 ? errno : 0;
    umask(old);
    if (!error && listen(fd, BACKLOG) < 0)
        error = errno;
    if (!error)
        return ST_OK;
    url_format(url, text, sizeof text);
    if (error == EADDRNOTAVAIL)
        return error_set(ret_error, ST_IO,
                         "%s: cannot listen: no interface of this machine has that address; correct it or, if a member that raftctl has "
                         "set up has a new address, run raftctl member move",
                         text);
    return error_set(ret_error, error == EADDRINUSE ? ST_BUSY : ST_IO, "%s: cannot listen: %s", text, strerror(error));
}

/*
 * Listens on all addresses of both families, which is what 0.0.0.0 means to a Go program. Returns -1 if the kernel has no IPv6, or
 * another socket has the port for an IPv6 address.
 */
static int listen_dual_stack(const struct url *url)
{
    struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(url->port)};
    struct sockaddr_storage address = {0};
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0), off = 0;

    if (fd < 0)
        return -1;
    memcpy(&address, &any, sizeof any);
    if (setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) == 0 && bind_and_listen(fd, url, &address, sizeof any, NULL) == ST_OK)
        return fd;
    close(fd);
    return -1;
}

/* Which file is ours, so that closing does not remove somebody else's. */
static void remember_path(struct listener *l, const char *path)
{
    struct stat st;

    if (lstat(path, &st) < 0)
        return;
    memcpy(l->unix_path, path, strlen(path) + 1);
    l->device = st.st_dev;
    l->inode = st.st_ino;
}

enum status listener_open(struct loop *loop, const struct url *url, void (*accept_fn)(void *arg, int fd), void *arg,
                          struct listener **ret_listener, struct error *ret_error)
{
    struct sockaddr_storage address;
    struct listener *l;
    socklen_t len;
    enum status st;
    int fd;

    st = url_address(url, &address, &len, ret_error);
    if (st == ST_OK && url->is_unix)
        st = clear_stale(&address, len, url->path, ret_error);
    if (st != ST_OK)
        return st;
    fd = strcmp(url->host, "0.0.0.0") == 0 && !url->is_unix ? listen_dual_stack(url) : -1;
    if (fd < 0) {
        fd = socket(address.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (fd < 0)
            return error_set(ret_error, ST_IO, "cannot create a socket: %s", strerror(errno));
        st = bind_and_listen(fd, url, &address, len, ret_error);
    }
    if (st != ST_OK) {
        close(fd);
        return st;
    }
    l = mem_zero(sizeof *l);
    l->loop = loop;
    l->fd = fd;
    l->accept_fn = accept_fn;
    l->arg = arg;
    if (url->is_unix)
        remember_path(l, url->path);
    loop_timer_init(&l->resume, on_resume, l);
    l->watch = loop_watch_new(loop, fd, on_acceptable, l);
    loop_watch_want(l->watch, LOOP_READ);
    *ret_listener = l;
    return ST_OK;
}

void listener_move(struct listener *l, struct loop *to)
{
    loop_timer_cancel(l->loop, &l->resume);
    loop_watch_free(l->watch);
    l->loop = to;
    l->watch = loop_watch_new(to, l->fd, on_acceptable, l);
    loop_watch_want(l->watch, LOOP_READ);
}

uint16_t listener_port(const struct listener *l)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address = {0};
    socklen_t len = sizeof address;

    INVARIANT(getsockname(l->fd, &address.any, &len) == 0);
    return ntohs(address.any.sa_family == AF_INET6 ? address.v6.sin6_port : address.v4.sin_port);
}

void listener_close(struct listener *l)
{
    struct stat st;

    if (!l)
        return;
    loop_timer_cancel(l->loop, &l->resume);
    loop_watch_free(l->watch);
    close(l->fd);
    if (*l->unix_path && lstat(l->unix_path, &st) == 0 && st.st_dev == l->device && st.st_ino == l->inode)
        unlink(l->unix_path);
    free(l);
}

enum status socket_connect_start(const struct sockaddr_storage *address, socklen_t len, int *ret_fd, struct error *ret_error)
{
    enum status st;
    int fd;

    fd = socket(address->ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return error_set(ret_error, ST_IO, "cannot create a socket: %s", strerror(errno));
    tune(fd);
    if (connect(fd, (const struct sockaddr *)address, len) < 0 && errno != EINPROGRESS && errno != EINTR) {
        int error = errno;
        st = error_set(ret_error, ST_UNREACHABLE, "connect: %s", strerror(error));
        close(fd);
        errno = error;
        return st;
    }
    *ret_fd = fd;
    return ST_OK;
}

int socket_connect_result(int fd)
{
    int error = 0;
    socklen_t len = sizeof error;

    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) < 0 ? errno : error;
}

void socket_get_principal(int fd, struct principal *ret_principal)
{
    struct sockaddr_storage address;
    const struct sockaddr_in *in = (const struct sockaddr_in *)&address;
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)&address;
    socklen_t len = sizeof address, who_len = sizeof(struct ucred);
    struct ucred who;

    *ret_principal = (struct principal){.place = PLACE_UNKNOWN};
    if (getpeername(fd, (struct sockaddr *)&address, &len) < 0)
        return;
    if (address.ss_family == AF_INET) {
        *ret_principal = (struct principal){.place = PLACE_IPV4, .port = ntohs(in->sin_port)};
        memcpy(ret_principal->address, &in->sin_addr, sizeof in->sin_addr);
    } else if (address.ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr)) {
        /* Limits group IPv6 clients by network, which would make all IPv4 clients of a dual-stack listener one client. */
        *ret_principal = (struct principal){.place = PLACE_IPV4, .port = ntohs(in6->sin6_port)};
        memcpy(ret_principal->address, &in6->sin6_addr.s6_addr[12], sizeof in->sin_addr);
    } else if (address.ss_family == AF_INET6) {
        *ret_principal = (struct principal){.place = PLACE_IPV6, .port = ntohs(in6->sin6_port)};
        memcpy(ret_principal->address, &in6->sin6_addr, sizeof in6->sin6_addr);
    } else if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &who, &who_len) == 0) {
        *ret_principal = (struct principal){.place = PLACE_UNIX, .uid = who.uid};
    }
}

bool socket_is_unacknowledged(int fd)
{
    struct tcp_info info = {0};

    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) == 0 &&
           (info.tcpi_retransmits || info.tcpi_probes > UNANSWERED_PROBES_MAX);
}

int64_t socket_round_trip_ns(int fd)
{
    struct tcp_info info = {0};

    if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) < 0 || info.tcpi_min_rtt == UINT32_MAX)
        return 0;
    return (int64_t)info.tcpi_min_rtt * 1000;
}

bool socket_is_local(int fd)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } own = {0}, peer = {0};
    socklen_t own_len = sizeof own, peer_len = sizeof peer;

    if (getsockname(fd, &own.any, &own_len) < 0 || getpeername(fd, &peer.any, &peer_len) < 0)
        return false;
    if (own.any.sa_family == AF_INET)
        return own.v4.sin_addr.s_addr == peer.v4.sin_addr.s_addr;
    return own.any.sa_family == AF_INET6 && IN6_ARE_ADDR_EQUAL(&own.v6.sin6_addr, &peer.v6.sin6_addr);
}
