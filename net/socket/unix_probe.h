/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the process that listens on a Unix socket. */
#ifndef NET_SOCKET_UNIX_PROBE_H
#define NET_SOCKET_UNIX_PROBE_H

#include <stdbool.h>
#include <sys/socket.h>
#include <sys/types.h>

/* Returns whether the socket accepts a connection. *ret_pid is the listener, or 0 if it is in another PID namespace. Blocks. */
bool unix_probe(const char *path, int type, pid_t *ret_pid);

#endif
