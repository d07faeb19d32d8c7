/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ends a command with all its processes. The service manager signals only sync itself, so that a daemon which an earlier command has started
 * keeps running.
 */
#ifndef CTL_SYNC_PREPARE_PROCESS_TREE_H
#define CTL_SYNC_PREPARE_PROCESS_TREE_H

#include <sys/types.h>

/*
 * Sends SIGTERM to the process group of the child `leader`, and to the groups of all descendants of its processes, such as the group of
 * timeout(1). Blocks until they are empty, and kills them after 10 seconds. It reaps all children that have ended. Safe in a signal handler.
 */
void process_tree_end(pid_t leader);
/* Sends SIGKILL to the same groups. It neither waits nor reaps. */
void process_tree_kill(pid_t leader);

#endif
