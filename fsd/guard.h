/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The guard is a small child process that aborts the FUSE connection when raftfs dies, so that callers get ENOTCONN. An invalidation
 * (notify.h) can block on a directory lock held by a caller that waits for raftfs. That thread cannot be killed, so without the guard
 * a killed raftfs, its connection and the caller would hang. After a crash, raftfs aborts the connection itself.
 * If systemd has started the mount, the guard runs outside the mount's unit, and then restarts it.
 */
#ifndef FSD_GUARD_H
#define FSD_GUARD_H

#include <sys/types.h>

struct guard {
    int abort_fd; /* writing to it aborts the connection; -1 if unavailable */
    pid_t pid;    /* 0: none */
};

/* Starts the guard for the new mount at dir, which need not serve requests yet. Call it from the main thread. */
void guard_start(struct guard *g, const char *dir);
/* Aborts the connection, which unblocks callers and invalidations. Does nothing if it has already ended. */
void guard_abort(const struct guard *g);
void guard_stop(struct guard *g);

#endif
