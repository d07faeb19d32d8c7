/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/prepare/process_tree.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"

#define GRACE_NS (10 * NS_PER_S)
#define POLL_MS 5
#define PROCESSES_MAX 256
#define CHILDREN_BYTES_MAX 2048
#define PATH_BYTES 64
#define DECIMAL 10

struct tree {
    pid_t pids[PROCESSES_MAX];
    size_t count;
};

/* snprintf is not safe in a signal handler. Returns the new end of the text. */
static char *append_pid(char *end, pid_t pid)
{
    pid_t unit = 1;

    while (pid / unit >= DECIMAL)
        unit *= DECIMAL;
    for (; unit; unit /= DECIMAL)
        *end++ = (char)('0' + pid / unit % DECIMAL);
    return end;
}

/* A kernel without this file lists no children. Each number in it is followed by a blank. */
static void add_children(struct tree *t, pid_t parent)
{
    char path[PATH_BYTES], text[CHILDREN_BYTES_MAX];
    char *end = append_pid(stpcpy(path, "/proc/"), parent);
    pid_t pid = 0;
    ssize_t len;
    int fd;

    stpcpy(append_pid(stpcpy(end, "/task/"), parent), "/children");
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    len = read(fd, text, sizeof text);
    close(fd);
    for (ssize_t i = 0; i < len && t->count < PROCESSES_MAX; i++) {
        if (text[i] != ' ') {
            pid = pid * DECIMAL + (text[i] - '0');
            continue;
        }
        if (pid > 1) /* kill gives 0 and -1 other meanings */
            t->pids[t->count++] = pid;
        pid = 0;
    }
}

/* Returns whether any of the groups has a process. Most descendants lead none. */
static bool signal_groups(const struct tree *t, int number)
{
    bool has_process = false;

    for (size_t i = 0; i < t->count; i++)
        has_process |= kill(-t->pids[i], number) == 0;
    return has_process;
}

static void reap_children(void)
{
    while (waitpid(-1, NULL, WNOHANG) > 0)
        continue;
}

/* The IDs in the /proc of another PID namespace would name other processes. */
static bool has_own_proc(void)
{
    char own[PATH_BYTES] = "", shown[PATH_BYTES] = "";

    append_pid(own, getpid());
    return readlink("/proc/self", shown, sizeof shown - 1) > 0 && strcmp(own, shown) == 0;
}

static void add_descendants(struct tree *t)
{
    if (!has_own_proc())
        return;
    for (size_t i = 0; i < t->count; i++)
        add_children(t, t->pids[i]);
}

void process_tree_kill(pid_t leader)
{
    struct tree t = {.pids = {leader}, .count = 1};

    add_descendants(&t);
    signal_groups(&t, SIGKILL);
}

void process_tree_end(pid_t leader)
{
    int64_t deadline_ns = clock_monotonic_ns() + GRACE_NS;
    struct tree t = {.pids = {leader}, .count = 1};

    prctl(PR_SET_CHILD_SUBREAPER, 1); /* an orphan stays in its group until it is reaped, which a container's first process may never do */
    add_descendants(&t);
    signal_groups(&t, SIGTERM);
    while (clock_monotonic_ns() < deadline_ns) {
        reap_children();
        if (!signal_groups(&t, 0))
            return;
        poll(NULL, 0, POLL_MS);
    }
    signal_groups(&t, SIGKILL);
}
