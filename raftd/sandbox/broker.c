/* SPDX-License-Identifier: Apache-2.0 */
/* Each request carries its own socket for the response, so threads need no lock, and an exec leaves no stale response behind. */
#include "raftd/sandbox/broker.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file.h"
#include "common/log.h"
#include "common/mem.h"
#include "net/socket/fd_passing.h"
#include "raftd/sandbox/syscall_filter.h"

#define PROCESS_NAME "raftd-broker"
#define SOCKET_VARIABLE "RAFTD_BROKER_FD" /* passes the socket across an exec */

struct request {
    unsigned op; /* enum broker_op */
    char path[PATH_MAX], name[NAME_MAX + 1], new_name[NAME_MAX + 1];
};

static int broker_socket = -1;

static bool is_read(unsigned op)
{
    return op == BROKER_READ || op == BROKER_READ_NOW;
}

static bool opens_file(unsigned op)
{
    return is_read(op) || op == BROKER_OPEN_DIR || op == BROKER_CREATE;
}

static void close_keeping_errno(int fd)
{
    int saved_errno = errno;

    close(fd);
    errno = saved_errno;
}

static int perform(unsigned op, const char *path, const char *name, const char *new_name)
{
    int flags = (is_read(op) ? 0 : O_DIRECTORY) | (op == BROKER_READ_NOW ? O_NONBLOCK : 0);
    int fd = open(path, O_RDONLY | O_NOCTTY | O_CLOEXEC | flags), result;

    if (fd < 0 || is_read(op) || op == BROKER_OPEN_DIR)
        return fd;
    if (op == BROKER_CREATE)
        result = openat(fd, name, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0600);
    else if (op == BROKER_RENAME)
        result = renameat(fd, name, fd, new_name);
    else
        result = unlinkat(fd, name, 0);
    close_keeping_errno(fd);
    return result;
}

/* ---- the broker process, which does not trust raftd ---- */

struct job {
    const struct sandbox_paths *paths;
    struct request request;
    int response_socket;
};

static bool is_backup_name(const char name[NAME_MAX + 1])
{
    return memchr(name, 0, NAME_MAX + 1) && strncmp(name, BROKER_BACKUP_PREFIX, strlen(BROKER_BACKUP_PREFIX)) == 0 && !strchr(name, '/');
}

static bool is_allowed(const struct sandbox_paths *paths, const struct request *r)
{
    enum sandbox_access access = is_read(r->op) ? SANDBOX_READ : SANDBOX_WRITE;

    if (r->op > BROKER_REMOVE || !memchr(r->path, 0, sizeof r->path))
        return false;
    if (!is_read(r->op) && r->op != BROKER_OPEN_DIR && !is_backup_name(r->name))
        return false;
    if (r->op == BROKER_RENAME && !is_backup_name(r->new_name))
        return false;
    for (size_t i = 0; i < paths->count; i++)
        if (paths->list[i].access == access && strcmp(paths->list[i].path, r->path) == 0)
            return true;
    return false;
}

static void finish_job(struct job *j, int error, int fd)
{
    (void)fd_passing_send(j->response_socket, &error, sizeof error, fd); /* it fails only if raftd no longer waits */
    if (fd >= 0)
        close(fd);
    close(j->response_socket);
    free(j);
}

static void *run_job(void *arg)
{
    struct job *j = arg;
    const struct request *r = &j->request;
    int result = perform(r->op, r->path, r->name, r->new_name);

    finish_job(j, result < 0 ? errno : 0, opens_file(r->op) ? result : -1);
    return NULL;
}

/* A thread for each request, so that a backup disk that hangs does not delay a certificate. */
static void serve(const struct sandbox_paths *paths, int sock)
{
    struct job next = {.paths = paths};

    while (fd_passing_receive(sock, &next.request, sizeof next.request, &next.response_socket) && next.response_socket >= 0) {
        struct job *j = mem_copy(&next, sizeof next);
        pthread_t thread;
        int error = is_allowed(paths, &j->request) ? pthread_create(&thread, NULL, run_job, j) : EACCES;

        if (error)
            finish_job(j, error, -1);
        else
            pthread_detach(thread);
    }
}

static void broker_main(const struct sandbox_paths *paths, int sock)
{
    struct error error;

    /* These may be sent to the whole process group, and raftd still needs the broker while it shuts down. */
    signal(SIGTERM, SIG_IGN);
    signal(SIGINT, SIG_IGN);
    signal(SIGHUP, SIG_IGN);
    prctl(PR_SET_NAME, PROCESS_NAME);
    if (strlen(program_invocation_name) >= strlen(PROCESS_NAME))
        strncpy(program_invocation_name, PROCESS_NAME, strlen(program_invocation_name)); /* what ps(1) shows */
    dup2(sock, STDIN_FILENO);
    closefrom(STDERR_FILENO + 1);          /* especially the lock of the data directory */
    (void)!syscall_filter_install(&error); /* raftd installs the same filter, and logs a failure */
    serve(paths, STDIN_FILENO);
    _exit(0);
}

/* ---- raftd ---- */

static int send_request(const struct request *r)
{
    int sockets[2], error, fd = -1;
    bool is_sent;

    if (!fd_passing_pair(sockets))
        return -1;
    is_sent = fd_passing_send(broker_socket, r, sizeof *r, sockets[1]);
    close_keeping_errno(sockets[1]);
    if (!is_sent || !fd_passing_receive(sockets[0], &error, sizeof error, &fd)) {
        log_error("sandbox.broker_failed", "the sandbox denies a path and %s does not respond; restart raftd path=%s why=\"%s\"",
                  PROCESS_NAME, r->path, strerror(errno));
        error = EACCES;
    }
    close(sockets[0]);
    errno = error;
    if (error)
        return -1;
    return opens_file(r->op) ? fd : 0;
}

int broker_call(enum broker_op op, const char *path, const char *name, const char *new_name)
{
    struct request r = {.op = op};
    int result = perform(op, path, name, new_name);

    if (result >= 0 || errno != EACCES || broker_socket < 0)
        return result;
    snprintf(r.path, sizeof r.path, "%s", path);
    snprintf(r.name, sizeof r.name, "%s", name);
    snprintf(r.new_name, sizeof r.new_name, "%s", new_name);
    return send_request(&r);
}

static int open_for_reading(const char *path, bool may_block)
{
    return broker_call(may_block ? BROKER_READ : BROKER_READ_NOW, path, "", "");
}

static void use_socket(int sock)
{
    broker_socket = sock;
    file_set_opener(open_for_reading);
}

void broker_adopt(void)
{
    const char *text = getenv(SOCKET_VARIABLE);
    long sock = text ? strtol(text, NULL, 10) : 0;
    struct stat st;

    if (sock <= STDERR_FILENO || sock > INT_MAX)
        return;
    if (fstat((int)sock, &st) == 0 && S_ISSOCK(st.st_mode))
        use_socket((int)sock);
}

enum status broker_start(const struct sandbox_paths *paths, struct error *ret_error)
{
    char text[16];
    int sockets[2];
    pid_t pid;

    if (broker_socket >= 0 || !paths->count)
        return ST_OK;
    if (!fd_passing_pair(sockets))
        return error_set(ret_error, ST_IO, "cannot create a socket pair: %s", strerror(errno));
    pid = fork();
    if (pid == 0) {
        close(sockets[0]);
        broker_main(paths, sockets[1]);
    }
    close_keeping_errno(sockets[1]);
    if (pid < 0) {
        close_keeping_errno(sockets[0]);
        return error_set(ret_error, ST_IO, "cannot start a process: %s", strerror(errno));
    }
    /* The sandbox outlasts an exec, so the next program cannot start a broker of its own. */
    fcntl(sockets[0], F_SETFD, 0);
    snprintf(text, sizeof text, "%d", sockets[0]);
    setenv(SOCKET_VARIABLE, text, 1);
    use_socket(sockets[0]);
    return ST_OK;
}
