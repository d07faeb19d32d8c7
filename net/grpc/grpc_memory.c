/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the memory of all connections within grpc_server_options.memory_max_fn. Everything that a client makes the server hold is charged
 * to its connection. Closing a connection frees all of that, also if the client does not cooperate.
 *
 * A handler may keep more than it charges. That part is measured, and helps to choose the connection to close. It does not count against
 * memory_max_fn, because it is only an estimate: it includes shared buffers that happened to grow, and misses what is freed later.
 */
#include "common/clock.h"
#include "common/limits.h"
#include "net/grpc/grpc_server_internal.h"
#include "net/grpc/http_internal.h"

#include <sys/param.h>

#define STREAM_BYTES 512u        /* nghttp2's state of a stream */
#define FRAME_BYTES 256u         /* of a frame that waits in nghttp2 */
#define LIGHT_BYTES (192u << 10) /* a connection that holds less has no large request or response */
#define HEAVY_NS_MAX NS_PER_S    /* holding memory for longer does not make a connection more likely to be closed */
#define NOISE_BYTES 4096         /* smaller measurements are ignored; they would add up over the life of a stream */
#define STALL_NS (3 * NS_PER_S)  /* for a client to read the next STALL_PARTS-th of its responses */
#define STALL_PARTS 32u
#define STALL_CHECK_NS (100 * NS_PER_MS)

static int64_t now_ns(const struct grpc_server *s)
{
    return loop_now_ns(s->options.loop);
}

/* The connection is freed before the next request is handled, or at the end of this loop iteration. Until then its responses are discarded. */
static void evict(struct server_conn *sc, const char *why)
{
    const struct grpc_server_options *o = &sc->server->options;

    if (sc->is_evicted)
        return;
    sc->is_evicted = sc->conn.mute = true;
    LIST_INSERT_HEAD(&sc->server->evicted, sc, evicted_link);
    sc->server->memory_bytes -= sc->memory_bytes;
    if (o->misuse_fn)
        o->misuse_fn(o->arg, &sc->principal, why);
    conn_close_later(&sc->conn, why);
}

static size_t held_bytes(const struct server_conn *sc)
{
    return sc->memory_bytes + sc->uncharged_bytes;
}

static size_t idle_bytes(const struct server_conn *sc)
{
    return sc->conn.tls ? 2 * CONN_MEMORY_BYTES : CONN_MEMORY_BYTES;
}

/* Returns the connection's part of grpc_holdings.open_bytes, which is 0 with a few small requests and watches. */
static size_t surplus_bytes(const struct server_conn *sc)
{
    size_t spared = idle_bytes(sc) + CONN_MEMORY_BYTES;

    return sc->is_evicted || held_bytes(sc) < spared ? 0 : held_bytes(sc) - spared;
}

/* A well-behaved client holds a large request or response only briefly. */
static uint64_t burden(const struct server_conn *sc)
{
    int64_t heavy_ns = held_bytes(sc) < LIGHT_BYTES ? 0 : now_ns(sc->server) - sc->light_at_ns;

    return sc->is_evicted ? 0 : held_bytes(sc) * (uint64_t)(1 + MIN(heavy_ns, HEAVY_NS_MAX) / NS_PER_MS);
}

/* Call it before the connection's memory changes. */
static void note_if_light(struct server_conn *sc)
{
    if (held_bytes(sc) < LIGHT_BYTES)
        sc->light_at_ns = now_ns(sc->server);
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
    if (s->options.grown_fn)
        s->options.grown_fn(s->options.arg);
}

struct grpc_holdings grpc_server_holdings(const struct grpc_server *s)
{
    struct grpc_holdings h = {0};
    const struct server_conn *sc;

    TAILQ_FOREACH (sc, &s->conns, link) {
        h.open_bytes += surplus_bytes(sc);
        h.closing_bytes += sc->is_evicted ? held_bytes(sc) : 0;
    }
    return h;
}

unsigned grpc_server_shed(struct grpc_server *s, size_t kept_bytes)
{
    unsigned count = 0;

    for (size_t left = grpc_server_holdings(s).open_bytes; left > kept_bytes; count++) {
        struct server_conn *sc, *worst = NULL;
        TAILQ_FOREACH (sc, &s->conns, link)
            if (surplus_bytes(sc) && (!worst || burden(sc) > burden(worst)))
                worst = sc;
        INVARIANT(worst != NULL);
        left -= surplus_bytes(worst);
        evict(worst, "the member's memory is nearly used up (--memory-bytes), and this connection held the most");
    }
    return count;
}

void server_conn_charge(struct server_conn *sc, size_t *charged, size_t bytes)
{
    size_t before = *charged;

    note_if_light(sc);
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
    size_t bytes = idle_bytes(sc) + sc->conn.out.cap + nghttp2_session_get_outbound_queue_size(sc->session) * FRAME_BYTES;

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

uint64_t call_heap_mark(const struct grpc_call *call)
{
    const struct heap_counters *heap = &call->server->options.heap;

    return heap->allocated_bytes ? *heap->allocated_bytes - *heap->freed_bytes - call->charged_bytes : 0;
}

static size_t uncharged_bytes(const struct grpc_call *call)
{
    return call->measured_bytes > 0 ? (size_t)call->measured_bytes : 0;
}

void call_measure(struct grpc_call *call, uint64_t mark)
{
    const struct grpc_server_options *o = &call->server->options;
    int64_t change = (int64_t)(call_heap_mark(call) - mark), bytes = call->measured_bytes + change;

    if (!call->with_handler || !call->sc || (change < NOISE_BYTES && change > -NOISE_BYTES))
        return;
    note_if_light(call->sc);
    call_unmeasure(call);
    call->measured_bytes = bytes;
    call->sc->uncharged_bytes += uncharged_bytes(call);
    if (change > 0 && o->grown_fn)
        o->grown_fn(o->arg);
}

void call_unmeasure(struct grpc_call *call)
{
    call->sc->uncharged_bytes -= uncharged_bytes(call);
    call->measured_bytes = 0;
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
