/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/hook.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/mem.h"

#define OUTPUT_TAIL_BYTES 500 /* fits into an error message, together with the host's name */
#define DEFAULT_SEARCH_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

extern char **environ;

static volatile sig_atomic_t running_pid;

void hook_terminate(void)
{
    if (running_pid)
        kill(-running_pid, SIGTERM);
}

/* ---- the environment ---- */

struct environment {
    char **list;
    struct buf search_path, dir, revision;
};

/* The credentials are withheld because the command's output can end up in a report. */
static bool is_inherited(const char *variable)
{
    static const char *const withheld[] = {
        "PATH=", "PWD=", "RAFTFS_DIR=", "RAFTFS_REVISION=", "ETCDCTL_USER=", "ETCDCTL_PASSWORD=", "ETCDCTL_AUTH_JWT_TOKEN="};

    for (size_t i = 0; i < sizeof withheld / sizeof *withheld; i++)
        if (slice_has_prefix(slice_of_text(variable), slice_of_text(withheld[i])))
            return false;
    return true;
}

/* Drops the relative directories of PATH, in which the check would find programs of the tree. */
static void append_search_path(struct buf *out)
{
    const char *inherited = getenv("PATH");
    size_t start = buf_len(out);

    for (struct slice rest = slice_of_text(inherited ? inherited : ""); rest.len;) {
        struct slice dir = slice_cut_at(&rest, ':');
        if (dir.len && dir.data[0] == '/')
            buf_printf(out, "%s%.*s", buf_len(out) > start ? ":" : "", (int)dir.len, (const char *)dir.data);
    }
    if (buf_len(out) == start)
        buf_append_text(out, DEFAULT_SEARCH_PATH);
}

static char *writable_text(struct buf *b)
{
    buf_text(b);
    return (char *)b->data + b->start;
}

static void environment_init(struct environment *e, const struct hook *h, struct mirror *m, int64_t rev)
{
    size_t count = 0;

    while (environ[count])
        count++;
    *e = (struct environment){.list = mem_zero((count + 4) * sizeof(char *))};
    buf_append_text(&e->search_path, "PATH=");
    append_search_path(&e->search_path);
    if (h->runs_in_build)
        buf_printf(&e->dir, "RAFTFS_DIR=%s/" MIRROR_BUILD, buf_text(&m->state_path));
    else
        buf_printf(&e->dir, "RAFTFS_DIR=%s", buf_text(&m->path));
    buf_printf(&e->revision, "RAFTFS_REVISION=%" PRId64, rev);
    count = 0;
    e->list[count++] = writable_text(&e->search_path);
    e->list[count++] = writable_text(&e->dir);
    e->list[count++] = writable_text(&e->revision);
    for (char **variable = environ; *variable; variable++)
        if (is_inherited(*variable))
            e->list[count++] = *variable;
}

static void environment_fini(struct environment *e)
{
    free(e->list);
    buf_fini(&e->search_path);
    buf_fini(&e->dir);
    buf_fini(&e->revision);
}

/* ---- the process ---- */

/* Returns 0 or an error number. */
static int spawn(const struct hook *h, struct mirror *m, int64_t rev, int output_fd, pid_t *ret_pid)
{
    char *argv[] = {(char[]){"sh"}, (char[]){"-c"}, mem_text(h->command), NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    struct environment e;
    sigset_t signals;
    int error;

    environment_init(&e, h, m, rev);
    posix_spawn_file_actions_init(&actions);
    if (h->runs_in_build)
        posix_spawn_file_actions_addchdir_np(&actions, strchr(buf_text(&e.dir), '=') + 1);
    posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output_fd, STDERR_FILENO);
    posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawnattr_init(&attributes);
    sigemptyset(&signals);
    posix_spawnattr_setsigmask(&attributes, &signals);
    sigaddset(&signals, SIGPIPE); /* the client ignores it */
    posix_spawnattr_setsigdefault(&attributes, &signals);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    error = posix_spawn(ret_pid, "/bin/sh", &actions, &attributes, argv, e.list);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    environment_fini(&e);
    free(argv[2]);
    return error;
}

/* Returns false if the command was killed at the timeout. It also reaps orphans, which a container's first process inherits. */
static bool wait_for_exit(const struct hook *h, const struct pulse *pulse, pid_t pid, int *ret_status)
{
    int64_t deadline_ns = clock_monotonic_ns() + h->timeout_ns;
    bool is_in_time = true;
    sigset_t child, old_mask;
    pid_t ended;

    sigemptyset(&child);
    sigaddset(&child, SIGCHLD);
    pthread_sigmask(SIG_BLOCK, &child, &old_mask);
    while ((ended = waitpid(-1, ret_status, WNOHANG)) != pid && ended >= 0) {
        if (is_in_time && clock_monotonic_ns() > deadline_ns) {
            is_in_time = false;
            kill(-pid, SIGKILL);
        }
        if (!ended)
            sigtimedwait(&child, NULL, &(struct timespec){.tv_nsec = PULSE_NS});
        pulse_beat(pulse);
    }
    INVARIANT(ended == pid);
    pthread_sigmask(SIG_SETMASK, &old_mask, NULL);
    return is_in_time;
}

/* Appends ": " and the end of the output as one line, if there is any. */
static void append_output(int fd, struct buf *out)
{
    char tail[OUTPUT_TAIL_BYTES];
    struct stat s;
    off_t start = fstat(fd, &s) == 0 && s.st_size > OUTPUT_TAIL_BYTES ? s.st_size - OUTPUT_TAIL_BYTES : 0;
    ssize_t n = pread(fd, tail, sizeof tail, start);
    const char *separator = start ? ": ..." : ": ";

    for (struct slice rest = slice_of(tail, n > 0 ? (size_t)n : 0); rest.len;) {
        struct slice line = slice_trim(slice_cut_at(&rest, '\n'));
        if (!line.len)
            continue;
        buf_printf(out, "%s%.*s", separator, (int)line.len, (const char *)line.data);
        separator = " | ";
    }
}

static enum status fail(const struct hook *h, bool is_in_time, int status, int output_fd, struct error *ret_error)
{
    struct buf text = {0};

    if (!is_in_time)
        buf_append_text(&text, "did not finish within --exec-timeout");
    else if (WIFSIGNALED(status))
        buf_printf(&text, "was killed by signal %d", WTERMSIG(status));
    else
        buf_printf(&text, "failed with exit status %d", WEXITSTATUS(status));
    append_output(output_fd, &text);
    error_set(ret_error, ST_BAD_ARGUMENT, "%s %s", h->name, buf_text(&text));
    buf_fini(&text);
    return ST_BAD_ARGUMENT;
}

enum status hook_run(const struct hook *h, struct mirror *m, int64_t rev, struct error *ret_error)
{
    enum status st = ST_OK;
    int fd, error, status = 0;
    pid_t pid;

    if (!*h->command)
        return ST_OK;
    /* The output goes to a new file, not a pipe, because a daemon that the command starts may keep it open. */
    unlinkat(m->state_fd, MIRROR_OUTPUT, 0);
    fd = openat(m->state_fd, MIRROR_OUTPUT, O_RDWR | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0)
        return mirror_fail(m, "create", MIRROR_OUTPUT, ret_error);
    signal(SIGCHLD, SIG_DFL); /* an inherited SIG_IGN would discard the exit status */
    error = spawn(h, m, rev, fd, &pid);
    if (error) {
        st = error_set(ret_error, ST_IO, "cannot start /bin/sh for the %s: %s", h->name, strerror(error));
    } else {
        bool is_in_time;
        running_pid = pid;
        is_in_time = wait_for_exit(h, &m->pulse, pid, &status);
        running_pid = 0;
        if (!is_in_time || status)
            st = fail(h, is_in_time, status, fd, ret_error);
    }
    close(fd);
    return st;
}
