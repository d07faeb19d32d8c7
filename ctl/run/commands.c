/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/run/commands.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/signalfd.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/log.h"
#include "ctl/run/requests.h"
#include "ctl/setup/machine/machine.h"
#include "ctl/setup/machine/manager.h"
#include "net/socket/unix_packet.h"

#define REQUESTS_MAX 64 /* further connections wait in the backlog */
#define EXIT_INACTIVE 3 /* as for systemctl status */

struct arguments {
    const char *words[2];
};

/* ---- raftctl run ---- */

struct supervisor {
    int signal_fd, listener;
    struct services services;
    struct request requests[REQUESTS_MAX];
};

/* The lock lasts until the process ends. */
static enum status open_supervisor(struct supervisor *s, struct error *ret_error)
{
    sigset_t handled;

    RETURN_IF_ERROR(machine_make_dirs(MANAGER_DIR, ret_error));
    RETURN_IF_ERROR(
        machine_try_lock(MANAGER_DIR "/lock", "another raftctl run is running on this machine; see raftctl service", ret_error));
    signal(SIGPIPE, SIG_IGN);
    sigemptyset(&handled);
    sigaddset(&handled, SIGCHLD);
    sigaddset(&handled, SIGHUP);
    sigaddset(&handled, SIGINT);
    sigaddset(&handled, SIGTERM);
    sigprocmask(SIG_BLOCK, &handled, NULL);
    s->signal_fd = signalfd(-1, &handled, SFD_CLOEXEC | SFD_NONBLOCK);
    s->listener = s->signal_fd < 0 ? -1 : unix_packet_listen(MANAGER_SOCKET); /* its mode admits only root */
    if (s->listener < 0)
        return error_set(ret_error, ST_IO, MANAGER_SOCKET ": cannot listen: %s", strerror(errno));
    for (size_t i = 0; i < REQUESTS_MAX; i++)
        s->requests[i].fd = -1;
    return services_load(&s->services, ret_error);
}

static void receive_signals(struct supervisor *s)
{
    struct signalfd_siginfo info;

    while (read(s->signal_fd, &info, sizeof info) == sizeof info)
        if (info.ssi_signo == SIGHUP) {
            for (size_t i = 0; i < s->services.count; i++)
                service_reload(&s->services.list[i]);
        } else if (info.ssi_signo != SIGCHLD) {
            log_info("run.stopping", "stopping the services signal=%u", info.ssi_signo);
            services_shut_down(&s->services);
        }
    services_reap(&s->services);
}

static int get_poll_timeout_ms(int64_t deadline_ns)
{
    int64_t wait_ns = deadline_ns - clock_monotonic_ns();

    if (deadline_ns == INT64_MAX)
        return -1;
    return wait_ns > 0 ? (int)(wait_ns / NS_PER_MS + 1) : 0;
}

static void handle_events(struct supervisor *s, int64_t deadline_ns)
{
    struct pollfd fds[2 + REQUESTS_MAX + UNIT_COUNT] = {{s->signal_fd, POLLIN, 0}, {-1, POLLIN, 0}};
    struct pollfd *listener = &fds[1], *requests = &fds[2], *notifiers = requests + REQUESTS_MAX;
    struct request *unused = NULL;

    for (size_t i = 0; i < REQUESTS_MAX; i++) {
        requests[i] = (struct pollfd){s->requests[i].fd, POLLIN, 0};
        unused = s->requests[i].fd < 0 ? &s->requests[i] : unused;
    }
    for (size_t i = 0; i < UNIT_COUNT; i++) /* instances come last in the list, and do not notify */
        notifiers[i] = (struct pollfd){i < s->services.count ? s->services.list[i].process.notify_fd : -1, POLLIN, 0};
    listener->fd = unused ? s->listener : -1;
    poll(fds, COUNT_OF(fds), get_poll_timeout_ms(deadline_ns));
    for (size_t i = 0; i < UNIT_COUNT; i++)
        if (notifiers[i].revents)
            service_receive(&s->services.list[i]);
    receive_signals(s);
    for (size_t i = 0; i < REQUESTS_MAX; i++)
        if (requests[i].revents)
            request_receive(&s->requests[i], &s->services);
    if (unused && listener->revents)
        unused->fd = unix_packet_accept(s->listener);
}

/* The services must not inherit a terminal's input, or descriptors that were opened as root. */
static enum status reset_descriptors(struct error *ret_error)
{
    int fd;

    closefrom(STDERR_FILENO + 1);
    close(STDIN_FILENO);
    do
        fd = open("/dev/null", O_RDWR);
    while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd < 0)
        return error_set(ret_error, ST_IO, "/dev/null: cannot open the file: %s; mount /dev", strerror(errno));
    close(fd);
    return ST_OK;
}

static enum status supervise(struct command_call *call, struct error *ret_error)
{
    static struct supervisor s;

    (void)call;
    if (manager_has_systemd())
        return error_set(ret_error, ST_BUSY, "systemd runs the services of this machine; raftctl run is for machines without it");
    if (access("/proc/self/fd", F_OK) < 0)
        return error_set(ret_error, ST_IO, "the services need /proc; mount it");
    RETURN_IF_ERROR(reset_descriptors(ret_error));
    RETURN_IF_ERROR(open_supervisor(&s, ret_error));
    log_info("run.ready", "ready for raftctl init, join and service");
    for (;;) {
        int64_t deadline_ns = services_advance(&s.services);
        for (size_t i = 0; i < REQUESTS_MAX; i++)
            request_settle(&s.requests[i]);
        if (s.services.is_shutting_down && !services_run_from(&s.services, units))
            break;
        handle_events(&s, deadline_ns);
    }
    unlink(MANAGER_SOCKET);
    return ST_OK;
}

const struct command run_command = {
    .name = "run",
    .summary = "Run this machine's services without systemd.",
    .details = "It stays in the foreground, and restarts services that fail. SIGHUP reloads them, and SIGTERM stops them.",
    .example = "raftctl run",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct arguments),
    .run_fn = supervise,
};

/* ---- raftctl service ---- */

/* A raftfs that was killed leaves its mount. The client removes it, because statfs could block the supervisor. */
static enum status remove_dead_mount(const char *name, struct error *ret_error)
{
    char bare[UNIT_NAME_BYTES];
    const struct unit *u = NULL;

    RETURN_IF_ERROR(unit_find(name, &u, bare, ret_error));
    if (u->where && statfs(u->where, &(struct statfs){0}) < 0 && errno == ENOTCONN && umount2(u->where, MNT_DETACH) < 0)
        return error_set(ret_error, ST_IO, "%s: cannot unmount the directory: %s", u->where, strerror(errno));
    return ST_OK;
}

static enum status control_service(struct command_call *call, struct error *ret_error)
{
    const struct arguments *a = call->conf;
    const char *verb = a->words[0] ? a->words[0] : "status";
    CLEANUP(buf_fini) struct buf output = {0};
    bool is_inactive = false;

    RETURN_IF_ERROR(manager_call(verb, a->words[1], &output, &is_inactive, ret_error));
    call->exit_status = is_inactive ? EXIT_INACTIVE : 0;
    fputs(buf_text(&output), stdout);
    if (strcmp(verb, "stop") == 0 || strcmp(verb, "disable") == 0)
        return remove_dead_mount(a->words[1], ret_error);
    return ST_OK;
}

const struct command service_command = {
    .name = "service",
    .arguments = "[VERB] [NAME]",
    .summary = "List or control the services of raftctl run.",
    .details = "VERB is status, check, start, stop, restart, reload, enable or disable.\n"
               "enable also starts the service, and disable stops it.\n"
               "status NAME exits with 3 unless the service is active, and check unless all enabled ones are.",
    .example = "raftctl service enable raftfs-sync@app",
    .kind = COMMAND_SETUP,
    COMMAND_CONF(struct arguments),
    .run_fn = control_service,
};
