/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A table of names, and what becomes of the others. What is in it: all that raftd, glibc, OpenSSL and the ways to look up a host's name ask for;
 * also calls that are rare or of other machines, where they can do no more than those. What is not, on purpose: other processes, namespaces,
 * mounts, tracing, other users, modules, clocks, io_uring.
 */
#include "raftd/sandbox/syscall_filter.h"

#include <errno.h>
#include <sched.h>
#include <seccomp.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <ucontext.h>
#include <unistd.h>

#include "common/log.h"

/* clang-format off */
static const char *const allowed[] = {
    /* memory */
    "brk", "madvise", "membarrier", "mlock", "mmap", "mprotect", "mremap", "msync", "munlock", "munmap",
    /* threads and signals */
    "exit", "exit_group", "futex", "futex_waitv", "get_robust_list", "getcpu", "getpid", "gettid", "pause", "restart_syscall", "rseq",
    "rt_sigaction", "rt_sigpending", "rt_sigprocmask", "rt_sigreturn", "rt_sigsuspend", "rt_sigtimedwait", "sched_getaffinity", "sched_getparam",
    "sched_getscheduler", "sched_yield", "setpriority", "set_robust_list", "set_tid_address", "sigaltstack", "signalfd4",
    /* time */
    "clock_getres", "clock_gettime", "clock_nanosleep", "gettimeofday", "nanosleep", "time", "timerfd_create", "timerfd_gettime",
    "timerfd_settime", "times",
    /* waiting */
    "epoll_create1", "epoll_ctl", "epoll_pwait", "epoll_pwait2", "epoll_wait", "eventfd2", "pipe2", "poll", "ppoll", "pselect6", "select",
    /* files */
    "access", "chdir", "chmod", "close", "close_range", "copy_file_range", "dup", "dup2", "dup3", "faccessat", "faccessat2", "fadvise64",
    "fallocate", "fchdir", "fchmod", "fchmodat", "fcntl", "fdatasync", "flock", "fstat", "fstatfs", "fsync", "ftruncate", "getcwd", "getdents64",
    "ioctl", "lseek", "lstat", "mkdir", "mkdirat", "newfstatat", "open", "openat", "openat2", "pread64", "preadv", "preadv2", "pwrite64",
    "pwritev", "pwritev2", "read", "readahead", "readlink", "readlinkat", "readv", "rename", "renameat", "renameat2", "rmdir", "sendfile",
    "stat", "statfs", "statx", "sync_file_range", "syncfs", "truncate", "umask", "unlink", "unlinkat", "utimensat", "write", "writev",
    /* sockets, but for making one */
    "accept", "accept4", "bind", "connect", "getpeername", "getsockname", "getsockopt", "listen", "recvfrom", "recvmmsg", "recvmsg", "sendmmsg",
    "sendmsg", "sendto", "setsockopt", "shutdown", "socketpair",
    /* what it is, and how much it may use */
    "getegid", "geteuid", "getgid", "getgroups", "getpgrp", "getppid", "getpriority", "getrandom", "getresgid", "getresuid", "getrlimit",
    "getrusage", "getsid", "getuid", "prlimit64", "setrlimit", "sysinfo", "uname",
    /* beginning anew, as where damage was found: this program, and what it does to give up more */
    "arch_prctl", "capget", "capset", "execve", "landlock_add_rule", "landlock_create_ruleset", "landlock_restrict_self", "prctl", "seccomp",
};
/* clang-format on */

static const int families[] = {AF_UNIX, AF_INET, AF_INET6, AF_NETLINK /* getaddrinfo(3) asks which addresses this machine has */};

#define NAMESPACES (CLONE_NEWNS | CLONE_NEWCGROUP | CLONE_NEWUTS | CLONE_NEWIPC | CLONE_NEWUSER | CLONE_NEWPID | CLONE_NEWNET)

/* ---- who is refused ---- */

#define CALLS_MAX 1024

static struct {
    char *name;
    atomic_bool is_told;
} calls[CALLS_MAX];

static void set_result(ucontext_t *context, int error)
{
#if defined __x86_64__
    context->uc_mcontext.gregs[REG_RAX] = -error;
#elif defined __aarch64__
    context->uc_mcontext.regs[0] = (unsigned long long)-error;
#else
    (void)context;
    (void)error;
    abort(); /* there is a place for it: to be named here */
#endif
}

/*
 * In the thread that called. The log is no function for signal handlers, but this one comes only where a call was refused, and with its lock held
 * the log makes none but those in the table.
 */
static void on_refused(int signal, siginfo_t *info, void *context)
{
    unsigned number = (unsigned)info->si_syscall;
    const char *name = number < CALLS_MAX ? calls[number].name : NULL;
    int before = errno;

    (void)signal;
    if (number >= CALLS_MAX || !atomic_exchange(&calls[number].is_told, true))
        log_error("server", "a system call was refused name=%s number=%u why=\"raftd is not known to need it; --sandbox=false allows all\"",
                  name ? name : "unknown", number);
    errno = before;
    set_result(context, ENOSYS);
}

static void await_refused(void)
{
    struct sigaction action = {.sa_sigaction = on_refused, .sa_flags = SA_SIGINFO | SA_NODEFER};

    /* Now: the handler can take no memory. */
    for (int i = 0; i < CALLS_MAX; i++)
        if (!calls[i].name)
            calls[i].name = seccomp_syscall_resolve_num_arch(SCMP_ARCH_NATIVE, i);
    sigaction(SIGSYS, &action, NULL);
}

/* ---- the filter ---- */

/* Where its first argument, of which mask counts, is that. */
static int allow_where(scmp_filter_ctx filter, int call, uint64_t mask, uint64_t is)
{
    const struct scmp_arg_cmp argument = {.arg = 0, .op = SCMP_CMP_MASKED_EQ, .datum_a = mask, .datum_b = is};

    return seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, call, 1, &argument);
}

/* 0, or a negative errno. Calls that this machine does not have are passed over. */
static int fill(scmp_filter_ctx filter)
{
    int error = 0;

    for (size_t i = 0; !error && i < sizeof allowed / sizeof *allowed; i++) {
        int call = seccomp_syscall_resolve_name(allowed[i]);
        if (call >= 0)
            error = seccomp_rule_add(filter, SCMP_ACT_ALLOW, call, 0);
    }
    for (size_t i = 0; !error && i < sizeof families / sizeof *families; i++)
        error = allow_where(filter, SCMP_SYS(socket), UINT32_MAX, (uint64_t)families[i]);
    /* Threads, but no processes. The newer call has its flags in memory, where no filter looks: without it libraries take the older one. */
    if (!error)
        error = allow_where(filter, SCMP_SYS(clone), CLONE_THREAD | NAMESPACES, CLONE_THREAD);
    if (!error)
        error = seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(clone3), 0);
    if (!error) /* as abort(3) does */
        error = allow_where(filter, SCMP_SYS(tgkill), UINT32_MAX, (uint64_t)getpid());
    /* What a debugger makes of a call that it skips. */
    return error ? error : seccomp_rule_add(filter, SCMP_ACT_ALLOW, -1, 0);
}

enum status system_calls_refuse_others(struct error *ret_error)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_TRAP);
    int error = filter ? 0 : -ENOMEM;

    if (!error)
        error = seccomp_attr_set(filter, SCMP_FLTATR_CTL_TSYNC, 1);
    if (!error)
        error = seccomp_attr_set(filter, SCMP_FLTATR_API_TSKIP, 1);
    /* Else some kernels make every thread pay for attacks between processes that share a core. */
    if (!error)
        (void)seccomp_attr_set(filter, SCMP_FLTATR_CTL_SSB, 1);
    if (!error)
        error = fill(filter);
    if (!error) {
        await_refused();
        error = seccomp_load(filter);
    }
    seccomp_release(filter);
    return error ? error_set(ret_error, ST_IO, "seccomp: %s", strerror(-error)) : ST_OK;
}
