/* SPDX-License-Identifier: Apache-2.0 */
/* The one place that reads and writes the sockets of protocols. */
#include "net/conn/conn.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/limits.h"
#include "net/socket/socket.h"

#define TLS_HANDSHAKE_RECORD 0x16
#define SHORT_QUEUE_BYTES (32 * 1024)
#define IDLE_OUTPUT_BYTES (32u * 1024u) /* one round's answers: there may be CONNS_MAX connections */

/* With TLS the scratch memory holds what came and, before it, what that says, which may be a record more. */
#define SEALED_BYTES ((LOOP_SCRATCH_BYTES - TLS_RECORD_BYTES_MAX) / 2)

/* With TLS the protocol has its say when hands are shaken. */
static bool is_open(const struct conn *c)
{
    return !c->connecting && (!c->tls || tls_is_open(c->tls));
}

bool conn_has_output(const struct conn *c)
{
    return (c->tls && buf_len(tls_output(c->tls))) || (is_open(c) && buf_len(&c->out));
}

static void set_wanted(struct conn *c)
{
    /* However much is to be sent: a client may be able to take answers only once what it says of its windows is read. What it asks meanwhile
     * is bounded where it is kept (grpc_requests.c). */
    int wanted = c->heard_all || c->deaf || (c->tls && tls_is_on_worker(c->tls)) ? 0 : LOOP_READ;

    if (conn_has_output(c) || c->more)
        wanted |= LOOP_WRITE;
    loop_watch_want(c->watch, wanted);
}

static void conn_end(struct conn *c)
{
    const char *why = c->why;
    struct tls *tls = c->tls; /* holds that text, perhaps, and the name of who was there */

    c->tls = NULL;
    conn_fini(c);
    c->tls_failure = tls ? tls_failure_kind(tls) : TLS_FAILURE_NONE;
    c->closed_fn(c->arg, why);
    tls_free(tls);
}

/* False: the socket is dead. */
static bool write_bytes(struct conn *c, struct buf *bytes)
{
    while (buf_len(bytes)) {
        struct slice left = buf_slice(bytes);
        ssize_t n = send(c->fd, left.data, left.len, MSG_NOSIGNAL);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && errno == EAGAIN)
            return true;
        if (n < 0) {
            c->why = strerror(errno);
            return false;
        }
        buf_consume(bytes, (size_t)n);
        c->sent += (uint64_t)n;
    }
    return true;
}

/* Likewise. Each part is sealed when the one before is sent, so that little is held twice. With much unsent, tls_receive would end the connection. */
static bool write_sealed(struct conn *c)
{
    struct buf *wire = tls_output(c->tls);
    bool alive = write_bytes(c, wire);

    if (!alive || buf_len(wire))
        return alive;
    do {
        if (tls_encrypt(c->tls, &c->out, c->finishing || c->closing) != ST_OK) {
            c->why = tls_error_text(c->tls);
            return false;
        }
        alive = write_bytes(c, wire);
    } while (alive && !buf_len(wire) && conn_has_output(c));
    if (!buf_len(wire))
        buf_fini(wire);
    return alive;
}

/* Closing now could take back what is on its way: the kernel answers what still comes with a reset. */
static bool has_parted(struct conn *c)
{
    if (!c->finishing || conn_has_output(c))
        return false;
    if (!c->parted)
        (void)shutdown(c->fd, SHUT_WR);
    c->parted = true;
    return c->heard_all;
}

/* Writes about CONN_WRITE_BYTES_MAX at most, so that other connections get their turn. Returns false if the socket is dead. */
static bool fill_and_write(struct conn *c)
{
    uint64_t end = c->sent + CONN_WRITE_BYTES_MAX;

    do {
        if (!c->mute && is_open(c) && buf_len(&c->out) < c->fill_bytes)
            c->fill_fn(c->arg, &c->out);
        c->more = !c->mute && buf_len(&c->out) >= c->fill_bytes;
        if (!(c->tls ? write_sealed(c) : write_bytes(c, &c->out)))
            return false;
    } while (c->more && is_open(c) && !conn_has_output(c) && c->sent < end);
    if (!buf_len(&c->out) && c->out.cap > c->idle_bytes)
        buf_fini(&c->out);
    return true;
}

static void conn_flush(void *arg)
{
    struct conn *c = arg;
    bool alive = true;

    if (c->fd < 0)
        return;
    if (!c->connecting) {
        alive = fill_and_write(c);
        if (c->flushed_fn)
            c->flushed_fn(c->arg);
    }
    if (!alive || c->closing || has_parted(c)) {
        conn_end(c);
        return;
    }
    if (!c->connecting)
        set_wanted(c);
}

static void on_writable(struct conn *c)
{
    int error;

    if (!c->connecting) {
        conn_flush_later(c); /* which may end it: not under our hands */
        return;
    }
    error = socket_connect_result(c->fd);
    if (error) {
        c->refused = error == ECONNREFUSED;
        conn_close_later(c, strerror(error));
        return;
    }
    c->connecting = false;
    loop_watch_want(c->watch, LOOP_READ);
    if (c->tls) {
        tls_start_handshake(c->tls);
        conn_flush_later(c);
    } else if (c->open_fn) {
        c->open_fn(c->arg);
    }
}

static void on_end_of_input(struct conn *c)
{
    if (!is_open(c)) {
        conn_close_later(c, "connection closed by the remote side during the TLS handshake; check that the URL's port uses TLS");
    } else if (c->allows_half_close) {
        c->heard_all = true;
        conn_flush_later(c);
    } else {
        conn_close_later(c, "connection closed by the remote side");
    }
}

/* len: plain bytes in the scratch memory. */
static void go_on(struct conn *c, bool was_open, enum status st, size_t len)
{
    conn_flush_later(c); /* what TLS itself has to say */
    if (!was_open && tls_is_open(c->tls) && st == ST_OK && c->open_fn)
        c->open_fn(c->arg);
    if (st != ST_OK && tls_is_server(c->tls))
        conn_finish(c, tls_error_text(c->tls)); /* a client may be speaking already, and shall hear why it is refused */
    else if (st != ST_OK)
        conn_close_later(c, tls_error_text(c->tls));
    else if (tls_is_eof(c->tls))
        on_end_of_input(c);
    if (len)
        c->data_fn(c->arg, slice_of(loop_scratch(c->loop), len)); /* who may end it */
}

/* bytes: in the upper half of the scratch memory. */
static void take_sealed(struct conn *c, struct slice bytes)
{
    bool was_open = tls_is_open(c->tls);
    size_t len;
    enum status st = tls_receive(c->tls, bytes, loop_scratch(c->loop), LOOP_SCRATCH_BYTES - SEALED_BYTES, &len);

    go_on(c, was_open, st, len);
}

static void on_shaken(void *arg)
{
    struct conn *c = arg;
    size_t len;
    enum status st = tls_finish_receive(c->tls, loop_scratch(c->loop), LOOP_SCRATCH_BYTES - SEALED_BYTES, &len);

    if (c->finishing)
        conn_flush_later(c);
    else if (!c->closing)
        go_on(c, false, st, len);
}

static void on_readable(struct conn *c)
{
    /* One buffer for all connections: what a protocol does not take at once it copies. */
    uint8_t *bytes = loop_scratch(c->loop) + (c->tls ? LOOP_SCRATCH_BYTES - SEALED_BYTES : 0);
    size_t room = !c->tls ? LOOP_SCRATCH_BYTES : tls_is_open(c->tls) ? SEALED_BYTES : TLS_RECORD_BYTES_MAX;
    ssize_t n;

    n = read(c->fd, bytes, c->turn_bytes && *c->turn_bytes < room ? *c->turn_bytes : room);
    if (n >= 0 && c->finishing) {
        c->heard_all = n == 0; /* and may still read */
        conn_flush_later(c);
        return;
    }
    if (n > 0 && c->tls)
        take_sealed(c, slice_of(bytes, (size_t)n));
    else if (n > 0)
        c->data_fn(c->arg, slice_of(bytes, (size_t)n));
    else if (n == 0)
        on_end_of_input(c);
    else if (errno != EAGAIN && errno != EINTR)
        conn_close_later(c, strerror(errno));
}

static void on_revoked(void *arg, const char *why)
{
    conn_close_later(arg, why);
}

static void attach_tls(struct conn *c)
{
    tls_on_revoked(c->tls, on_revoked, c);
    tls_on_worker_done(c->tls, on_shaken, c);
}

/* Returns false while the first byte has not arrived. */
static bool detect_tls(struct conn *c)
{
    uint8_t first;
    ssize_t n = recv(c->fd, &first, 1, MSG_PEEK);

    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    if (n == 1 && first == TLS_HANDSHAKE_RECORD) {
        c->tls = c->tls_detected_fn(c->arg);
        attach_tls(c);
    }
    c->tls_detected_fn = NULL;
    return true;
}

static void on_ready(void *arg, int events)
{
    struct conn *c = arg;

    if (c->closing)
        return;
    if (events & LOOP_WRITE)
        on_writable(c);
    if (c->fd >= 0 && !c->closing && events & LOOP_READ && (!c->tls_detected_fn || detect_tls(c)))
        on_readable(c);
}

void conn_start(struct conn *c, struct loop *l, int fd, bool connecting)
{
    c->loop = l;
    c->fd = fd;
    c->connecting = connecting;
    c->refused = c->closing = c->finishing = c->parted = c->heard_all = c->mute = c->more = c->deaf = false;
    c->sent = 0;
    c->idle_bytes = IDLE_OUTPUT_BYTES;
    c->fill_bytes = CONN_WRITE_BYTES_MAX;
    buf_init(&c->out);
    if (c->tls)
        attach_tls(c);
    loop_task_init(&c->flush, LOOP_FLUSH, conn_flush, c);
    c->watch = loop_watch_new(l, fd, on_ready, c);
    loop_watch_want(c->watch, connecting ? LOOP_WRITE : LOOP_READ);
}

void conn_shorten_queue(struct conn *c)
{
    if (setsockopt(c->fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){SHORT_QUEUE_BYTES}, sizeof(int)) == 0)
        c->fill_bytes = SHORT_QUEUE_BYTES;
}

void conn_flush_later(struct conn *c)
{
    if (c->fd >= 0)
        loop_task_queue(c->loop, &c->flush);
}

void conn_close_later(struct conn *c, const char *why)
{
    if (c->fd < 0 || c->closing)
        return;
    c->closing = true;
    c->why = why;
    loop_task_queue(c->loop, &c->flush);
}

void conn_finish(struct conn *c, const char *why)
{
    if (c->fd < 0 || c->closing || c->finishing)
        return;
    c->mute = c->finishing = true;
    c->why = why;
    loop_task_queue(c->loop, &c->flush);
}

uint64_t conn_taken(const struct conn *c)
{
    int unread = 0;

    (void)ioctl(c->fd, SIOCOUTQ, &unread);
    return c->sent - (uint64_t)unread;
}

void conn_fini(struct conn *c)
{
    if (c->fd < 0)
        return;
    loop_task_cancel(c->loop, &c->flush);
    loop_watch_free(c->watch);
    close(c->fd);
    c->fd = -1;
    buf_fini(&c->out);
    tls_free(c->tls);
    c->tls = NULL;
}
