/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the operator's commands. Nothing from the store is ever part of a command line or of the environment. */
#ifndef CTL_SYNC_PREPARE_HOOK_H
#define CTL_SYNC_PREPARE_HOOK_H

#include "ctl/sync/state/mirror.h"

struct hook {
    const char *name;    /* for error messages */
    const char *command; /* for /bin/sh; empty: succeed */
    int64_t timeout_ns;
};

struct hook_call {
    const char *dir; /* of the version */
    int64_t rev;
    bool runs_in_dir;       /* otherwise it runs in sync's working directory */
    const char *output;     /* the directory for a render command, whose messages go only to standard error; otherwise NULL */
    const char *log;        /* the file of the state directory for its messages; NULL: MIRROR_OUTPUT */
    struct slice mounts;    /* to bind in a mount namespace of the command: sources and targets in turn, each with a NUL */
    bool is_failure_logged; /* the last run has failed on the same files, so the log needs no more of its messages */
};

/*
 * Runs the command and waits. After a failure, the error has the end of its output. If the files are rendered, the log gets that instead.
 * At the timeout, the command is killed with its descendants.
 */
enum status hook_run(const struct hook *h, struct mirror *m, const struct hook_call *call, struct error *ret_error) MUST_CHECK;
/* Returns whether this process may give a command a mount namespace. */
bool hook_can_mount(struct mirror *m);
/* Makes the kernel reap the orphans that a container's first process inherits. hook_run reaps them itself while it waits. */
void hook_reap_orphans(void);
/* Ends the running command, if any, and waits for that (process_tree.h). Safe in a signal handler. The caller must exit afterwards. */
void hook_terminate(void);

#endif
