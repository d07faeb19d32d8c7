/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The groups are found by the parent of each process in /proc. The lists of children there belong to single threads, and some kernels lack
 * them. Nothing here uses stdio or allocates memory, because that is not safe in a signal handler.
 */
#include "ctl/sync/prepare/process_tree.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/cleanup.h"
#include "common/clock.h"

#define GRACE_NS (10 * NS_PER_S)
#define POLL_MS 5
#define GROUPS_MAX 4096
#define LISTING_BYTES 4096
#define STAT_BYTES 128 /* reaches beyond the parent's ID */
#define PID_BYTES 16
#define DECIMAL 10

struct groups {
    pid_t ids[GROUPS_MAX];
    size_t count;
};

/* Returns 0 if the text does not start with a digit. */
static pid_t parse_pid(const char *text)
{
    pid_t pid = 0;

    for (; *text >= '0' && *text <= '9'; text++)
        pid = pid * DECIMAL + (*text - '0');
    return pid;
}

/* Returns 0 if the parent is unknown. The file starts with "PID (NAME) STATE PARENT", and NAME can have any characters. */
static pid_t read_parent(int proc_fd, const char *pid_text)
{
    char path[NAME_MAX + sizeof "/stat"], text[STAT_BYTES + sizeof ") S "] = "";
    CLEANUP(close_cleanup) int fd = -1;
    const char *name_end;

    stpcpy(stpcpy(path, pid_text), "/stat");
    fd = openat(proc_fd, path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || read(fd, text, STAT_BYTES) <= 0)
        return 0;
    name_end = strrchr(text, ')');
    return name_end ? parse_pid(name_end + strlen(") S ")) : 0;
}

static bool has_group(const struct groups *g, pid_t id)
{
    for (size_t i = 0; i < g->count; i++)
        if (g->ids[i] == id)
            return true;
    return false;
}

/* Adds the group of a process if its parent is in one of the groups. */
static void add_process(struct groups *g, int proc_fd, const char *name)
{
    pid_t pid = parse_pid(name), id = pid ? getpgid(pid) : 0, parent;

    if (id <= 1 || id == getpgrp()) /* kill gives 0 and -1 other meanings */
        return;
    if (has_group(g, id) || g->count == GROUPS_MAX)
        return;
    parent = read_parent(proc_fd, name);
    if (parent && has_group(g, getpgid(parent)))
        g->ids[g->count++] = id;
}

static void add_processes(struct groups *g)
{
    _Alignas(struct dirent64) char listing[LISTING_BYTES];
    CLEANUP(close_cleanup) int proc_fd = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ssize_t len;

    while ((len = getdents64(proc_fd, listing, sizeof listing)) > 0)
        for (ssize_t at = 0; at < len;) {
            const struct dirent64 *entry = (const void *)(listing + at);
            add_process(g, proc_fd, entry->d_name);
            at += entry->d_reclen;
        }
}

/* The IDs in the /proc of another PID namespace would name other processes. */
static bool has_own_proc(void)
{
    char shown[PID_BYTES] = "";

    return readlink("/proc/self", shown, sizeof shown - 1) > 0 && parse_pid(shown) == getpid();
}

/* A child can be listed before its parent, so this repeats until it finds no new group. */
static void add_descendants(struct groups *g)
{
    if (!has_own_proc())
        return;
    for (size_t old_count = 0; old_count < g->count;) {
        old_count = g->count;
        add_processes(g);
    }
}

/* Returns whether any of the groups has a process. */
static bool signal_groups(const struct groups *g, int number)
{
    bool has_process = false;

    for (size_t i = 0; i < g->count; i++)
        has_process |= kill(-g->ids[i], number) == 0;
    return has_process;
}

static void reap_children(void)
{
    while (waitpid(-1, NULL, WNOHANG) > 0)
        continue;
}

void process_tree_kill(pid_t leader)
{
    struct groups g = {.ids = {leader}, .count = 1};

    add_descendants(&g);
    signal_groups(&g, SIGKILL);
}

void process_tree_end(pid_t leader)
{
    int64_t deadline_ns = clock_monotonic_ns() + GRACE_NS;
    struct groups g = {.ids = {leader}, .count = 1};

    prctl(PR_SET_CHILD_SUBREAPER, 1); /* an orphan stays in its group until it is reaped, which a container's first process may never do */
    add_descendants(&g);
    signal_groups(&g, SIGTERM);
    while (clock_monotonic_ns() < deadline_ns) {
        reap_children();
        if (!signal_groups(&g, 0))
            return;
        poll(NULL, 0, POLL_MS);
    }
    add_descendants(&g); /* a command that ignores SIGTERM may have started more */
    signal_groups(&g, SIGKILL);
}
