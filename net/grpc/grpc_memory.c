/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the memory of all connections within grpc_server_options.memory_max_fn. Everything that a client makes the server hold is charged
 * to its connection. Closing a connection frees all of that, also if the client does not cooperate.
 */
#include "common/clock.h"
#include "common/limits.h"
#include "net/grpc/grpc_server_internal.h"
#include "net/grpc/http_internal.h"

#define STREAM_BYTES 512u        /* nghttp2's state of a stream */
#define FRAME_BYTES 256u         /* of a frame that waits in nghttp2 */
#define LIGHT_BYTES (192u << 10) /* a connection that holds less has no large request or response */
#define HEAVY_NS_MAX NS_PER_S    /* holding memory for longer does not make a connection more likely to be closed */
#define STALL_NS (3 * NS_PER_S)  /* for a client to read the next STALL_PARTS-th of its responses */
#define STALL_PARTS 32u
#define STALL_CHECK_NS (100 * NS_PER_MS)

static int64_t now_ns(const struct grpc_server *s)
{
    return loop_now_ns(s->options.loop);
}

/* The connection is freed at the end of this loop iteration. Until then its responses are discarded. */
static void evict(struct server_conn *sc, const char *why)
{
    const struct grpc_server_options *o = &sc->server->options;

    if (sc->is_evicted)
        return;
    sc->is_evicted = sc->conn.mute = true;
    sc->server->memory_bytes -= sc->memory_bytes;
    if (o->misuse_fn)
        o->misuse_fn(o->arg, &sc->principal, why);
    conn_close_later(&sc->conn, why);
}

/* A well-behaved client holds a large request or response only briefly. */
static uint64_t burden(const struct server_conn *sc)
{
    int64_t heavy_ns = sc->memory_bytes < LIGHT_BYTES ? 0 : now_ns(sc->server) - sc->light_at_ns;

    return sc->is_evicted ? 0 : sc->memory_bytes * (uint64_t)(1 + (heavy_ns < HEAVY_NS_MAX ? heavy_ns : HEAVY_NS_MAX) / NS_PER_MS);
}

size_t server_memory_max(const struct grpc_server *s)
{
    return s->options.memory_max_fn ? s->options.memory_max_fn(s->options.service_arg) : SIZE_MAX;
}

void grpc_server_limit_memory(struct grpc_server *s)
{
    size_t max = server_memory_max(s);

    while (s->memory_bytes > max) {
        struct server_conn *sc, *worst = TAILQ_FIRST(&s->conns);
        TAILQ_FOREACH (sc, &s->conns, link)
            worst = burden(sc) > burden(worst) ? sc : worst;
        evict(worst, "the memory for clients is used up (--memory-bytes), and this connection held the most");
    }
}

void server_conn_charge(struct server_conn *sc, size_t *charged, size_t bytes)
{
    size_t before = *charged;

    if (sc->memory_bytes < LIGHT_BYTES)
        sc->light_at_ns = now_ns(sc->server);
    *charged = bytes;
    sc->memory_bytes += bytes - before;
    if (sc->is_evicted)
        return;
    sc->server->memory_bytes += bytes - before;
    if (bytes > before)
        grpc_server_limit_memory(sc->server);
}

void server_conn_account(struct server_conn *sc, size_t input_bytes)
{
    size_t bytes = CONN_MEMORY_BYTES + sc->conn.out.cap + nghttp2_session_get_outbound_queue_size(sc->session) * FRAME_BYTES;

    if (sc->conn.tls)
        bytes += CONN_MEMORY_BYTES;
    if (sc->conn.sent - sc->paced_bytes > sc->output_bytes / STALL_PARTS) {
        sc->paced_bytes = sc->conn.sent;
        sc->paced_at_ns = now_ns(sc->server);
    }
    server_conn_charge(sc, &sc->own_bytes, bytes + input_bytes);
}

bool call_returns_pages(const struct grpc_call *call)
{
    return call->finished && call->out.end >= CONN_OUTPUT_BYTES_MAX;
}

void call_account(struct grpc_call *call)
{
    size_t bytes = sizeof *call + STREAM_BYTES + call->header_bytes + call->in.cap + call->handler_bytes;

    bytes += call_returns_pages(call) ? buf_len(&call->out) : call->out.end;
    if (call->http)
        bytes += sizeof *call->http + call->http->request_bytes + call->http->headers.cap + call->http->piece.cap + call->http->ready.cap;
    if (call->sc)
        server_conn_charge(call->sc, &call->charged_bytes, bytes);
}

void grpc_call_charge(struct grpc_call *call, size_t bytes)
{
    call->handler_bytes = bytes;
    call_account(call);
}

bool grpc_call_can_hold(const struct grpc_call *call, size_t more_bytes)
{
    return call->sc && call->sc->memory_bytes + more_bytes <= server_memory_max(call->server) / 2;
}

void grpc_call_evict(struct grpc_call *call, const char *why)
{
    if (call->sc)
        evict(call->sc, why);
}

/* Returns the unsent bytes of the stalled connections that remain. */
static size_t evict_stalled_above(struct grpc_server *s, size_t bytes_max)
{
    struct server_conn *sc;
    size_t kept_bytes = 0;

    TAILQ_FOREACH (sc, &s->conns, link) {
        if (sc->is_evicted || now_ns(s) - sc->paced_at_ns <= STALL_NS)
            continue;
        if (sc->output_bytes > bytes_max)
            evict(sc, "the client gets its responses too slowly or is rate limited, and others wait for their memory (--memory-bytes)");
        else
            kept_bytes += sc->output_bytes;
    }
    return kept_bytes;
}

void grpc_server_evict_stalled(struct grpc_server *s, size_t kept_bytes)
{
    size_t bytes_max = kept_bytes;

    if (now_ns(s) - s->stall_checked_ns < STALL_CHECK_NS)
        return;
    s->stall_checked_ns = now_ns(s);
    while (evict_stalled_above(s, bytes_max) > kept_bytes)
        bytes_max /= 2;
}

size_t grpc_server_memory_bytes(const struct grpc_server *s)
{
    return s->memory_bytes;
}
