/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the operator's check and reload commands. Nothing from the store is ever part of a command line or of the environment. */
#ifndef CTL_SYNC_HOOK_H
#define CTL_SYNC_HOOK_H

#include "ctl/sync/mirror.h"

struct hook {
    const char *name;    /* for error messages */
    const char *command; /* for /bin/sh; empty: succeed */
    bool runs_in_build;  /* otherwise it is about DIR, and runs in sync's working directory */
    int64_t timeout_ns;
};

/* Runs the command and waits. After a failure, the error has the end of its output. At the timeout its process group is killed. */
enum status hook_run(const struct hook *h, struct mirror *m, int64_t rev, struct error *ret_error) MUST_CHECK;
/* Terminates the running command, if any. Safe in a signal handler. */
void hook_terminate(void);

#endif
