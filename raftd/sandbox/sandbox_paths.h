/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What of the file system this process goes on reaching: the places in a list, and, once the rest is closed (Landlock), nothing else, whoever it
 * runs as. Files that are open stay so. It holds for programs that are started, too, and can only be made less.
 */
#ifndef RAFTD_SANDBOX_SANDBOX_PATHS_H
#define RAFTD_SANDBOX_SANDBOX_PATHS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/error.h"

enum reach_use {
    REACH_READ,    /* it, and what is below it */
    REACH_RUN,     /* a program, and what starts it */
    REACH_SOCKETS, /* Unix sockets come and go in it */
    REACH_STORE,   /* everything comes and goes below it, but programs and devices */
};

struct reach_place {
    enum reach_use use;
    char *path;
};

struct reach {
    struct reach_place *list;
    size_t count, cap;
};

/* Relative to the working directory. What is not there stays out of reach. */
void reach_add(struct reach *r, enum reach_use use, const char *path);
/*
 * Allows reading a file that others renew or create later. They replace the file, its directory, or any link on the way to it. So the rule
 * covers the parent of the file's directory, and the directories that hold each link and its target. It never covers the root directory.
 */
void reach_add_renewed(struct reach *r, const char *path);
/* What getaddrinfo(3), time zones and OpenSSL read whenever they like; this program, to start it again; and its libraries. */
void reach_add_system(struct reach *r);
/* One that this process may not use by its user and groups alone; NULL: there is none. Asked without capabilities. */
const char *reach_find_closed(const struct reach *r);
void reach_fini(struct reach *r);

/* For this thread, and those that it starts. Needs no_new_privs. An error: nothing was closed, for the kernel cannot do it. */
enum status reach_close_the_rest(const struct reach *r, struct error *ret_error) MUST_CHECK;

#endif
