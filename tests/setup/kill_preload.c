/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Kills the process just before its step number $KILL_AT_STEP. A step replaces a file, opens a connection or starts a program. With
 * $KILL_COUNTS_SENDS, each send(2) is a step too.
 */
#define _GNU_SOURCE 1
#include <dlfcn.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>

#define NEXT(name) ((__typeof__(name) *)take_step(#name))

static long steps_left;

__attribute__((constructor)) static void start(void)
{
    const char *text = getenv("KILL_AT_STEP");

    steps_left = text ? strtol(text, NULL, 10) : 0;
    unsetenv("LD_PRELOAD"); /* the children run to their end */
}

static void *take_step(const char *name)
{
    if (--steps_left == 0)
        raise(SIGKILL);
    return dlsym(RTLD_NEXT, name);
}

int rename(const char *from, const char *to)
{
    return NEXT(rename)(from, to);
}

int connect(int fd, const void *address, unsigned len);
int connect(int fd, const void *address, unsigned len)
{
    return NEXT(connect)(fd, address, len);
}

ssize_t send(int fd, const void *data, size_t len, int flags);
ssize_t send(int fd, const void *data, size_t len, int flags)
{
    steps_left += steps_left > 0 && !getenv("KILL_COUNTS_SENDS");
    return NEXT(send)(fd, data, len, flags);
}

int posix_spawnp(pid_t *pid, const char *file, const posix_spawn_file_actions_t *actions, const posix_spawnattr_t *attributes,
                 char *const argv[], char *const envp[])
{
    return NEXT(posix_spawnp)(pid, file, actions, attributes, argv, envp);
}
