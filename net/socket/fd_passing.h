/* SPDX-License-Identifier: Apache-2.0 */
/* Messages between related processes, each with an optional file descriptor (SCM_RIGHTS). All calls block, and report errors in errno. */
#ifndef NET_SOCKET_FD_PASSING_H
#define NET_SOCKET_FD_PASSING_H

#include <stdbool.h>
#include <stddef.h>

/* Creates two connected sockets that keep message boundaries. Both are closed on exec. */
bool fd_passing_pair(int ret_sockets[2]);
/* Sends a message with a duplicate of fd, or without a descriptor if fd is -1. */
bool fd_passing_send(int sock, const void *message, size_t len, int fd);
/* Receives a message of exactly len bytes. *ret_fd is -1 if it has no descriptor. EPIPE: the peer has closed its socket. */
bool fd_passing_receive(int sock, void *ret_message, size_t len, int *ret_fd);

#endif
