/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The broker: a child process that opens the configured paths when the sandbox denies them. Landlock rules are bound to the directories
 * that existed at startup, so they cannot follow a path whose directories are later replaced, mounted or linked elsewhere.
 *
 * The broker has raftd's user, capabilities and system call filter, but no Landlock rules. It does only two things: it opens the configured
 * files for reading, and it manages backup files in the backup directory. It reads no file content, and exits when raftd does.
 */
#ifndef RAFTD_SANDBOX_BROKER_H
#define RAFTD_SANDBOX_BROKER_H

#include "common/error.h"
#include "raftd/sandbox/sandbox_paths.h"

#define BROKER_BACKUP_PREFIX "raftd-" /* of every file name that the broker accepts */

enum broker_op {
    BROKER_READ,     /* opens the file at the path */
    BROKER_READ_NOW, /* opens the file at the path, with O_NONBLOCK */
    BROKER_OPEN_DIR, /* opens the directory at the path, for listing and syncing */
    BROKER_CREATE,   /* creates name in the directory, and opens it for reading and writing */
    BROKER_RENAME,   /* renames name in the directory to new_name */
    BROKER_REMOVE,   /* removes name from the directory */
};

/* Reconnects to the broker after raftd has executed itself. Call it before any configured file is read. */
void broker_adopt(void);
/*
 * Starts the broker for the SANDBOX_READ files and the SANDBOX_WRITE directories in the list, unless it is empty or the broker is running.
 * Call it before the Landlock rules are enforced, and before a second thread exists.
 */
enum status broker_start(const struct sandbox_paths *paths, struct error *ret_error) MUST_CHECK;
/*
 * Performs the operation in this process, and in the broker if that fails with EACCES. Names that it does not use are "". Returns a
 * descriptor, or 0 if the operation opens nothing, or -1 with errno. Blocks as long as the disk does; any thread may call it.
 */
int broker_call(enum broker_op op, const char *path, const char *name, const char *new_name);

#endif
