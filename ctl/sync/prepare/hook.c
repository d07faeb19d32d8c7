/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/prepare/hook.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/file.h"
#include "common/log.h"
#include "common/mem.h"
#include "ctl/sync/prepare/process_tree.h"

#define OUTPUT_TAIL_BYTES 500 /* fits into an error message, together with the host's name */
#define LOGGED_TAIL_BYTES 8192
#define EXIT_CANNOT_RUN 126
#define OWN_VARIABLES_MAX 5
#define DEFAULT_SEARCH_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

extern char **environ;

static volatile sig_atomic_t running_pid;

void hook_terminate(void)
{
    if (running_pid)
        process_tree_end(running_pid);
}

void hook_reap_orphans(void)
{
    signal(SIGCHLD, SIG_IGN);
    while (waitpid(-1, NULL, WNOHANG) > 0)
        continue;
}

/* ---- the environment ---- */

struct environment {
    char **list;
    struct buf search_path, dir, revision, file, output;
};

/* The credentials are withheld because the command's output can end up in a report. */
static bool is_inherited(const char *variable)
{
    static const char *const withheld[] = {"PATH=",          "PWD=",          "RAFTFS_DIR=",       "RAFTFS_REVISION=",       "RAFTFS_FILE=",
                                           "RAFTFS_OUTPUT=", "ETCDCTL_USER=", "ETCDCTL_PASSWORD=", "ETCDCTL_AUTH_JWT_TOKEN="};

    for (size_t i = 0; i < COUNT_OF(withheld); i++)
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

static void environment_init(struct environment *e, struct mirror *m, const struct hook_call *call)
{
    size_t count = 0;

    while (environ[count])
        count++;
    *e = (struct environment){.list = mem_zero((count + OWN_VARIABLES_MAX + 1) * sizeof(char *))};
    buf_append_text(&e->search_path, "PATH=");
    append_search_path(&e->search_path);
    buf_printf(&e->dir, "RAFTFS_DIR=%s", call->dir);
    buf_printf(&e->revision, "RAFTFS_REVISION=%" PRId64, call->rev);
    count = 0;
    e->list[count++] = writable_text(&e->search_path);
    e->list[count++] = writable_text(&e->dir);
    e->list[count++] = writable_text(&e->revision);
    if (call->output) {
        buf_printf(&e->output, "RAFTFS_OUTPUT=%s", call->output);
        e->list[count++] = writable_text(&e->output);
    } else if (m->layout == LAYOUT_FILE) {
        buf_printf(&e->file, "RAFTFS_FILE=%s/%s", call->dir, buf_text(&m->name));
        e->list[count++] = writable_text(&e->file);
    }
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
    buf_fini(&e->file);
    buf_fini(&e->output);
}

/* ---- the process ---- */

/* Only for a child process. No mount reaches the namespace of sync. A source that has just been removed is no error. */
static bool enter_namespace(struct slice mounts)
{
    if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) < 0)
        return false;
    while (mounts.len) {
        const char *source = (const char *)slice_cut_at(&mounts, 0).data, *target = (const char *)slice_cut_at(&mounts, 0).data;
        if (mount(source, target, NULL, MS_BIND | MS_REC, NULL) < 0 && (errno != ENOENT || !mounts.len))
            return false;
    }
    return true;
}

/* Blocks the signals around the fork, so that the child runs none of sync's handlers. */
static pid_t fork_with_default_signals(void)
{
    static const int handled[] = {SIGTERM, SIGINT, SIGHUP, SIGPIPE};
    sigset_t signals, old_mask;
    pid_t pid;

    signal(SIGCHLD, SIG_DFL); /* SIG_IGN would discard the exit status */
    sigfillset(&signals);
    pthread_sigmask(SIG_SETMASK, &signals, &old_mask);
    pid = fork();
    if (pid >= 0)
        setpgid(pid, pid);
    if (pid > 0)
        running_pid = pid;
    for (size_t i = 0; !pid && i < COUNT_OF(handled); i++)
        signal(handled[i], SIG_DFL);
    sigemptyset(&signals);
    pthread_sigmask(SIG_SETMASK, pid ? &old_mask : &signals, NULL);
    return pid;
}

bool hook_can_mount(struct mirror *m)
{
    static bool has_mounted; /* from then on, a failure fails the check instead of weakening it */
    struct buf mounts = {0};
    int status = 1;
    pid_t pid;

    if (has_mounted)
        return true;
    for (int i = 0; i < 2; i++)
        buf_append(&mounts, buf_text(&m->state_path), buf_len(&m->state_path) + 1);
    pid = fork_with_default_signals();
    if (!pid)
        _exit(!enter_namespace(buf_slice(&mounts)));
    if (pid > 0)
        waitpid(pid, &status, 0);
    running_pid = 0;
    hook_reap_orphans();
    buf_fini(&mounts);
    has_mounted = status == 0;
    return has_mounted;
}

static _Noreturn void exit_child(const char *what)
{
    const char *reason = strerrordesc_np(errno);

    if (file_write_all(STDERR_FILENO, what, strlen(what)) && reason)
        file_write_all(STDERR_FILENO, reason, strlen(reason));
    _exit(EXIT_CANNOT_RUN);
}

/* sync can have other threads, so the child makes only system calls. It ends with sync, or it would run beside the next one's commands. */
static _Noreturn void run_child(const struct hook_call *call, int output_fd, char **argv, char **variables)
{
    int null_fd = open("/dev/null", O_RDONLY);

    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (dup2(output_fd, STDOUT_FILENO) < 0 || dup2(output_fd, STDERR_FILENO) < 0 || null_fd < 0 || dup2(null_fd, STDIN_FILENO) < 0)
        exit_child("cannot redirect the command: ");
    if (null_fd > STDERR_FILENO)
        close(null_fd);
    if (call->mounts.len && !enter_namespace(call->mounts))
        exit_child("cannot mount the new version for the command: ");
    if (call->runs_in_dir && chdir(call->dir) < 0)
        exit_child("cannot enter the new version: ");
    if (call->output) /* under umask 0, every user could change the rendered files */
        umask(umask(0) | S_IWOTH);
    execve("/bin/sh", argv, variables);
    exit_child("cannot start /bin/sh: ");
}

static pid_t spawn(const struct hook *h, struct mirror *m, const struct hook_call *call, int output_fd)
{
    char *argv[] = {(char[]){"sh"}, (char[]){"-c"}, mem_text(h->command), NULL};
    struct environment e;
    pid_t pid;

    environment_init(&e, m, call);
    pid = fork_with_default_signals();
    if (!pid)
        run_child(call, output_fd, argv, e.list);
    environment_fini(&e);
    free(argv[2]);
    return pid;
}

/* Returns false if the command was killed at the timeout. It also reaps orphans, which a container's first process inherits. */
static bool wait_for_exit(const struct hook *h, const struct loop_yield *yield, pid_t pid, int *ret_status)
{
    int64_t deadline_ns = clock_monotonic_ns() + h->timeout_ns;
    bool is_in_time = true;
    sigset_t child, old_mask;

    sigemptyset(&child);
    sigaddset(&child, SIGCHLD);
    pthread_sigmask(SIG_BLOCK, &child, &old_mask);
    for (;;) {
        pid_t ended = waitpid(-1, ret_status, WNOHANG);
        INVARIANT(ended >= 0);
        if (ended == pid)
            break;
        if (is_in_time && clock_monotonic_ns() > deadline_ns) {
            is_in_time = false;
            process_tree_kill(pid);
        }
        if (!ended)
            sigtimedwait(&child, NULL, &(struct timespec){.tv_nsec = LOOP_YIELD_NS});
        loop_yield_if_due(yield);
    }
    pthread_sigmask(SIG_SETMASK, &old_mask, NULL);
    return is_in_time;
}

/* Reads the last `size` bytes of the output. *ret_is_cut says whether there is more before them. */
static struct slice read_tail(int fd, char *tail, size_t size, bool *ret_is_cut)
{
    struct stat s;
    off_t start = fstat(fd, &s) == 0 && s.st_size > (off_t)size ? s.st_size - (off_t)size : 0;
    ssize_t n = pread(fd, tail, size, start);

    *ret_is_cut = start > 0;
    return slice_of(tail, n > 0 ? (size_t)n : 0);
}

/* Appends ": " and the end of the output as one line, if there is any. */
static void append_output(int fd, struct buf *out)
{
    char tail[OUTPUT_TAIL_BYTES];
    bool is_cut;
    struct slice rest = read_tail(fd, tail, sizeof tail, &is_cut);
    const char *separator = is_cut ? ": ..." : ": ";

    while (rest.len) {
        struct slice line = slice_trim(slice_cut_at(&rest, '\n'));
        if (!line.len)
            continue;
        buf_printf(out, "%s%.*s", separator, (int)line.len, (const char *)line.data);
        separator = " | ";
    }
}

static void log_output(const struct hook *h, int fd)
{
    char tail[LOGGED_TAIL_BYTES];
    bool is_cut;
    struct slice rest = read_tail(fd, tail, sizeof tail, &is_cut);

    for (; rest.len; is_cut = false) {
        struct slice line = slice_cut_at(&rest, '\n');
        if (slice_trim(line).len)
            log_warning("sync.command_output", "%s: %s%.*s", h->name, is_cut ? "..." : "", (int)line.len, (const char *)line.data);
    }
}

/* Rendered files can have secrets, which the store must not get. They stay in DIR for a while after --render is dropped. */
static bool may_quote_rendered(const struct mirror *m)
{
    return m->options.has_render || m->current.source.len || (m->machine.phase != PHASE_IDLE && m->next.source.len);
}

/* The error becomes part of the report. It quotes output_fd, unless that is -1. */
static enum status fail(const struct hook *h, bool is_in_time, int status, int output_fd, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf text = {0};

    if (!is_in_time)
        buf_append_text(&text, "did not finish within --exec-timeout");
    else if (WIFSIGNALED(status))
        buf_printf(&text, "was killed by signal %d", WTERMSIG(status));
    else
        buf_printf(&text, "failed with exit status %d", WEXITSTATUS(status));
    if (output_fd >= 0)
        append_output(output_fd, &text);
    else
        buf_append_text(&text, "; its messages are in the log of the host");
    return error_set(ret_error, ST_BAD_ARGUMENT, "%s %s", h->name, buf_text(&text));
}

/* The output goes to a new file, not a pipe, because a daemon that the command starts may keep it open. */
static int create_output(struct mirror *m, const char *name)
{
    unlinkat(m->state_fd, name, 0);
    return openat(m->state_fd, name, O_RDWR | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, S_IRUSR | S_IWUSR);
}

static enum status spawn_and_wait(const struct hook *h, struct mirror *m, const struct hook_call *call, struct error *ret_error)
{
    CLEANUP(close_cleanup) int fd = -1;
    bool is_in_time;
    int status = 0;
    pid_t pid;

    if (!call->output)
        fd = create_output(m, call->log ? call->log : MIRROR_OUTPUT);
    pid = spawn(h, m, call, fd < 0 ? STDERR_FILENO : fd); /* a full disk must not prevent a reload */
    if (pid < 0)
        return error_set(ret_error, ST_IO, "cannot start the %s: %s", h->name, strerror(errno));
    is_in_time = wait_for_exit(h, &m->yield, pid, &status);
    running_pid = 0;
    if (is_in_time && !status)
        return ST_OK;
    if (!may_quote_rendered(m) || lseek(fd, 0, SEEK_END) == 0) /* without output, there is nothing to look up in the log */
        return fail(h, is_in_time, status, fd, ret_error);
    if (fd >= 0 && !call->is_failure_logged)
        log_output(h, fd);
    return fail(h, is_in_time, status, -1, ret_error);
}

enum status hook_run(const struct hook *h, struct mirror *m, const struct hook_call *call, struct error *ret_error)
{
    enum status st;

    if (!*h->command)
        return ST_OK;
    st = spawn_and_wait(h, m, call, ret_error);
    hook_reap_orphans();
    return st;
}
