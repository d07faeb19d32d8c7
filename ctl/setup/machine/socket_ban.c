/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/machine/socket_ban.h"

#include <errno.h>
#include <seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "net/socket/fd_passing.h"
#include "net/socket/url.h"

/* A request comes with a socket for its response, so that lookups can overlap. */
struct lookup_request {
    char host[sizeof((struct url *)0)->host];
    uint16_t port;
};

struct lookup_response {
    struct error error;
    struct url_addresses addresses;
};

static int lookup_socket = -1;

/* ---- the lookup process ---- */

static bool respond(const struct lookup_request *request, int fd)
{
    struct url url = {.port = request->port};
    struct lookup_response response = {0};

    memcpy(url.host, request->host, sizeof url.host - 1);
    response.error.status = url_resolve(&url, &response.addresses, &response.error);
    return fd_passing_send(fd, &response, sizeof response, -1);
}

/* Ends when the service closes its socket. Each lookup has a child, so that a slow name does not delay the others. */
static _Noreturn void serve(int sock)
{
    struct lookup_request request;
    int fd;

    signal(SIGCHLD, SIG_IGN);
    while (fd_passing_receive(sock, &request, sizeof request, &fd) && fd >= 0) {
        if (fork() == 0)
            _exit(respond(&request, fd) ? EXIT_SUCCESS : EXIT_FAILURE);
        close(fd);
    }
    _exit(EXIT_SUCCESS);
}

/* ---- the service ---- */

static enum status resolve(const struct url *url, struct url_addresses *ret_addresses, struct error *ret_error)
{
    struct lookup_request request = {.port = url->port};
    struct lookup_response response;
    int ends[2], no_fd;
    bool is_sent;

    memcpy(request.host, url->host, sizeof request.host);
    if (!fd_passing_pair(ends))
        return error_set(ret_error, ST_UNREACHABLE, "%s: cannot start a lookup: %s", url->host, strerror(errno));
    is_sent = fd_passing_send(lookup_socket, &request, sizeof request, ends[1]);
    if (!is_sent && errno == EPIPE) { /* a new child would inherit the ban */
        fputs("raftctl: the lookup process has ended; exiting, so that the service is restarted\n", stderr);
        _exit(EXIT_FAILURE);
    }
    close(ends[1]);
    if (!is_sent || !fd_passing_receive(ends[0], &response, sizeof response, &no_fd))
        error_set(&response.error, ST_UNREACHABLE, "%s: the lookup process did not respond: %s", url->host, strerror(errno));
    else
        *ret_addresses = response.addresses;
    close(ends[0]);
    if (response.error.status != ST_OK)
        *ret_error = response.error;
    return response.error.status;
}

/* Returns 0 or a negative errno. io_uring can create sockets too. */
static int install_filter(void)
{
    const struct scmp_arg_cmp is_unix = {.arg = 0, .op = SCMP_CMP_MASKED_EQ, .datum_a = UINT32_MAX, .datum_b = AF_UNIX};
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    int error = filter ? seccomp_rule_add_array(filter, SCMP_ACT_ERRNO(EAFNOSUPPORT), SCMP_SYS(socket), 1, &is_unix) : -ENOMEM;

    if (!error)
        error = seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(io_uring_setup), 0);
    if (!error)
        error = seccomp_load(filter);
    seccomp_release(filter);
    return error;
}

enum status socket_ban_start(struct error *ret_error)
{
    const char *value = getenv(SOCKET_BAN_VARIABLE);
    int ends[2], error;
    pid_t pid;

    if (!value || strcmp(value, "yes") != 0)
        return ST_OK;
    INVARIANT(prctl(PR_SET_DUMPABLE, 0) == 0); /* or the service could write to the memory of its child through /proc */
    pid = fd_passing_pair(ends) ? fork() : -1;
    if (pid < 0)
        return error_set(ret_error, ST_IO, "cannot start the lookup process: %s", strerror(errno));
    close(ends[pid ? 1 : 0]);
    if (!pid)
        serve(ends[1]);
    lookup_socket = ends[0];
    url_set_resolver(resolve);
    error = install_filter();
    if (error && prctl(PR_GET_SECCOMP) <= 0) /* systemd has not been able to install the unit's filters either */
        fprintf(stderr, "raftctl: warning: this system has no seccomp filters, so Unix sockets stay allowed: %s\n", strerror(-error));
    else if (error)
        return error_set(ret_error, ST_IO, "cannot forbid Unix sockets: %s; allow seccomp(2), or set " SOCKET_BAN_VARIABLE "=no",
                         strerror(-error));
    return ST_OK;
}
