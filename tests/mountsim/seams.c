/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Replaces the mount's machine: the clock, randomness, the log, sockets, threads, /proc and the guard process. The linker redirects the
 * calls (--wrap), or finds these definitions before those in the libraries. The mount's threads become tasks.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/utsname.h>

#include "common/log.h"
#include "fsd/client/process.h"
#include "fsd/fs.h"
#include "fsd/guard.h"
#include "tests/mountsim/caches.h"
#include "tests/mountsim/link.h"
#include "tests/mountsim/programs.h"
#include "tests/mountsim/run.h"
#include "tests/mountsim/store.h"
#include "tests/mountsim/world.h"

#define INIT_PID 1
#define LOG_LINE_BYTES 200

/* Declares and starts the definition of the function that replaces `name`. */
#define WRAP(type, name, ...)                                                                                                              \
    type __wrap_##name(__VA_ARGS__);                                                                                                       \
    type __wrap_##name(__VA_ARGS__)

/* ---- the machine ---- */

/* Each reading takes time, so that a loop that polls the clock ends. */
WRAP(int64_t, clock_monotonic_ns, void)
{
    return world.now_ns += NS_PER_MICROSECOND;
}

WRAP(int64_t, clock_wall_ns, void)
{
    return world.now_ns;
}

WRAP(uint64_t, rng_seed_from_system, void)
{
    return rng_next(&world.rng);
}

void __wrap_log_write(enum log_level level, const char *event, const char *format, ...) PRINTF_LIKE(3, 4);
void __wrap_log_write(enum log_level level, const char *event, const char *format, ...)
{
    char line[LOG_LINE_BYTES];
    va_list args;

    (void)level;
    world.noticed_restores += strcmp(event, "mount.store_replaced") == 0;
    world.missed_events += strcmp(event, "mount.events_missed") == 0;
    if (!world.is_tracing || strncmp(event, "mount.", strlen("mount.")) != 0)
        return;
    va_start(args, format);
    vsnprintf(line, sizeof line, format, args);
    va_end(args);
    TRACE("    %s: %.*s", event, (int)strcspn(line, "="), line); /* its fields can have paths, which differ between runs */
}

WRAP(enum status, socket_connect_start, const struct sockaddr_storage *address, socklen_t len, int *ret_fd, struct error *ret_error)
{
    const struct sockaddr_in *to = (const struct sockaddr_in *)address;
    int fd = ntohs(to->sin_port) >= STORE_FIRST_PORT ? store_connect(ntohs(to->sin_port)) : link_connect();

    (void)len;
    store_wake();
    if (fd < 0) {
        errno = ECONNREFUSED;
        return error_set(ret_error, ST_UNREACHABLE, "Connection refused");
    }
    *ret_fd = fd;
    return ST_OK;
}

ssize_t __real_send(int fd, const void *data, size_t len, int flags);
WRAP(ssize_t, send, int fd, const void *data, size_t len, int flags)
{
    store_wake();
    return __real_send(fd, data, len, flags);
}

/* ---- the loop ---- */

void __real_loop_run_once(struct loop *l, int max_wait_ms);

/* While the mount would wait, the rest of the world runs. */
WRAP(void, loop_run_once, struct loop *l, int max_wait_ms)
{
    if (max_wait_ms)
        run_step(l);
    else
        __real_loop_run_once(l, 0);
}

WRAP(void, loop_run, struct loop *l)
{
    run_while_mounted(l);
}

/* ---- the kernel ---- */

WRAP(int, fuse_session_mount, struct fuse_session *session, const char *dir)
{
    (void)dir;
    return device_open(session, caches_notify);
}

WRAP(void, fuse_module_load, void)
{
}

/* It would silence the notifications of all later mounts of this process. */
WRAP(void, notify_kernel_end, void)
{
}

ssize_t __real_writev(int fd, const struct iovec *parts, int count);
WRAP(ssize_t, writev, int fd, const struct iovec *parts, int count)
{
    return device_has_fd(fd) ? device_write(parts, count) : __real_writev(fd, parts, count);
}

void guard_start(struct guard *g, const char *dir)
{
    (void)g, (void)dir;
}

void guard_abort(const struct guard *g)
{
    (void)g;
}

void guard_stop(struct guard *g)
{
    (void)g;
}

/* ---- threads ---- */

WRAP(int, pthread_create, pthread_t *ret_thread, const pthread_attr_t *attributes, void *(*run_fn)(void *), void *arg)
{
    (void)attributes;
    *ret_thread = (pthread_t)task_start(run_fn, arg);
    return 0;
}

WRAP(int, pthread_join, pthread_t thread, void **ret_result)
{
    struct task *t = (struct task *)thread;

    (void)ret_result;
    while (!task_has_ended(t)) {
        world.now_ns += NS_PER_MS;
        task_run_due();
    }
    task_free(t);
    return 0;
}

WRAP(int, pthread_cond_wait, pthread_cond_t *condition, pthread_mutex_t *lock)
{
    pthread_mutex_unlock(lock);
    task_wait(condition, INT64_MAX);
    return pthread_mutex_lock(lock);
}

WRAP(int, pthread_cond_signal, pthread_cond_t *condition)
{
    task_wake(condition, 0);
    return 0;
}

/* ---- processes: each command is a child of its shell, and each shell leads a process group ---- */

static int32_t shell_of(int32_t pid)
{
    return pid - pid % PIDS_PER_SHELL;
}

bool process_find(int32_t pid, int32_t *ret_process, int32_t *ret_parent)
{
    if (pid < PIDS_PER_SHELL)
        return false;
    *ret_process = pid;
    *ret_parent = pid == shell_of(pid) ? INIT_PID : shell_of(pid);
    return true;
}

int32_t process_of_thread(int32_t pid)
{
    return pid < PIDS_PER_SHELL ? 0 : pid;
}

int32_t process_group(int32_t pid)
{
    return shell_of(pid);
}

struct process_name process_name(int32_t process)
{
    (void)process;
    return (struct process_name){"sh"};
}

bool process_is_interrupted(int32_t pid)
{
    (void)pid;
    return true;
}

int64_t process_age_ns(int32_t pid)
{
    (void)pid;
    return 0;
}

bool process_has_capability(int32_t pid, unsigned capability, uint32_t owner)
{
    (void)pid, (void)capability, (void)owner;
    return false;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the signature is that of process.h */
size_t process_list_files(int32_t process, uint64_t ret_numbers[DESCRIPTORS_MAX])
{
    (void)process, (void)ret_numbers;
    return 0;
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the signature is libfuse's */
WRAP(int, fuse_req_getgroups, fuse_req_t req, int size, gid_t *list)
{
    (void)req, (void)size, (void)list;
    return 0;
}

/* ---- the kernel's release ---- */

WRAP(int, uname, struct utsname *ret_name)
{
    *ret_name = (struct utsname){.nodename = "simulated"};
    snprintf(ret_name->release, sizeof ret_name->release, "%s", world.plan.is_linux_7_0 ? "7.0.13" : "6.12.0");
    return 0;
}
