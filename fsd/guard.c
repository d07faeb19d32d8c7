/* SPDX-License-Identifier: Apache-2.0 */
/* The guard process: one signal to wait for, one descriptor to write to. */
#include "fsd/guard.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/log.h"

#define CONNECTIONS "/sys/fs/fuse/connections"
#define GUARD_NAME "guard" /* not ours: who kills all that is called raftfs must not kill the guard with it */

/* Where nobody has mounted that file system, as in many containers, root can look into it all the same. */
static int open_connections(void)
{
    int fs = fsopen("fusectl", FSOPEN_CLOEXEC), fd = -1;

    if (fs >= 0 && fsconfig(fs, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0)
        fd = fsmount(fs, FSMOUNT_CLOEXEC, 0);
    if (fs >= 0)
        close(fs);
    return fd;
}

/* -1: see errno. */
static int open_abort(const char *dir)
{
    struct statx st;
    char path[80];
    int connections, fd;

    /* Without asking the mount, which nobody answers for yet. */
    if (statx(AT_FDCWD, dir, AT_STATX_DONT_SYNC, 0, &st) < 0)
        return -1;
    snprintf(path, sizeof path, CONNECTIONS "/%u/abort", st.stx_dev_minor);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd >= 0 || errno != ENOENT)
        return fd;
    connections = open_connections();
    if (connections < 0)
        return -1;
    fd = openat(connections, path + sizeof CONNECTIONS, O_WRONLY | O_CLOEXEC);
    close(connections);
    return fd;
}

void guard_abort(const struct guard *g)
{
    if (g->abort_fd >= 0 && write(g->abort_fd, "1", 1) < 0)
        log_warning("mount", "the connection to the kernel cannot be aborted, proceeding: %s", strerror(errno));
}

/* The signal comes when the thread ends that made us, also where another one keeps the process from ending. */
static void guard_main(const struct guard *g, pid_t parent)
{
    sigset_t death;
    siginfo_t info = {0};

    sigemptyset(&death);
    sigaddset(&death, SIGUSR1);
    prctl(PR_SET_PDEATHSIG, SIGUSR1);
    prctl(PR_SET_NAME, GUARD_NAME);
    if (strlen(program_invocation_name) >= strlen(GUARD_NAME))
        strncpy(program_invocation_name, GUARD_NAME, strlen(program_invocation_name)); /* what ps(1) shows */
    /* Whoever reads from what we got with us, or wants to unmount where we stand, is not to wait for us. */
    setsid();
    dup2(g->abort_fd, STDIN_FILENO);
    closefrom(STDIN_FILENO + 1);
    if (chdir("/") == 0 && getppid() == parent)
        while (sigwaitinfo(&death, &info) != SIGUSR1 || info.si_pid != parent)
            continue;
    _exit(write(STDIN_FILENO, "1", 1) != 1);
}

/*
 * A crash ends the other threads before this one, and waits for them: the guard would never hear of it. So whoever crashes aborts the
 * connection himself.
 */
static int fatal_abort_fd = -1;

static void on_fatal_signal(int number)
{
    ssize_t written = write(fatal_abort_fd, "1", 1);

    (void)written; /* there is nobody left to tell */
    raise(number);
}

static void catch_crashes(int abort_fd)
{
    static const int fatal[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT};
    struct sigaction ours = {.sa_handler = on_fatal_signal, .sa_flags = (int)SA_RESETHAND}, before;

    fatal_abort_fd = abort_fd;
    for (size_t i = 0; abort_fd >= 0 && i < sizeof fatal / sizeof *fatal; i++)
        if (sigaction(fatal[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            sigaction(fatal[i], &ours, NULL);
}

void guard_start(struct guard *g, const char *dir)
{
    pid_t parent = getpid();
    sigset_t all, before;

    g->pid = -1;
    g->abort_fd = open_abort(dir);
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before); /* for the guard to stay so */
    if (g->abort_fd >= 0)
        g->pid = fork();
    if (g->pid == 0)
        guard_main(g, parent);
    catch_crashes(g->abort_fd);
    sigprocmask(SIG_SETMASK, &before, NULL);
    if (g->pid > 0)
        return;
    g->pid = 0;
    log_warning("mount", "no guard, proceeding: if raftfs is killed, callers may need umount -f why=\"%s\"", strerror(errno));
}

void guard_stop(struct guard *g)
{
    if (g->pid) {
        kill(g->pid, SIGKILL);
        waitpid(g->pid, NULL, 0);
    }
    if (g->abort_fd >= 0)
        close(g->abort_fd);
}
