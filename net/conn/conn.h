/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One stream socket of a protocol: bytes that arrived go to data_fn, bytes to send are asked for by fill_fn at the end
 * of the round and written with one call. Closing is asked for at any time and happens at the end of the round, outside
 * everybody's callbacks; closed_fn is the last thing a conn says. Protocols know no socket, nor whether there is TLS (net/tls/filter.h).
 */
#ifndef NET_CONN_CONN_H
#define NET_CONN_CONN_H

#include "common/buf.h"
#include "net/event/loop.h"
#include "net/tls/filter.h"

struct conn {
    struct loop *loop;
    struct tls *tls; /* set before the start, and the conn's then; NULL: none. How long the handshake may take is the owner's to say */
    int fd;
    struct loop_watch *watch;
    struct loop_task flush;
    struct buf out;
    size_t idle_bytes; /* that out may keep while there is nothing to send; a protocol with few connections may set more */
    size_t fill_bytes; /* CONN_WRITE_BYTES_MAX, or less after conn_shorten_queue */
    const size_t *turn_bytes; /* that are read in a turn of the loop, at most: the protocol's to change. NULL: as many as there is room for */
    bool connecting, closing;
    bool refused;    /* a dialled one: nobody listens there, says the other side's kernel, or a firewall */
    bool finishing;  /* closes when the other side has taken out */
    bool parted;     /* it was told that nothing follows */
    bool heard_all;  /* and has told the same */
    uint64_t sent;   /* bytes, to the socket */
    bool more;       /* fill_fn stopped at the bound */
    bool mute;       /* set by the protocol: it has nothing more to say, fill_fn is not called */
    bool deaf;       /* set by the protocol: nothing is read until it has said more */
    bool allows_half_close; /* set by the protocol: the end of the input sets heard_all and calls fill_fn, and does not close */
    const char *why; /* of closing */
    enum tls_failure tls_failure; /* valid in closed_fn */
    /* Bytes that arrived. */
    void (*data_fn)(void *arg, struct slice bytes);
    /* Append what is to be sent until out holds fill_bytes. The conn calls it again for the rest. */
    void (*fill_fn)(void *arg, struct buf *out);
    void (*flushed_fn)(void *arg); /* called after each attempt to write `out`; may be NULL */
    /* A dialled one is connected; one with TLS has shaken hands, and nothing was asked of fill_fn before. May be NULL; frees nothing. */
    void (*open_fn)(void *arg);
    /* If set, the connection may use TLS or not. Called if its first byte starts a handshake; returns the value for `tls`. */
    struct tls *(*tls_detected_fn)(void *arg);
    void (*closed_fn)(void *arg, const char *why);
    void *arg;
};

/* The callbacks and arg are set before; fd becomes the conn's. */
void conn_start(struct conn *c, struct loop *l, int fd, bool connecting);
/*
 * Limits the output that waits in `out` and in the kernel to about a second of a 1 Mbit/s link. The protocol can then send a small message
 * ahead of the rest of a large one. The bytes in flight are not limited. It does nothing on a Unix socket.
 */
void conn_shorten_queue(struct conn *c);
/* There is something to send. */
void conn_flush_later(struct conn *c);
/* why: a text that stays. What was to be sent is tried once. */
void conn_close_later(struct conn *c, const char *why);
/*
 * The same when all of it has arrived, and the other side closes; what still comes is dropped. The protocol has nothing more to say.
 * How long that may take is the owner's to say, with conn_close_later: what is closed before it was taken is lost.
 */
void conn_finish(struct conn *c, const char *why);
/* Is there anything that its kernel has not been given? */
bool conn_has_output(const struct conn *c);
/* How many of the bytes sent its kernel has acknowledged; of a Unix socket about, until all are read. */
uint64_t conn_taken(const struct conn *c);
/* At once and without a word. */
void conn_fini(struct conn *c);

#endif
