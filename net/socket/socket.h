/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Listening and connecting without blocking. Descriptors are non-blocking and close-on-exec, TCP_NODELAY and
 * keep-alive are set (a peer that vanished is noticed within 20 s). A Unix socket is made with mode 0600 under a safe umask; a
 * stale one (nobody answers) is removed, a live one is ST_BUSY.
 */
#ifndef NET_SOCKET_SOCKET_H
#define NET_SOCKET_SOCKET_H

#include "common/error.h"
#include "common/principal.h"
#include "net/event/loop.h"
#include "net/socket/url.h"

struct listener;
/* accept_fn owns the descriptor (and closes what is beyond CONNS_MAX). Accepting pauses while descriptors are exhausted. */
enum status listener_open(struct loop *l, const struct url *url,
                          void (*accept_fn)(void *arg, int fd), void *arg,
                          struct listener **ret_listener, struct error *ret_error) MUST_CHECK;
void listener_close(struct listener *l); /* NULL is fine; removes a Unix socket it made */
/* Returns the TCP port, which the kernel has chosen if the URL had port 0. */
uint16_t listener_port(const struct listener *l);
/* Continues on another loop, and keeps the connections that wait to be accepted. No other thread may be running either loop. */
void listener_move(struct listener *l, struct loop *to);

/* A connection attempt: *ret_fd is connecting; it is writable when done, then socket_connect_result tells. A failure sets errno. */
enum status socket_connect_start(const struct sockaddr_storage *address, socklen_t len, int *ret_fd, struct error *ret_error) MUST_CHECK;
int socket_connect_result(int fd); /* 0 or an errno */

/* Returns whether both ends of a TCP connection have the same IP address. */
bool socket_is_local(int fd);
/* Returns whether the kernel is repeating what the other machine has not acknowledged. A machine acknowledges even for a busy process. */
bool socket_is_unacknowledged(int fd);
/* Returns the shortest round trip that the kernel has measured in the last minutes, or 0 if it has none, as for a Unix socket. */
int64_t socket_round_trip_ns(int fd);

/* Who is at the other end. */
void socket_get_principal(int fd, struct principal *ret_principal);

#endif
