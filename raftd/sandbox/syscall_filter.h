/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What this process may ask of the kernel from now on: the calls in a table (syscall_filter.c), and no others (seccomp). One that is refused does
 * nothing and fails with ENOSYS, as on a kernel that does not know it: libraries have another way then, as a rule. The first time the log names it.
 */
#ifndef RAFTD_SANDBOX_SYSCALL_FILTER_H
#define RAFTD_SANDBOX_SYSCALL_FILTER_H

#include "common/error.h"

/*
 * For all threads, and for programs that are started; sets no_new_privs. SIGSYS must not be blocked: a refused call would be the process's end.
 * An error: nothing is refused, for the kernel cannot do it.
 */
enum status system_calls_refuse_others(struct error *ret_error) MUST_CHECK;

#endif
