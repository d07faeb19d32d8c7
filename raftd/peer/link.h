/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A connection between two members with frames on it; it notices when the other side is dead. Either side of a connection. Who may speak,
 * and what a frame means, is peers.c's.
 */
#ifndef RAFTD_PEER_LINK_H
#define RAFTD_PEER_LINK_H

#include <stdbool.h>

#include "common/buf.h"
#include "common/slice.h"
#include "net/conn/conn.h"

struct link_socket {
    struct conn conn; /* its fd is -1 when it is closed; what is to be sent is appended to its out */
    struct buf in;    /* a frame that has not come whole */
    uint64_t received_bytes;
    size_t frame_bytes_max; /* a larger payload is damage; the owner may change it at any time */
    bool has_invalid_input; /* it is closed because it received bytes that are not a frame */
    /* A whole frame's payload; return false to close. May not close the link itself. */
    bool (*frame_fn)(void *arg, struct slice payload);
    /* The connection is up (a dialled one, or any with TLS). May be NULL. */
    void (*open_fn)(void *arg);
    /* Called after each attempt to write. May be NULL. */
    void (*flushed_fn)(void *arg);
    /* It is closed, why in words; called once, from the loop. */
    void (*closed_fn)(void *arg, const char *why);
    void *arg;
};

/* Take over fd, and tls, which is NULL without TLS. The callbacks and arg are set by the caller before. */
void link_start(struct link_socket *s, struct loop *l, int fd, struct tls *tls, bool connecting, int64_t dead_ns);
/* Has the kernel end the connection if data stays unacknowledged for that time. With 0, the owner has to watch it. */
void link_set_timeout(struct link_socket *s, int64_t dead_ns);
/* Returns the time that a handshake may spend on the line, by TCP's round-trip time. That grows when bulk data fills a queue. */
int64_t link_handshake_ns(const struct link_socket *s);
/* Something was appended to s->conn.out. */
void link_flush_later(struct link_socket *s);
/* No callback is called. */
void link_close(struct link_socket *s);

#endif
