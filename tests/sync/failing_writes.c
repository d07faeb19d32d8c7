/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Preloaded into raftctl sync. It counts the calls that change files, and disturbs the one with the number SYNC_FAULT_AT: with
 * SYNC_FAULT=kill the process is killed before it, and otherwise it fails with ENOSPC. The call's name goes to standard error.
 * With SYNC_FAULT=stop, the process instead stops with SIGSTOP before each write. SYNC_FAULT=cut is like kill, but counts only syncs.
 * The process never sleeps, or each of the many returns would wait for the next second. It reports the first sleep that it skips.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static long remaining;
static bool kills, stops, cuts;
static pid_t owner;

__attribute__((constructor)) static void start(void)
{
    const char *at = getenv("SYNC_FAULT_AT"), *fault = getenv("SYNC_FAULT");

    remaining = at ? strtol(at, NULL, 10) : 0;
    cuts = fault && strcmp(fault, "cut") == 0;
    kills = cuts || (fault && strcmp(fault, "kill") == 0);
    stops = fault && strcmp(fault, "stop") == 0;
    owner = getpid();
    unsetenv("LD_PRELOAD");
}

static bool fails(const char *name)
{
    if (stops && strcmp(name, "write") == 0)
        raise(SIGSTOP);
    if (getpid() != owner || (cuts && !strstr(name, "sync")) || --remaining != 0)
        return false;
    fprintf(stderr, "injected: %s\n", name);
    if (kills)
        raise(SIGKILL);
    errno = ENOSPC;
    return true;
}

static bool is_file(int fd)
{
    struct stat s;

    return fd > STDERR_FILENO && fstat(fd, &s) == 0 && S_ISREG(s.st_mode);
}

/* The view of the check has a link for each entry of each directory above DIR. One stands for all. */
static bool is_first_link(void)
{
    static unsigned count;

    return count++ == 0;
}

/* The removal of old versions has as many steps as they have files, and all are alike. */
static bool is_state_file(const char *name)
{
    return strcmp(name, "reload") == 0 || strcmp(name, "switching") == 0 || strncmp(name, "saved", strlen("saved")) == 0;
}

/* NOLINTBEGIN(bugprone-macro-parentheses, readability-inconsistent-declaration-parameter-name) */
int nanosleep(const struct timespec *duration, struct timespec *left)
{
    static unsigned count;

    (void)duration;
    (void)left;
    if (count++ == 0)
        fputs("skipped a sleep\n", stderr);
    return 0;
}

#define WRAP(type, name, counts, parameters, arguments)                                                                                    \
    type name parameters                                                                                                                   \
    {                                                                                                                                      \
        return (counts) && fails(#name) ? -1 : ((type(*) parameters)dlsym(RTLD_NEXT, #name))arguments;                                     \
    }
#define WRAP_OPEN(name)                                                                                                                    \
    int name(int dir, const char *path, int flags, ...)                                                                                    \
    {                                                                                                                                      \
        va_list list;                                                                                                                      \
        mode_t mode;                                                                                                                       \
        va_start(list, flags);                                                                                                             \
        mode = flags & O_CREAT ? va_arg(list, mode_t) : 0;                                                                                 \
        va_end(list);                                                                                                                      \
        return flags & O_CREAT && fails(#name) ? -1                                                                                        \
                                               : ((int (*)(int, const char *, int, ...))dlsym(RTLD_NEXT, #name))(dir, path, flags, mode);  \
    }

/* clang-format off */
WRAP_OPEN(openat)
WRAP_OPEN(openat64)
WRAP(ssize_t, write, is_file(fd), (int fd, const void *data, size_t len), (fd, data, len))
WRAP(int, fsync, true, (int fd), (fd))
WRAP(int, syncfs, cuts, (int fd), (fd))
WRAP(int, fchmod, true, (int fd, mode_t mode), (fd, mode))
WRAP(int, mkdir, true, (const char *path, mode_t mode), (path, mode))
WRAP(int, mkdirat, true, (int dir, const char *path, mode_t mode), (dir, path, mode))
WRAP(int, mknod, true, (const char *path, mode_t mode, dev_t device), (path, mode, device))
WRAP(int, symlink, is_first_link(), (const char *target, const char *path), (target, path))
WRAP(int, symlinkat, true, (const char *target, int dir, const char *path), (target, dir, path))
WRAP(int, linkat, true, (int dir, const char *from, int to_dir, const char *to, int flags), (dir, from, to_dir, to, flags))
WRAP(int, renameat, true, (int dir, const char *from, int to_dir, const char *to), (dir, from, to_dir, to))
WRAP(int, renameat2, true, (int dir, const char *from, int to_dir, const char *to, unsigned flags), (dir, from, to_dir, to, flags))
WRAP(int, utimensat, kills, (int dir, const char *path, const struct timespec times[2], int flags), (dir, path, times, flags))
WRAP(int, unlinkat, kills && is_state_file(path), (int dir, const char *path, int flags), (dir, path, flags))
/* clang-format on */
/* NOLINTEND(bugprone-macro-parentheses, readability-inconsistent-declaration-parameter-name) */
