/* SPDX-License-Identifier: Apache-2.0 */
#include "net/grpc/http_call.h"

#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "net/grpc/grpc_server_internal.h"

#define HEADER_TIMEOUT_NS (60 * NS_PER_S) /* for a request to arrive */
#define IDLE_TIMEOUT_NS (300 * NS_PER_S)  /* for the next request to start, and for responses to be read */

struct http_call {
    struct server_conn *sc;
    struct grpc_call *stream; /* HTTP/2: the stream of this one request. NULL: HTTP/1.1 */
    struct buf in;            /* the current request and those pipelined after it */
    bool with_handler;
    bool has_responded; /* the timeout for the next request is not set yet */
    bool is_head;
    bool closes; /* close the connection after this response */
    void *data;  /* for the http_service */
};

static void set_timeout(struct http_call *call, int64_t ns)
{
    struct loop *l = call->sc->server->options.loop;

    loop_timer_set(l, &call->sc->patience, loop_now_ns(l) + ns);
}

struct http_call *http_call_new(struct server_conn *sc)
{
    struct http_call *call = mem_zero(sizeof *call);

    call->sc = sc;
    return call;
}

void http_call_free(struct http_call *call)
{
    const struct grpc_server_options *o = &call->sc->server->options;

    if (call->with_handler)
        o->http->cancel_fn(call, o->service_arg);
    buf_fini(&call->in);
    free(call);
}

void http_call_set_data(struct http_call *call, void *data)
{
    call->data = data;
}

void *http_call_data(const struct http_call *call)
{
    return call->data;
}

void http_call_respond(struct http_call *call, const struct http_response *response)
{
    struct http_response a = *response;

    if (call->stream) {
        call_respond_http(call->stream, response);
        free(call);
        return;
    }
    a.omits_body = call->is_head;
    a.closes = call->closes;
    a.wall_ns = clock_wall_ns();
    http_response_format(&call->sc->conn.out, &a);
    call->with_handler = false;
    call->has_responded = true;
    conn_flush_later(&call->sc->conn);
}

static void respond_text(struct http_call *call, enum http_status status, const char *text)
{
    http_call_respond(call, &(struct http_response){.status = status, .body = slice_of_text(text)});
}

static void reject(struct http_call *call, enum http_status status)
{
    call->closes = true;
    call->is_head = false;
    if (status == HTTP_HEAD_TOO_LARGE)
        respond_text(call, status, "the request headers are too large\n");
    else if (status == HTTP_BAD_VERSION)
        respond_text(call, status, "unsupported HTTP version; use HTTP/1.1, or gRPC over HTTP/2\n");
    else
        respond_text(call, status, "malformed HTTP/1.1 request\n");
}

static void serve(struct http_call *call, const struct http_request *r)
{
    const struct grpc_server_options *o = &call->sc->server->options;

    call->is_head = slice_equal(r->method, slice_of_text("HEAD"));
    call->closes |= r->closes || call->sc->refused;
    if (call->sc->refused) {
        respond_text(call, HTTP_UNAVAILABLE, "too many connections\n");
    } else if (!o->http) {
        respond_text(call, HTTP_NOT_FOUND, "404 page not found\n");
    } else {
        loop_timer_cancel(o->loop, &call->sc->patience); /* the client's timeout does not run while the handler works */
        call->with_handler = true;
        o->http->request_fn(call, r, o->service_arg);
    }
}

/* Returns false if no request can be served now. */
static bool serve_next(struct http_call *call)
{
    struct http_request r;
    size_t len = 0;
    enum http_status st;

    if (call->with_handler || !buf_len(&call->in) || buf_len(&call->sc->conn.out) >= CONN_WRITE_BYTES_MAX)
        return false;
    st = http_request_parse(buf_slice(&call->in), &r, &len);
    if (st == HTTP_UNFINISHED)
        return false;
    if (st == HTTP_OK)
        serve(call, &r);
    else
        reject(call, st);
    buf_consume(&call->in, len);
    return true;
}

void http_call_serve(struct http_call *call)
{
    bool ends = false;

    do
        ends = call->closes && !call->with_handler;
    while (!ends && serve_next(call));
    if (ends)
        server_conn_finish(call->sc);
    else if (call->has_responded && !call->with_handler)
        set_timeout(call, buf_len(&call->in) ? HEADER_TIMEOUT_NS : IDLE_TIMEOUT_NS);
    call->has_responded = false;
    if (!buf_len(&call->in))
        buf_fini(&call->in); /* idle connections hold no buffer */
}

void http_call_receive(struct http_call *call, struct slice bytes)
{
    if (!buf_len(&call->in) && !call->with_handler)
        set_timeout(call, HEADER_TIMEOUT_NS);
    /* Limit the backlog from earlier loop iterations. It grows while the client does not read its responses. */
    if (buf_len(&call->in) > HTTP_AHEAD_BYTES_MAX)
        conn_close_later(&call->sc->conn, "too many pipelined requests");
    else
        buf_append_slice(&call->in, bytes);
    conn_flush_later(&call->sc->conn);
}

void http_call_drain(struct http_call *call)
{
    call->closes = true;
    conn_flush_later(&call->sc->conn);
}

/* ---- HTTP/2: one stream per request ---- */

static void on_stream_ended(struct grpc_call *stream, void *service_arg)
{
    nghttp2_vec target = nghttp2_rcbuf_get_buf(stream->meta[META_UNKNOWN_PATH]);
    const uint8_t *mark = memchr(target.base, '?', target.len);
    size_t path_len = mark ? (size_t)(mark - target.base) : target.len;
    struct http_request r = {.method = slice_of_text(stream->is_head ? "HEAD" : "GET"), .path = slice_of(target.base, path_len)};
    struct http_call *call = mem_zero(sizeof *call);

    if (mark)
        r.query = slice_of(mark + 1, target.len - path_len - 1);
    call->stream = stream;
    grpc_call_set_data(stream, call);
    stream->server->options.http->request_fn(call, &r, service_arg);
}

/* Ignores the request body. */
static void on_stream_message(struct grpc_call *stream, struct slice message, void *service_arg)
{
    (void)stream;
    (void)message;
    (void)service_arg;
}

static void on_stream_canceled(struct grpc_call *stream, void *service_arg)
{
    struct http_call *call = grpc_call_data(stream);

    if (call)
        stream->server->options.http->cancel_fn(call, service_arg);
    free(call);
    grpc_call_finish(stream, ST_CANCELED, NULL);
}

void http_call_take_stream(struct grpc_call *stream)
{
    static const struct grpc_method plain = {
        .client_streams = true, .on_message = on_stream_message, .on_half_close = on_stream_ended, .on_cancel = on_stream_canceled};

    stream->method = &plain;
    stream->started = stream->with_handler = true;
}
