/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The seccomp filter: an allowlist of system calls. Any other call fails with ENOSYS, as on an older kernel, so libraries usually fall
 * back to another call. The first refusal of each call is logged.
 */
#ifndef RAFTD_SANDBOX_SYSCALL_FILTER_H
#define RAFTD_SANDBOX_SYSCALL_FILTER_H

#include "common/error.h"

/*
 * Installs the filter for all threads and for executed programs, and sets no_new_privs. SIGSYS must not be blocked, or a refused call
 * kills the process. After an error nothing is filtered.
 */
enum status syscall_filter_install(struct error *ret_error) MUST_CHECK;

#endif
