/* SPDX-License-Identifier: Apache-2.0 */
/* A connection with frames on it. */
#include "raftd/peer/link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "net/conn/sniff.h"
#include "raftd/peer/frame.h"

#define IDLE_OUTPUT_BYTES (256u * 1024u) /* a round of entries: members are few, and growing anew each round costs */
#define HANDSHAKE_ROUND_TRIPS 8          /* twice those of TCP, TLS and the greetings */
#define HANDSHAKE_NS_MAX (5 * NS_PER_S)

/* Explains bytes that are not a frame. */
static const char *explain_invalid(struct slice bytes)
{
    switch (sniff_protocol(bytes)) {
    case SNIFFED_TLS:
        return "received TLS on a connection without TLS; use the same scheme, http:// or https://, in the URLs of both sides";
    case SNIFFED_HTTP_REQUEST:
        return "received HTTP or gRPC on the peer port; clients need the client URL (usually port 2379), and etcd cannot be a member";
    case SNIFFED_HTTP_RESPONSE:
        return "the remote side is an HTTP server; use the member's peer URL (usually port 2380)";
    default:
        return "received a corrupt frame; check that the remote side is a raftd and that the URL is a peer URL";
    }
}

/* All whole frames of the bytes; returns how many bytes those were. */
static size_t take_frames(struct link_socket *s, struct slice bytes)
{
    struct slice payload, rest = bytes;
    size_t len;
    enum status st;

    while ((st = frame_next(rest, s->frame_bytes_max, &payload, &len)) == ST_OK) {
        if (!s->frame_fn(s->arg, payload)) {
            conn_close_later(&s->conn, "handshake or message rejected");
            return bytes.len;
        }
        rest = slice_of(rest.data + len, rest.len - len);
    }
    if (st != ST_NOT_FOUND) {
        s->has_invalid_input = true;
        conn_close_later(&s->conn, explain_invalid(rest));
    }
    return bytes.len - rest.len;
}

/* Only what is in parts is copied. */
static void on_data(void *arg, struct slice bytes)
{
    struct link_socket *s = arg;
    size_t taken;

    s->received_bytes += bytes.len;
    if (buf_len(&s->in)) {
        buf_append_slice(&s->in, bytes);
        buf_consume(&s->in, take_frames(s, buf_slice(&s->in)));
    } else {
        taken = take_frames(s, bytes);
        buf_append(&s->in, bytes.data + taken, bytes.len - taken);
    }
}

static void on_open(void *arg)
{
    struct link_socket *s = arg;

    if (s->open_fn)
        s->open_fn(s->arg);
}

static void on_flushed(void *arg)
{
    struct link_socket *s = arg;

    if (s->flushed_fn)
        s->flushed_fn(s->arg);
}

static void on_closed(void *arg, const char *why)
{
    struct link_socket *s = arg;

    buf_fini(&s->in);
    s->closed_fn(s->arg, why);
}

void link_start(struct link_socket *s, struct loop *l, int fd, struct tls *tls, bool connecting, int64_t dead_ns)
{
    s->conn = (struct conn){.tls = tls, .data_fn = on_data, .open_fn = on_open, .flushed_fn = on_flushed, .closed_fn = on_closed, .arg = s};
    conn_start(&s->conn, l, fd, connecting);
    s->conn.mute = true; /* what is to be sent is there already */
    s->conn.idle_bytes = IDLE_OUTPUT_BYTES;
    link_set_timeout(s, dead_ns);
}

void link_set_timeout(struct link_socket *s, int64_t dead_ns)
{
    unsigned dead_ms = (unsigned)(dead_ns / NS_PER_MS);

    /* Without it a connection through a broken network is retried for a quarter of an hour (tcp(7)). Unix sockets refuse
     * the option and do not need it. */
    (void)setsockopt(s->conn.fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &dead_ms, sizeof dead_ms);
}

int64_t link_handshake_ns(const struct link_socket *s)
{
    struct tcp_info info;
    int64_t ns;

    if (getsockopt(s->conn.fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) != 0)
        return 0;
    ns = (int64_t)(info.tcpi_rtt / 1000) * NS_PER_MS * HANDSHAKE_ROUND_TRIPS;
    return ns < HANDSHAKE_NS_MAX ? ns : HANDSHAKE_NS_MAX;
}

void link_flush_later(struct link_socket *s)
{
    conn_flush_later(&s->conn);
}

void link_close(struct link_socket *s)
{
    conn_fini(&s->conn);
    buf_fini(&s->in);
}
