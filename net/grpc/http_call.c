/* SPDX-License-Identifier: Apache-2.0 */
/* A plain HTTP request: from its headers to the http_service, and from its body to gRPC messages. */
#include "net/grpc/http_call.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/mem.h"
#include "net/grpc/grpc_text.h"
#include "net/grpc/http_internal.h"

void http_call_start(struct grpc_call *call, struct http_request *request)
{
    const struct grpc_server_options *o = &call->server->options;
    struct server_conn *sc = call->sc;
    struct http_call *h = mem_zero(sizeof *h);

    h->call = call;
    h->is_head = slice_is(request->method, "HEAD");
    call->http = h;
    call->headers_done = true;
    request->is_plain_tcp = !sc->conn.tls && sc->principal.place != PLACE_UNIX;
    if (sc->refused) {
        http_call_respond_text(h, HTTP_UNAVAILABLE, "too many connections");
    } else if (tls_is_restricted(sc->conn.tls)) {
        http_call_respond_text(h, HTTP_FORBIDDEN, RESTRICTED_TEXT);
    } else if (!o->http) {
        http_call_respond_text(h, HTTP_NOT_FOUND, "404 page not found");
    } else if (!headers_reject_excess_stream(call)) {
        h->with_service = true;
        o->http->request_fn(h, request, o->service_arg);
        call_account(call);
    }
}

void http_call_cancel_service(struct http_call *h)
{
    const struct grpc_server_options *o = &h->call->server->options;

    if (!h->with_service)
        return;
    h->with_service = false;
    o->http->cancel_fn(h, o->service_arg);
}

void http_call_free(struct http_call *h)
{
    if (h->codec)
        h->codec->free_fn(h->data);
    for (int i = 0; i < META_COUNT; i++)
        free(h->meta[i]);
    buf_fini(&h->headers);
    free(h);
}

void http_call_set_data(struct http_call *h, void *data)
{
    h->data = data;
}

void *http_call_data(const struct http_call *h)
{
    return h->data;
}

void http_call_add_header(struct http_call *h, const char *name, struct slice value)
{
    http_append_header(&h->headers, name, value);
}

/* ---- forwarding ---- */

static void copy_header(struct http_call *h, int which, struct slice value)
{
    if (!value.data)
        return;
    h->meta[which] = memcpy(mem_zero(value.len + 1), value.data, value.len);
    h->request_bytes += value.len + 1;
}

static void on_waited(void *arg)
{
    call_refuse(arg, ST_OK, NULL);
}

void http_call_forward(struct http_call *h, const struct http_request *request, const struct http_forward *to)
{
    struct grpc_call *call = h->call;
    struct slice timeout = request->headers[HTTP_HEADER_TIMEOUT];
    int64_t timeout_ns = timeout.data ? grpc_timeout_parse(timeout) : 0;

    call->method = headers_find_method(call->server, slice_of_text(to->method));
    INVARIANT(call->method && h->with_service);
    call->packs = true; /* decoding shares the budget for decompression */
    h->with_service = false;
    h->codec = to->codec;
    h->may_block = to->may_block;
    h->request_bytes = to->data_bytes;
    copy_header(h, META_AUTHORIZATION, request->headers[HTTP_HEADER_AUTHORIZATION]);
    copy_header(h, META_TOKEN, request->headers[HTTP_HEADER_TOKEN]);
    copy_header(h, META_HASLEADER, request->headers[HTTP_HEADER_HASLEADER]);
    if (timeout.data && timeout_ns >= 0)
        call->deadline_ns = call->begun_ns + timeout_ns;
    headers_start_call(call);
    if (timeout_ns < 0)
        call_refuse(call, ST_BAD_ARGUMENT, "invalid Grpc-Timeout header: expected a number and a unit, such as 5S or 100m");
    if (to->wait_ns && !call->finished && call->begun_ns + to->wait_ns < call->deadline_ns) {
        loop_timer_cancel(call->server->options.loop, &call->timer);
        loop_timer_init(&call->timer, on_waited, call);
        loop_timer_set(call->server->options.loop, &call->timer, call->begun_ns + to->wait_ns);
    }
}

bool http_call_reject_large_body(struct http_call *h, size_t len)
{
    size_t max = h->call->server->options.message_bytes_max;
    char text[80];

    if (len <= max / 2 * 3) /* base64 adds a third */
        return false;
    snprintf(text, sizeof text, "%s (%zu)", status_text(ST_MESSAGE_TOO_LARGE), max);
    call_refuse(h->call, ST_MESSAGE_TOO_LARGE, text);
    return true;
}

/* Returns false if the body does not contain another complete message. */
static bool find_message(struct http_call *h, size_t *ret_len)
{
    struct grpc_call *call = h->call;
    struct slice text;

    *ret_len = buf_len(&call->in);
    if (!h->codec->split_fn)
        return call->half_closed && !call->started;
    text = buf_slice(&call->in);
    while (text.len && !slice_trim(slice_of(text.data, 1)).len)
        text = slice_behind(text, 1);
    call_input_drop(call, buf_len(&call->in) - text.len); /* white space between messages */
    *ret_len = text.len ? h->codec->split_fn(h, text) : 0;
    if (!*ret_len && call->half_closed)
        *ret_len = text.len; /* truncated: the codec reports where */
    return *ret_len > 0;
}

enum status http_call_next_message(struct http_call *h, struct buf *out, size_t *ret_used)
{
    struct grpc_call *call = h->call;
    size_t len, max = call->server->options.message_bytes_max;
    bool is_whole = find_message(h, &len);
    struct error error;
    enum status st;

    if (http_call_reject_large_body(h, is_whole ? len : buf_len(&call->in)))
        return ST_MESSAGE_TOO_LARGE;
    if (!is_whole)
        return ST_NOT_FOUND;
    st = h->codec->decode_fn(h, slice_of(buf_slice(&call->in).data, len), out, &error);
    call->server->unpacked_bytes += len;
    if (st == ST_OK && buf_len(out) > max)
        st = error_set(&error, ST_MESSAGE_TOO_LARGE, "%s (%zu vs. %zu)", status_text(ST_MESSAGE_TOO_LARGE), buf_len(out), max);
    if (st != ST_OK)
        call_refuse(call, st, error.text);
    *ret_used = len;
    return st;
}
