/* SPDX-License-Identifier: Apache-2.0 */
#include "common/subprocess.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/file.h"

#define READ_BYTES 65536u
#define OUTPUT_POLL_MS 1000
#define EXIT_POLL_MIN_NS 20000 /* Linux before 5.3 has no descriptor that signals an exit */
#define EXIT_POLL_MAX_NS (20 * NS_PER_MS)
#define KILL_WAIT_S 5u /* a process that waits for a stalled file system may outlast SIGKILL */

/* ---- files in memory ---- */

/* Returns the descriptor, or -1 with errno. */
static int open_in_memory(struct slice content, unsigned flags)
{
    int fd = memfd_create("subprocess", flags), error;

    if (fd < 0 || (file_write_all(fd, content.data, content.len) && lseek(fd, 0, SEEK_SET) == 0))
        return fd;
    error = errno;
    close(fd);
    errno = error;
    return -1;
}

enum status subprocess_file_open(struct subprocess_file *f, const char *program, struct slice content, struct error *ret_error)
{
    f->fd = open_in_memory(content, 0);
    f->len = content.len;
    snprintf(f->path, sizeof f->path, "/proc/self/fd/%d", f->fd);
    if (f->fd < 0 || fchmod(f->fd, S_IRUSR | S_IWUSR) < 0 || access(f->path, R_OK) < 0)
        return error_set(ret_error, ST_IO, "cannot pass a file to %s: %s; check that /proc is mounted", program, strerror(errno));
    return ST_OK;
}

bool subprocess_file_replace(struct subprocess_file *f, struct slice content)
{
    bool shrinks = content.len < f->len;

    f->len = content.len;
    if (content.len && pwrite(f->fd, content.data, content.len, 0) != (ssize_t)content.len)
        return false;
    return !shrinks || ftruncate(f->fd, (off_t)content.len) == 0;
}

void subprocess_file_close(struct subprocess_file *f)
{
    if (f->fd >= 0)
        close(f->fd);
    f->fd = -1;
}

/* ---- waiting ---- */

static bool has_passed(unsigned limit_s, int64_t start_ns)
{
    return limit_s != SUBPROCESS_NO_LIMIT && clock_monotonic_ns() - start_ns >= limit_s * NS_PER_S;
}

static ssize_t read_output(void *arg, char *bytes, size_t len)
{
    struct subprocess *p = arg;

    for (int64_t start_ns = clock_monotonic_ns(); !p->has_hung;) {
        int ready = poll(&(struct pollfd){.fd = p->output_fd, .events = POLLIN}, 1, OUTPUT_POLL_MS);
        if (ready > 0)
            return read(p->output_fd, bytes, len);
        if (ready < 0 && errno != EINTR)
            return -1;
        p->has_hung = has_passed(p->limit_s, start_ns);
    }
    errno = ETIMEDOUT;
    return -1;
}

static int close_output(void *arg)
{
    const struct subprocess *p = arg;

    return close(p->output_fd);
}

static bool reap(struct subprocess *p, int options)
{
    if (p->pid && TEMP_FAILURE_RETRY(waitpid(p->pid, &p->status, options)) != 0)
        p->pid = 0;
    return !p->pid;
}

bool subprocess_has_ended(struct subprocess *p)
{
    return reap(p, WNOHANG);
}

/* Returns false at the limit. */
static bool await_exit(struct subprocess *p, unsigned limit_s)
{
    int64_t start_ns = clock_monotonic_ns(), pause_ns = EXIT_POLL_MIN_NS;

    while (!reap(p, limit_s == SUBPROCESS_NO_LIMIT ? 0 : WNOHANG)) {
        if (has_passed(limit_s, start_ns))
            return false;
        nanosleep(&(struct timespec){.tv_nsec = pause_ns}, NULL);
        pause_ns += pause_ns < EXIT_POLL_MAX_NS ? pause_ns / 4 : 0;
    }
    return true;
}

enum status subprocess_finish(struct subprocess *p, struct buf *out, struct error *ret_error)
{
    enum status st = ST_OK;

    while (out && p->output && !feof(p->output) && !ferror(p->output))
        buf_commit(out, fread(buf_reserve(out, READ_BYTES), 1, READ_BYTES, p->output));
    if (out && p->output && ferror(p->output))
        st = error_set(ret_error, ST_IO, "cannot read the output of %s: %s", p->command, strerror(errno));
    if (p->output)
        fclose(p->output);
    p->output = NULL;
    p->has_hung = p->has_hung || !await_exit(p, p->limit_s);
    if (p->has_hung) {
        if (p->pid && kill(p->pid, SIGKILL) == 0)
            await_exit(p, KILL_WAIT_S);
        p->pid = 0;
        p->status = -1;
        st = error_set(ret_error, ST_IO,
                       "\"%s\" hung for %u s, and was killed; check what it waits for, such as a file system, a name service or systemd",
                       p->command, p->limit_s);
    }
    if (p->has_complaint_fd) {
        (void)!pread(p->complaint_fd, p->complaint, sizeof p->complaint - 1, 0);
        close(p->complaint_fd);
    }
    if (p->was_sigchld_ignored)
        signal(SIGCHLD, SIG_IGN);
    p->has_complaint_fd = p->was_sigchld_ignored = false;
    return st;
}

enum status subprocess_stop(struct subprocess *p, struct error *ret_error)
{
    if (p->pid)
        kill(p->pid, SIGTERM);
    return subprocess_finish(p, NULL, ret_error);
}

/* ---- starting ---- */

/*
 * Sets the program's ends of the captured streams. Returns 0 or an error number. The input and the complaint are files in memory, so that
 * the program can block only on its output.
 */
static int open_streams(struct subprocess *p, int fds[STDERR_FILENO + 1])
{
    int ends[2];

    if (p->streams[STDIN_FILENO] == SUBPROCESS_CAPTURE && (fds[STDIN_FILENO] = open_in_memory(p->input, MFD_CLOEXEC)) < 0)
        return errno;
    if (p->streams[STDOUT_FILENO] == SUBPROCESS_CAPTURE) {
        if (pipe2(ends, O_CLOEXEC) < 0)
            return errno;
        p->output_fd = ends[0];
        fds[STDOUT_FILENO] = ends[1];
        p->output = fopencookie(p, "r", (cookie_io_functions_t){.read = read_output, .close = close_output});
        INVARIANT(p->output);
    }
    if (p->streams[STDERR_FILENO] == SUBPROCESS_CAPTURE) {
        p->complaint_fd = fds[STDERR_FILENO] = open_in_memory(slice_of(NULL, 0), MFD_CLOEXEC);
        p->has_complaint_fd = p->complaint_fd >= 0;
        return p->has_complaint_fd ? 0 : errno;
    }
    return 0;
}

/* Returns 0 or an error number. */
static int spawn(struct subprocess *p, const int fds[STDERR_FILENO + 1])
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    struct sigaction old;
    sigset_t none;
    int error = 0;

    p->was_sigchld_ignored = sigaction(SIGCHLD, NULL, &old) == 0 && old.sa_handler == SIG_IGN;
    if (p->was_sigchld_ignored) /* the kernel would discard the exit status */
        signal(SIGCHLD, SIG_DFL);
    sigemptyset(&none);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    posix_spawn_file_actions_init(&actions);
    for (int fd = STDIN_FILENO; !error && fd <= STDERR_FILENO; fd++)
        if (p->streams[fd] == SUBPROCESS_CAPTURE)
            error = posix_spawn_file_actions_adddup2(&actions, fds[fd], fd);
        else if (p->streams[fd] == SUBPROCESS_DISCARD)
            error = posix_spawn_file_actions_addopen(&actions, fd, "/dev/null", O_RDWR, 0);
    for (size_t i = 0; !error && i < p->dup_count; i++)
        error = posix_spawn_file_actions_adddup2(&actions, p->dups[i].from, p->dups[i].to);
    if (!error)
        error = posix_spawnp(&p->pid, p->argv[0], &actions, &attributes, (char *const *)(uintptr_t)p->argv,
                             p->environment ? p->environment : environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return error;
}

enum status subprocess_start(struct subprocess *p, struct error *ret_error)
{
    int fds[] = {-1, -1, -1}, error;
    size_t len = 0;

    p->status = -1;
    p->has_hung = false;
    memset(p->complaint, 0, sizeof p->complaint);
    for (const char *const *word = p->argv; *word && len < sizeof p->command; word++)
        len += (size_t)snprintf(p->command + len, sizeof p->command - len, "%s%s", len ? " " : "", *word);
    error = open_streams(p, fds);
    if (!error)
        error = spawn(p, fds);
    for (int fd = STDIN_FILENO; fd <= STDOUT_FILENO; fd++)
        if (fds[fd] >= 0)
            close(fds[fd]);
    if (!error)
        return ST_OK;
    p->pid = 0;
    INVARIANT(subprocess_finish(p, NULL, ret_error) == ST_OK);
    return error_set(ret_error, ST_IO, "cannot run %s: %s%s%s", p->argv[0], strerror(error), p->advice ? "; " : "",
                     p->advice ? p->advice : "");
}

enum status subprocess_run(struct subprocess *p, struct buf *out, struct error *ret_error)
{
    RETURN_IF_ERROR(subprocess_start(p, ret_error));
    return subprocess_finish(p, out, ret_error);
}

bool subprocess_run_quietly(const char *const *argv)
{
    struct subprocess p = {
        .argv = argv, .streams = {SUBPROCESS_DISCARD, SUBPROCESS_DISCARD, SUBPROCESS_DISCARD}, .limit_s = SUBPROCESS_BRIEF_S};
    struct error ignored;

    return subprocess_run(&p, NULL, &ignored) == ST_OK && p.status == 0;
}
