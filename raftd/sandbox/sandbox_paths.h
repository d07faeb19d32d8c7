/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file system sandbox: a list of allowed paths, enforced with Landlock. Once it is enforced, all other paths are denied, even to
 * root. Files that are already open stay usable. The restriction survives an exec, and can only be tightened.
 */
#ifndef RAFTD_SANDBOX_SANDBOX_PATHS_H
#define RAFTD_SANDBOX_SANDBOX_PATHS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/error.h"

/* The sources of the process metrics. raftd opens them inside the sandbox after it has executed itself. */
#define SANDBOX_PROC_STATM "/proc/self/statm"
#define SANDBOX_PROC_FDS "/proc/self/fd"

enum sandbox_access {
    SANDBOX_READ,    /* read the path and everything below it */
    SANDBOX_EXECUTE, /* read and execute: a program or its loader */
    SANDBOX_SOCKETS, /* create and remove Unix sockets in the directory */
    SANDBOX_WRITE,   /* read, write, create and remove below the path; no execution and no devices */
};

struct sandbox_path {
    enum sandbox_access access;
    char *path;
};

struct sandbox_paths {
    struct sandbox_path *list;
    size_t count, cap;
};

/* Adds a copy of the path, which may be relative to the working directory. A path that does not exist at enforcement stays denied. */
void sandbox_paths_add(struct sandbox_paths *paths, enum sandbox_access access, const char *path);
/*
 * Allows reading a file that another program renews or creates later. That program may replace the file, its directory, or any link on
 * the way to it. So the rule covers the parent of the file's directory, and the directories that hold each link and its target. It
 * never covers the root directory.
 */
void sandbox_paths_add_renewable(struct sandbox_paths *paths, const char *path);
/* Adds what getaddrinfo(3), time zones and OpenSSL may read at any time, and what raftd needs to execute itself again. */
void sandbox_paths_add_system(struct sandbox_paths *paths);
/* Returns the first path that file permissions deny to this process, or NULL. Call it without effective capabilities. */
const char *sandbox_paths_find_denied(const struct sandbox_paths *paths);
void sandbox_paths_fini(struct sandbox_paths *paths);

/* Restricts this thread and its future threads to the list. Needs no_new_privs. After an error nothing is restricted. */
enum status sandbox_paths_enforce(const struct sandbox_paths *paths, struct error *ret_error) MUST_CHECK;

#endif
