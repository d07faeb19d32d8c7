/* SPDX-License-Identifier: Apache-2.0 */
/* An HTTP/1 connection: one request at a time, each as a grpc_call. */
#include <stdlib.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "net/grpc/http_internal.h"
#include "net/http/http1_parser.h"

#define REQUEST_TIMEOUT_NS (60 * NS_PER_S) /* for a head, or a body that no call reads, to arrive */
#define IDLE_TIMEOUT_NS (300 * NS_PER_S)   /* for the next request to start, and for the last response to be read */

struct http1_conn {
    struct server_conn *sc;
    struct http1_parser *parser;
    struct buf in;          /* received and not yet parsed */
    struct grpc_call *call; /* the current request, until its whole response is in the connection's output */
    int64_t since_ns;       /* when the wait for the next request, or for the rest of it, began */
    bool in_body;           /* the body of the last request is incomplete. It is discarded if the call has ended */
    bool awaits_continue;   /* the client does not send that body before "100 Continue" */
    bool is_http10;
    bool closes; /* there is no further request */
};

static int64_t now_ns(const struct http1_conn *c)
{
    return loop_now_ns(c->sc->server->options.loop);
}

/* ---- responses ---- */

void http1_conn_begin_response(struct http1_conn *c, struct http_call *h, bool has_length)
{
    h->is_chunked = !has_length && !c->is_http10;
    c->closes |= (!has_length && c->is_http10) || c->awaits_continue;
    if (h->is_chunked)
        http_call_add_header(h, "Transfer-Encoding", slice_of_text("chunked"));
    if (c->closes || c->is_http10)
        http_call_add_header(h, "Connection", slice_of_text(c->closes ? "close" : "keep-alive"));
    http1_format_head(h->head.status, buf_slice(&h->headers), clock_wall_ns(), &h->ready);
}

/* Returns whether the current call, if there is one, has ended. */
static bool send_response(struct http1_conn *c)
{
    struct buf *out = &c->sc->conn.out;
    struct http_call *h;
    size_t len;

    if (!c->call)
        return true;
    h = c->call->http;
    len = buf_len(out) < CONN_WRITE_BYTES_MAX ? CONN_WRITE_BYTES_MAX - buf_len(out) : 0;
    len = len < buf_len(&h->ready) ? len : buf_len(&h->ready);
    buf_append(out, buf_slice(&h->ready).data, len);
    http_output_sent(h, len);
    if (!h->is_complete || buf_len(&h->ready))
        return false;
    call_orphan(c->call);
    c->call = NULL;
    c->since_ns = now_ns(c);
    return true;
}

/* ---- requests ---- */

static void on_body(void *arg, struct slice part)
{
    struct http1_conn *c = arg;

    c->awaits_continue = false;
    if (c->call)
        requests_take_data(c->call, part);
}

static void read_body(struct http1_conn *c)
{
    size_t len;
    enum http_status st = http1_parse_body(c->parser, buf_slice(&c->in), &len);

    if (len)
        explicit_bzero(c->in.data + c->in.start, len); /* it may contain a password */
    buf_consume(&c->in, len);
    c->in_body = st == HTTP_UNFINISHED;
    c->closes |= st == HTTP_BAD_REQUEST;
    if (c->call && st == HTTP_OK)
        requests_end(c->call);
    else if (c->call && st == HTTP_BAD_REQUEST)
        call_refuse(c->call, ST_BAD_ARGUMENT, "invalid chunked encoding in the request body");
}

static const char *describe_rejection(enum http_status status)
{
    switch (status) {
    case HTTP_HEAD_TOO_LARGE:
        return "request headers are too large\n";
    case HTTP_BAD_VERSION:
        return "unsupported HTTP version; use HTTP/1.1 or HTTP/2\n";
    case HTTP_NOT_IMPLEMENTED:
        return "unsupported Transfer-Encoding; use chunked or send Content-Length\n";
    default:
        return "malformed HTTP/1.1 request\n";
    }
}

static void reject(struct http1_conn *c, enum http_status status)
{
    const char *text = describe_rejection(status);
    struct buf headers = {0};

    buf_printf(&headers, "Content-Type: text/plain; charset=utf-8\r\nContent-Length: %zu\r\nConnection: close\r\n", strlen(text));
    http1_format_head(status, buf_slice(&headers), clock_wall_ns(), &c->sc->conn.out);
    buf_append_text(&c->sc->conn.out, text);
    buf_fini(&headers);
    c->closes = true;
}

/* Returns false if no request can start now. */
static bool start_request(struct http1_conn *c)
{
    struct http_request r;
    size_t len = 0;
    enum http_status st = http1_parse_head(c->parser, buf_slice(&c->in), &r, &len);

    if (st != HTTP_OK) {
        if (st != HTTP_UNFINISHED)
            reject(c, st);
        return false;
    }
    buf_consume(&c->in, len);
    c->since_ns = now_ns(c);
    c->is_http10 = r.is_http10;
    c->closes = r.closes || c->sc->refused;
    c->in_body = r.has_body;
    c->awaits_continue = r.has_body && !r.is_http10 && http_equals_nocase(r.headers[HTTP_HEADER_EXPECT], "100-continue");
    c->call = call_new(c->sc, 0);
    http_call_start(c->call, &r);
    http1_parser_drop_head(c->parser);
    if (c->awaits_continue && c->call->method && !c->call->finished) {
        buf_append_text(&c->sc->conn.out, "HTTP/1.1 100 Continue\r\n\r\n");
        c->awaits_continue = false;
    }
    if (!c->in_body)
        requests_end(c->call);
    return true;
}

/* ---- the connection ---- */

static int64_t deadline_ns(const struct http1_conn *c)
{
    const struct grpc_call *call = c->call;

    if (call)
        return call_awaits_client(call) ? call_arrival_deadline_ns(call) : INT64_MAX;
    return c->since_ns + (c->in_body || buf_len(&c->in) ? REQUEST_TIMEOUT_NS : IDLE_TIMEOUT_NS);
}

void http1_conn_check_timeout(struct http1_conn *c)
{
    struct loop *l = c->sc->server->options.loop;
    int64_t deadline = deadline_ns(c);

    if (deadline <= now_ns(c))
        conn_close_later(&c->sc->conn, "timed out waiting for an HTTP request");
    else if (deadline == INT64_MAX)
        loop_timer_cancel(l, &c->sc->patience);
    else
        loop_timer_set(l, &c->sc->patience, deadline);
}

static bool has_output_space(const struct http1_conn *c)
{
    return buf_len(&c->sc->conn.out) < CONN_WRITE_BYTES_MAX;
}

/* A client that has closed its side looks the same as one that has left. Only a complete request that ends by itself is still served. */
static bool is_abandoned(const struct http1_conn *c)
{
    return c->sc->conn.heard_all && c->call && !c->call->finished && (c->in_body || c->call->http->may_block);
}

/* The rest of a body is read before closing, because many clients read no response until they have sent it. */
static bool is_done(const struct http1_conn *c)
{
    if (c->call)
        return false;
    if (c->sc->conn.heard_all && has_output_space(c))
        return true;
    return c->closes && (!c->in_body || c->awaits_continue || c->sc->server->draining);
}

void http1_conn_serve(struct http1_conn *c)
{
    if (c->sc->finished_at_ns)
        return;
    do {
        if (c->in_body)
            read_body(c);
    } while (send_response(c) && !c->in_body && !c->closes && has_output_space(c) && start_request(c));
    if (!buf_len(&c->in))
        buf_fini(&c->in); /* idle connections hold no buffer */
    if (is_abandoned(c))
        conn_close_later(&c->sc->conn, "closed by the client");
    else if (is_done(c))
        server_conn_finish(c->sc);
    else
        http1_conn_check_timeout(c);
}

void http1_conn_receive(struct http1_conn *c, struct slice bytes)
{
    if (!buf_len(&c->in) && !c->in_body)
        c->since_ns = now_ns(c);
    /* Limit the backlog from earlier loop iterations. It grows while the client does not read its responses. */
    if (buf_len(&c->in) > HTTP_AHEAD_BYTES_MAX) {
        conn_close_later(&c->sc->conn, "too many pipelined requests");
        return;
    }
    buf_append_slice(&c->in, bytes);
    http1_conn_serve(c);
    conn_flush_later(&c->sc->conn);
}

void http1_conn_drain(struct http1_conn *c)
{
    c->closes = true;
    conn_flush_later(&c->sc->conn);
}

size_t http1_conn_input_bytes(const struct http1_conn *c)
{
    return c->in.cap;
}

struct http1_conn *http1_conn_new(struct server_conn *sc, struct slice start)
{
    struct http1_conn *c = mem_zero(sizeof *c);

    c->sc = sc;
    c->since_ns = now_ns(c);
    buf_append_slice(&c->in, start);
    c->parser = http1_parser_new(on_body, c);
    return c;
}

void http1_conn_free(struct http1_conn *c)
{
    http1_parser_free(c->parser);
    buf_fini(&c->in);
    free(c);
}
