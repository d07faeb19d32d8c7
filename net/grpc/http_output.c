/* SPDX-License-Identifier: Apache-2.0 */
/* The response to a plain HTTP request: converts the call's messages in steps, and passes the result to HTTP/1 or HTTP/2. */
#include <stdio.h>

#include "common/codec.h"
#include "common/limits.h"
#include "net/grpc/grpc_text.h"
#include "net/grpc/http_internal.h"

#define HEADERS_MAX 24u          /* of a response */
#define STEP_OVERHEAD_BYTES 256u /* what a step costs in addition to its bytes */

/* Converted bytes count against the same budgets as the messages that they replace. */
static void update_budgets(struct http_call *h)
{
    size_t bytes = buf_len(&h->piece) + buf_len(&h->ready);

    if (bytes > h->counted_bytes)
        call_output_charge(h->call, bytes - h->counted_bytes);
    else
        call_output_refund(h->call, h->counted_bytes - bytes);
    h->counted_bytes = bytes;
}

/* ---- HTTP/2 ---- */

static ssize_t read_data(nghttp2_session *session, int32_t stream, uint8_t *bytes, size_t len, uint32_t *flags, nghttp2_data_source *source,
                         void *arg)
{
    struct http_call *h = source->ptr;
    size_t left = buf_len(&h->ready), n = left < len ? left : len;

    (void)session;
    (void)stream;
    (void)arg;
    if (!n && !h->is_complete) {
        h->call->deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    if (n == left && h->is_complete)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    put_bytes(bytes, buf_slice(&h->ready).data, n);
    call_note_frame_sent(h->call, n, left);
    http_output_sent(h, n);
    return (ssize_t)n;
}

static nghttp2_nv nv_of(struct slice name, struct slice value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name.data, (uint8_t *)(uintptr_t)value.data, name.len, value.len, NGHTTP2_NV_FLAG_NONE};
}

/* nghttp2 copies the headers, and converts their names to lower case. */
static void submit_response(struct http_call *h)
{
    nghttp2_data_provider source = {.source = {.ptr = h}, .read_callback = read_data};
    bool has_body = !h->is_head && (!h->is_complete || buf_len(&h->piece));
    struct slice lines = buf_slice(&h->headers);
    nghttp2_nv nv[HEADERS_MAX];
    size_t count = 1;
    char status[12];

    snprintf(status, sizeof status, "%d", (int)h->head.status);
    nv[0] = nv_of(slice_of_text(":status"), slice_of_text(status));
    while (lines.len) {
        struct slice value = slice_cut_at(&lines, '\n'), name = slice_cut_at(&value, ':');
        INVARIANT(count < HEADERS_MAX);
        nv[count++] = nv_of(name, slice_trim(value));
    }
    /* Fails only for a stream that is already closing. */
    (void)nghttp2_submit_response(h->call->sc->session, h->call->stream, nv, count, has_body ? &source : NULL);
}

/* ---- both versions ---- */

static void begin_response(struct http_call *h)
{
    const struct http_response *head = &h->head;
    bool has_length = h->is_complete && !head->is_stream;

    INVARIANT(head->status != HTTP_UNFINISHED);
    if (!has_length || buf_len(&h->piece) || head->type) {
        http_call_add_header(h, "Content-Type", slice_of_text(head->type ? head->type : "text/plain; charset=utf-8"));
        if (!head->allows_sniffing)
            http_call_add_header(h, "X-Content-Type-Options", slice_of_text("nosniff"));
    }
    if (has_length && head->status != HTTP_NO_CONTENT && head->status != HTTP_NOT_MODIFIED)
        buf_printf(&h->headers, "Content-Length: %zu\r\n", buf_len(&h->piece));
    if (h->call->sc->http1)
        http1_conn_begin_response(h->call->sc->http1, h, has_length);
    else
        submit_response(h);
    h->call->responded = true;
    buf_fini(&h->headers);
}

/* Passes the converted piece to the transport; in a chunked response it becomes one chunk. */
static void release_piece(struct http_call *h)
{
    struct grpc_call *call = h->call;

    if (!call->responded)
        begin_response(h);
    if (!h->is_head && buf_len(&h->piece)) {
        if (h->is_chunked)
            buf_printf(&h->ready, "%zx\r\n", buf_len(&h->piece));
        buf_append_slice(&h->ready, buf_slice(&h->piece));
        if (h->is_chunked)
            buf_append_text(&h->ready, "\r\n");
    }
    if (!h->is_head && h->is_chunked && h->is_complete)
        buf_append_text(&h->ready, "0\r\n\r\n");
    buf_fini(&h->piece);
    call_interleave_if_large(call, buf_len(&h->ready));
    if (call->deferred) {
        call->deferred = false;
        (void)nghttp2_session_resume_data(call->sc->session, call->stream);
    }
    conn_flush_later(&call->sc->conn);
}

void http_call_respond(struct http_call *h, const struct http_response *response)
{
    h->with_service = false;
    h->call->finished = h->is_complete = true;
    h->head = *response;
    buf_append_slice(&h->piece, response->body);
    release_piece(h);
    update_budgets(h);
}

void http_call_respond_text(struct http_call *h, enum http_status status, const char *line)
{
    buf_printf(&h->piece, "%s\n", line);
    http_call_respond(h, &(struct http_response){.status = status});
}

/* ---- converting messages ---- */

static bool has_stream_message(const struct grpc_call *call)
{
    return buf_len(&call->out) && (call->method->client_streams || call->method->server_streams);
}

/* The message of a unary call waits for the status, because a failure discards it. */
static bool can_convert(const struct http_call *h)
{
    const struct grpc_call *call = h->call;

    if (h->is_complete || buf_len(&h->ready) >= HTTP_STEP_BYTES || call->throttled & THROTTLED_OUTPUT)
        return false;
    return call->finished || has_stream_message(call);
}

/* A message of a stream is charged whole, before its first step. */
static bool is_admitted(const struct http_call *h)
{
    struct grpc_call *call = h->call;

    return h->in_message || !has_stream_message(call) || throttle_admit_output(call, get_be32(buf_slice(&call->out).data + 1));
}

static enum http_progress convert_message(struct http_call *h)
{
    struct grpc_call *call = h->call;
    size_t frame_bytes = h->in_message ? 0 : GRPC_FRAME_BYTES, used;
    struct slice unsent = buf_slice(&call->out), message;
    enum http_progress progress;

    if (!h->in_message)
        h->message_left = get_be32(unsent.data + 1);
    message = slice_of(unsent.data + frame_bytes, h->message_left);
    progress = h->codec->encode_fn(h, &message, &h->head, &h->piece);
    h->in_message = progress == HTTP_PROGRESS_PARTIAL;
    INVARIANT(!h->in_message || message.len);
    used = h->message_left - (h->in_message ? message.len : 0);
    h->message_left -= used;
    call->server->converted_bytes += used;
    call_output_consume(call, progress == HTTP_PROGRESS_LAST ? unsent.len : frame_bytes + used);
    return progress;
}

static void convert_step(struct http_call *h)
{
    struct grpc_call *call = h->call;
    const char *text = call->text ? call->text : status_text(call->status);
    enum http_progress progress = HTTP_PROGRESS_LAST;

    call->server->converted_bytes += STEP_OVERHEAD_BYTES;
    if (!h->codec) { /* the server has ended a request that was not forwarded */
        http_call_cancel_service(h);
        http_call_respond_text(h, http_status_of_grpc(status_grpc_code(call->status)), text);
        return;
    }
    if (buf_len(&call->out))
        progress = convert_message(h);
    else
        h->codec->end_fn(h, call->status, text, &h->head, &h->piece);
    h->is_complete = progress == HTTP_PROGRESS_LAST;
    if (h->is_complete)
        call_refuse(call, ST_OK, NULL); /* cancels the handler, if it still has the call */
    if (h->is_complete || (h->head.is_stream && progress == HTTP_PROGRESS_MESSAGE) ||
        buf_len(&h->piece) >= (h->head.is_stream ? HTTP_CHUNK_BYTES_MAX : HTTP_STEP_BYTES))
        release_piece(h);
    update_budgets(h);
}

static void dequeue(struct http_call *h)
{
    if (h->is_queued)
        TAILQ_REMOVE(&h->call->server->converting, h, link);
    h->is_queued = false;
}

/* Calls take turns, one step each, so a small response never waits for the whole of a large one. */
void http_output_convert(void *server)
{
    struct grpc_server *s = server;
    int64_t now_ns = loop_now_ns(s->options.loop);
    struct http_call *h;

    if (s->converted_at_ns != now_ns)
        s->converted_bytes = 0;
    s->converted_at_ns = now_ns;
    while ((h = TAILQ_FIRST(&s->converting)) && s->converted_bytes < HTTP_TURN_BYTES) {
        dequeue(h);
        if (can_convert(h) && is_admitted(h))
            convert_step(h);
        http_output_wake(h);
    }
    loop_task_cancel(s->options.loop, &s->convert);
    if (h)
        loop_timer_set(s->options.loop, &s->convert_more, now_ns + 1);
}

void http_output_convert_more(void *server)
{
    struct grpc_server *s = server;

    s->converted_bytes = 0;
    loop_task_queue(s->options.loop, &s->convert);
}

void http_output_wake(struct http_call *h)
{
    struct grpc_server *s = h->call->server;

    if (h->is_queued || !can_convert(h))
        return;
    h->is_queued = true;
    TAILQ_INSERT_TAIL(&s->converting, h, link);
    loop_task_queue(s->options.loop, &s->convert);
}

void http_output_sent(struct http_call *h, size_t len)
{
    buf_consume(&h->ready, len);
    if (!buf_len(&h->ready))
        buf_fini(&h->ready); /* idle streams hold no buffer */
    update_budgets(h);
    http_output_wake(h);
}

void http_output_abandon(struct http_call *h)
{
    h->is_complete = true;
    dequeue(h);
    http_call_cancel_service(h);
    buf_fini(&h->piece);
    buf_fini(&h->ready);
    update_budgets(h);
}
