/* SPDX-License-Identifier: Apache-2.0 */
/*
 * raftd drops privileges at startup, before it reads from the network, to limit what an exploit can reach. It gives up capabilities,
 * file system access (sandbox_paths.h) and system calls (syscall_filter.h), and other processes of the same user cannot trace it.
 *
 * Started as root, it keeps uid 0, which owns its data directory and keys, unless --run-as names another user. raftd can execute
 * itself again inside the sandbox, and the restrictions stay in force.
 */
#ifndef RAFTD_SANDBOX_PRIVILEGES_H
#define RAFTD_SANDBOX_PRIVILEGES_H

#include "raftd/config/conf.h"

/*
 * Switches to the user of --run-as, if given, and creates missing data and backup directories for that user. Call it before opening
 * them.
 */
enum status privileges_change_user(const struct conf *conf, struct error *ret_error) MUST_CHECK;
/*
 * Enters the sandbox, and logs each part that the kernel does not support. Call it once the data directory exists, and before a second
 * thread does.
 */
void privileges_drop(const struct conf *conf, const char *wal_dir); /* wal_dir: NULL if the log is in the data directory */

#endif
