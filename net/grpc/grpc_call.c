/* SPDX-License-Identifier: Apache-2.0 */
/* A call and its answer: headers, messages, trailers. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/codec.h"
#include "common/limits.h"
#include "common/mem.h"
#include "net/grpc/grpc_server_internal.h"
#include "net/grpc/grpc_text.h"
#include "net/grpc/http_internal.h"

#define POOL_CALLS_MAX 4096u        /* that are kept for later, of a server */
#define POOL_BUFFER_BYTES_MAX 4096u /* with their buffers, unless these are larger */
#define POOL_MEMORY_PARTS 32u       /* they take at most one of these parts of the memory for connections */
#define WORTHY_BYTES 1024u          /* of an answer, in one frame */
#define INTERLEAVED_BYTES 4096u     /* a response with more unsent bytes takes turns with the others */
#define IDLE_STREAM_BYTES 256u      /* that a stream keeps when all is sent: thousands take turns with memory that is in the cache */
#define RETURNED_BYTES (2u << 20)   /* of a long answer that was sent, go back to the kernel together; a multiple of any page size */

/* ---- coming and going ---- */

struct grpc_call *call_new(struct server_conn *sc, int32_t stream)
{
    struct grpc_server *s = sc->server;
    struct grpc_call *call = TAILQ_FIRST(&s->free_calls);
    struct buf in = {0}, out = {0};

    if (call) {
        TAILQ_REMOVE(&s->free_calls, call, link);
        s->free_count--;
        mem_expect(TAILQ_FIRST(&s->free_calls), sizeof *call);
        in = call->in;
        out = call->out;
    } else {
        call = mem_alloc(sizeof *call);
    }
    *call = (struct grpc_call){.server = s,
                               .sc = sc,
                               .stream = stream,
                               .begun_ns = loop_now_ns(s->options.loop),
                               .deadline_ns = INT64_MAX,
                               .fault = FAULT_NONE,
                               .in = in,
                               .out = out};
    buf_clear(&call->in);
    buf_clear(&call->out);
    TAILQ_INSERT_TAIL(&sc->calls, call, link);
    sc->call_count++;
    s->call_count++;
    call_account(call);
    return call;
}

static void call_memory_free(struct grpc_call *call)
{
    buf_fini(&call->in);
    buf_fini(&call->out);
    free(call);
}

/* Nobody knows it any more: not its stream, not its handler. */
static void call_free(struct grpc_call *call)
{
    struct grpc_server *s = call->server;

    for (int i = 0; i < META_COUNT; i++)
        if (call->meta[i])
            nghttp2_rcbuf_decref(call->meta[i]);
    if (call->http)
        http_call_free(call->http);
    free(call->text);
    free(call->user);
    loop_timer_cancel(s->options.loop, &call->timer);
    if (s->free_count >= POOL_CALLS_MAX || call->in.cap > POOL_BUFFER_BYTES_MAX || call->out.cap > POOL_BUFFER_BYTES_MAX ||
        s->free_count > server_memory_max(s) / POOL_MEMORY_PARTS / POOL_BUFFER_BYTES_MAX / 2) {
        call_memory_free(call);
        return;
    }
    TAILQ_INSERT_HEAD(&s->free_calls, call, link);
    s->free_count++;
}

void call_pool_free(struct grpc_server *s)
{
    struct grpc_call *call;

    while ((call = TAILQ_FIRST(&s->free_calls))) {
        TAILQ_REMOVE(&s->free_calls, call, link);
        call_memory_free(call);
    }
}

void call_also(struct grpc_call *call, struct call_list *list)
{
    if (call->also == list)
        return;
    if (call->also)
        TAILQ_REMOVE(call->also, call, also_link);
    call->also = list;
    if (list)
        TAILQ_INSERT_TAIL(list, call, also_link);
}

static bool answers_stream(const struct grpc_call *call)
{
    return call->method && (call->method->client_streams || call->method->server_streams);
}

void call_output_charge(struct grpc_call *call, size_t len)
{
    if (!call->sc->output_bytes)
        call->sc->paced_at_ns = loop_now_ns(call->server->options.loop);
    call->sc->output_bytes += len;
    call->sc->unary_bytes += answers_stream(call) ? 0 : len;
    call->server->output_bytes += len;
    call_account(call);
}

/* To free all of a long answer at its end would hold the loop a millisecond for each 10 MB. So its pages go as they are sent. len: just sent. */
static void return_pages(const struct buf *out, size_t len)
{
    uintptr_t begin = (uintptr_t)out->data, sent = begin + out->start;
    uintptr_t from = sent / RETURNED_BYTES * RETURNED_BYTES, to = (sent + len) / RETURNED_BYTES * RETURNED_BYTES;

    if (from >= begin && from < to)
        (void)madvise((void *)from, to - from, MADV_DONTNEED);
}

void call_output_refund(struct grpc_call *call, size_t len)
{
    struct server_conn *sc = call->sc;

    sc->output_bytes -= len;
    sc->unary_bytes -= answers_stream(call) ? 0 : len;
    sc->server->output_bytes -= len;
    call_account(call);
    if (!TAILQ_EMPTY(&sc->held) && sc->unary_bytes < CONN_OUTPUT_BYTES_MAX / 2)
        loop_task_queue(sc->server->options.loop, &sc->resume);
}

static void output_drop(struct grpc_call *call, size_t len)
{
    if (call_returns_pages(call))
        return_pages(&call->out, len);
    buf_consume(&call->out, len);
    call_output_refund(call, len);
}

void call_input_grow(struct grpc_call *call, const uint8_t *data, size_t len)
{
    buf_append(&call->in, data, len);
    call->server->talkers += !call->sc->input_bytes && len;
    call->sc->input_bytes += len;
    call->server->input_bytes += len;
    call_account(call);
}

void call_input_drop(struct grpc_call *call, size_t len)
{
    buf_consume(&call->in, len);
    call->sc->input_bytes -= len;
    call->server->talkers -= !call->sc->input_bytes && len;
    call->server->input_bytes -= len;
    if (!buf_len(&call->in) && call->in.cap > POOL_BUFFER_BYTES_MAX && call->method && call->method->client_streams) {
        buf_fini(&call->in);
        call_account(call);
    }
}

/* Streams may be silent between messages, others may not. */
bool call_awaits_client(const struct grpc_call *call)
{
    bool is_between = call->started && !(buf_len(&call->in) && !call->was_full && !call->also);

    if (grpc_call_is_paused(call) || call->throttled & THROTTLED_INPUT)
        return false;
    return !call->finished && !call->half_closed && !(call->method && call->method->client_streams && is_between);
}

static void tell_canceled(struct grpc_call *call)
{
    if (!call->with_handler || call->canceled)
        return;
    call->canceled = true;
    if (call->method->on_cancel)
        call->method->on_cancel(call, call->server->options.service_arg);
}

void call_orphan(struct grpc_call *call)
{
    call_count_end(call, GRPC_CANCELED);
    call->finished = true;
    call_also(call, NULL);
    throttle_forget(call);
    if (call->http)
        http_output_abandon(call->http);
    call_input_drop(call, buf_len(&call->in));
    output_drop(call, buf_len(&call->out));
    loop_timer_cancel(call->server->options.loop, &call->timer);
    call_unmeasure(call);
    server_conn_charge(call->sc, &call->charged_bytes, 0);
    TAILQ_REMOVE(&call->sc->calls, call, link);
    call->sc->call_count--;
    call->server->call_count--;
    call->sc = NULL;
    /* A handler that lets go of it right now must not free it under our hands. */
    if (call->with_handler)
        tell_canceled(call);
    else
        call_free(call);
}

/* ---- what nghttp2 asks for ---- */

#define NV(name, value)                                                                                                                    \
    {                                                                                                                                      \
        (uint8_t *)(uintptr_t)(name), (uint8_t *)(uintptr_t)(value), sizeof(name) - 1, sizeof(value) - 1,                                  \
            NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE                                                                   \
    }

/* grpc-status and, for errors, grpc-message; returns how many. message holds the text until it is submitted. */
static size_t status_headers(const struct grpc_call *call, nghttp2_nv *nv, struct buf *message)
{
    static const char numbers[][3] = {"0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15", "16"};
    const char *number = numbers[status_grpc_code(call->status)];

    nv[0] = (nghttp2_nv)NV("grpc-status", "");
    nv[0].value = (uint8_t *)(uintptr_t)number;
    nv[0].valuelen = strlen(number);
    if (call->status == ST_OK)
        return 1;
    grpc_message_encode(message, call->text ? call->text : status_text(call->status));
    nv[1] = (nghttp2_nv)NV("grpc-message", "");
    nv[1].value = message->data;
    nv[1].valuelen = buf_len(message);
    nv[1].flags = NGHTTP2_NV_FLAG_NO_COPY_NAME;
    return 2;
}

/* How much data may the next frame carry? The bytes themselves are copied once, by call_send_data. */
static ssize_t read_data(nghttp2_session *session, int32_t stream, uint8_t *bytes, size_t len, uint32_t *flags, nghttp2_data_source *source,
                         void *arg)
{
    struct grpc_call *call = source->ptr;
    size_t left = buf_len(&call->out), n = left < len ? left : len;
    struct buf message = {0};
    nghttp2_nv nv[2];

    (void)bytes;
    (void)arg;
    if (n ? answers_stream(call) && !throttle_admit_output(call, n) : !call->finished) {
        call->deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    if (n == left && call->finished) {
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        INVARIANT(nghttp2_submit_trailer(session, stream, nv, status_headers(call, nv, &message)) == 0);
        buf_fini(&message);
    }
    return (ssize_t)n;
}

/* Is it for its client to make room: in the socket, or in a window? True as well while frames are being made. */
static bool is_blocked(const struct grpc_call *call)
{
    if (call->http)
        return buf_len(&call->http->ready) > 0;
    return buf_len(&call->sc->conn.out) || nghttp2_session_get_remote_window_size(call->sc->session) <= 0 ||
           nghttp2_session_get_stream_remote_window_size(call->sc->session, call->stream) <= 0;
}

static bool is_full(const struct grpc_call *call)
{
    size_t unsent = buf_len(&call->out);

    if (!call->sc)
        return false;
    if (call->sc->is_evicted)
        return true;
    if (!answers_stream(call))
        return call->sc->unary_bytes >= CONN_OUTPUT_BYTES_MAX;
    /* A thousand that are not read would take a gigabyte, and the others would wait while the kernel finds it. */
    if (call->is_frugal && unsent > STREAM_BLOCKED_BYTES && call->server->output_bytes > STREAMS_UNSENT_BYTES && is_blocked(call))
        return true;
    /* With nothing unsent of its own there would be nobody to wake it. */
    return unsent > WATCH_QUEUE_BYTES_MAX || (unsent && call->sc->output_bytes >= CONN_OUTPUT_BYTES_MAX);
}

void call_note_frame_sent(struct grpc_call *call, size_t len, size_t unsent)
{
    /* Cut short by a window that is hardly open (CVE-2019-9511): its owner takes nothing off our hands. */
    if (len == unsent || len >= WORTHY_BYTES)
        flood_credit(&call->sc->flood, true);
    call->sc->taken_at_ns = loop_now_ns(call->server->options.loop);
}

void call_output_consume(struct grpc_call *call, size_t len)
{
    output_drop(call, len);
    if (!buf_len(&call->out) && call->out.cap > (call->finished ? POOL_BUFFER_BYTES_MAX : IDLE_STREAM_BYTES))
        buf_fini(&call->out);
    if (call->was_full && !call->finished && !is_full(call) && buf_len(&call->out) < WATCH_QUEUE_BYTES_MAX / 2) {
        call->was_full = false;
        call_also(call, &call->sc->writable);
        loop_task_queue(call->server->options.loop, &call->sc->resume);
    }
}

int call_send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *frame_head, size_t len, nghttp2_data_source *source,
                   void *arg)
{
    struct grpc_call *call = source->ptr;
    struct server_conn *sc = arg;
    uint8_t *p;

    (void)session;
    (void)frame;                                  /* never padded: nobody here asks for it */
    if (buf_len(sc->fill) >= sc->conn.fill_bytes) /* nghttp2 would hand over all that a large window has room for */
        return NGHTTP2_ERR_WOULDBLOCK;
    p = buf_reserve(sc->fill, GRPC_HTTP2_HEAD_BYTES + len);
    p = put_bytes(p, frame_head, GRPC_HTTP2_HEAD_BYTES);
    put_bytes(p, call->out.data + call->out.start, len);
    buf_commit(sc->fill, GRPC_HTTP2_HEAD_BYTES + len);
    call_note_frame_sent(call, len, buf_len(&call->out));
    call_output_consume(call, len);
    return 0;
}

static void submit_headers(struct grpc_call *call, const char *http_status, bool trailers_only)
{
    nghttp2_nv nv[4] = {NV(":status", "200"), NV("content-type", "application/grpc")};
    nghttp2_data_provider source = {.source = {.ptr = call}, .read_callback = read_data};
    struct buf message = {0};
    size_t count = 2;

    nv[0].value = (uint8_t *)(uintptr_t)http_status; /* three digits, too */
    if (trailers_only)
        count += status_headers(call, nv + 2, &message);
    /* Fails only for a stream that is closing already: then there is nobody to answer. */
    (void)nghttp2_submit_response(call->sc->session, call->stream, nv, count, trailers_only ? NULL : &source);
    call->responded = true;
    buf_fini(&message);
}

/* By default, nghttp2 finishes the response with the lowest stream ID first (RFC 9218). On a slow link, that would block all others. */
void call_interleave_if_large(const struct grpc_call *call, size_t unsent)
{
#if NGHTTP2_VERSION_NUM >= 0x013100
    static const nghttp2_extpri incremental = {.urgency = NGHTTP2_EXTPRI_DEFAULT_URGENCY, .inc = 1};

    if (unsent > INTERLEAVED_BYTES && !call->sc->http1 && call->sc->conn.fill_bytes < CONN_WRITE_BYTES_MAX)
        (void)nghttp2_session_change_extpri_stream_priority(call->sc->session, call->stream, &incremental, 1);
#else
    (void)call, (void)unsent;
#endif
}

void call_wake(struct grpc_call *call)
{
    if (call->http) {
        http_output_wake(call->http);
        return;
    }
    call_interleave_if_large(call, buf_len(&call->out));
    if (!call->responded) {
        submit_headers(call, "200", call->finished && !buf_len(&call->out));
    } else if (call->deferred) {
        call->deferred = false;
        (void)nghttp2_session_resume_data(call->sc->session, call->stream);
    }
    conn_flush_later(&call->sc->conn);
}

/* ---- ends ---- */

/* Answers go out as they come; else one goes out with its status. */
static void call_end(struct grpc_call *call, enum status st, const char *text)
{
    call_count_end(call, status_grpc_code(st));
    call->finished = true;
    call->status = st;
    call->text = text ? mem_text(text) : NULL;
    call_also(call, NULL);
    loop_timer_cancel(call->server->options.loop, &call->timer);
    if (st != ST_OK && !answers_stream(call))
        output_drop(call, buf_len(&call->out));
    call_wake(call);
}

void call_refuse(struct grpc_call *call, enum status st, const char *text)
{
    if (call->finished)
        return;
    call_end(call, st, text);
    tell_canceled(call);
}

void call_refuse_excess(struct grpc_call *call, const char *text)
{
    server_conn_tell_misuse(call->sc, text);
    call_refuse(call, ST_LIMIT, text);
}

void call_break(struct grpc_call *call)
{
    call->finished = true;
    call_also(call, NULL);
    if (call->http)
        http_output_abandon(call->http);
    (void)nghttp2_submit_rst_stream(call->sc->session, NGHTTP2_FLAG_NONE, call->stream, NGHTTP2_PROTOCOL_ERROR);
    conn_flush_later(&call->sc->conn);
}

void call_refuse_http(struct grpc_call *call, const char *http_status, enum status st, const char *text)
{
    call->finished = true;
    call->status = st;
    call->text = mem_text(text);
    submit_headers(call, http_status, true);
    conn_flush_later(&call->sc->conn);
}

/* ---- for handlers ---- */

const struct grpc_method *grpc_call_method(const struct grpc_call *call)
{
    return call->method;
}

const struct principal *grpc_call_principal(const struct grpc_call *call)
{
    return call_principal(call);
}

void grpc_call_set_user(struct grpc_call *call, struct slice user, uint64_t auth_revision)
{
    struct call_user *u = mem_alloc(sizeof *u + user.len);

    INVARIANT(call->sc != NULL);
    put_bytes(u->name, user.data, user.len);
    u->principal = call->sc->principal;
    u->principal.user = slice_of(u->name, user.len);
    u->principal.auth_revision = auth_revision;
    u->principal.acts_for = grpc_call_metadata(call, "raftfs-acts-for");
    free(call->user);
    call->user = u;
}

void grpc_call_set_data(struct grpc_call *call, void *data)
{
    call->data = data;
}

void *grpc_call_data(const struct grpc_call *call)
{
    return call->data;
}

struct slice grpc_call_metadata(const struct grpc_call *call, const char *name)
{
    static const char *const names[META_COUNT] = {
        [META_TOKEN] = "token",
        [META_AUTHORIZATION] = "authorization",
        [META_HASLEADER] = "hasleader",
        [META_CLIENT_VERSION] = "client-api-version",
        [META_GATEWAY] = "grpcgateway-accept",
        [META_ACTS_FOR] = "raftfs-acts-for",
    };

    for (int i = 0; i < META_COUNT && call->http; i++)
        if (call->http->meta[i] && strcmp(names[i], name) == 0)
            return slice_of_text(call->http->meta[i]);
    for (int i = 0; i < META_COUNT && !call->http; i++)
        if (call->meta[i] && strcmp(names[i], name) == 0) {
            nghttp2_vec bytes = nghttp2_rcbuf_get_buf(call->meta[i]);
            return slice_of(bytes.base, bytes.len);
        }
    return slice_of(NULL, 0);
}

int64_t grpc_call_deadline_ns(const struct grpc_call *call)
{
    return call->deadline_ns;
}

bool grpc_call_is_full(struct grpc_call *call)
{
    bool full = is_full(call);

    call->was_full |= full && answers_stream(call);
    return full;
}

void grpc_call_be_frugal(struct grpc_call *call)
{
    call->is_frugal = true;
}

/* Nothing more comes behind a single request, so its buffer stays as it is until the call is freed. */
bool grpc_call_holds(const struct grpc_call *call, struct slice bytes)
{
    uintptr_t at = (uintptr_t)bytes.data - (uintptr_t)call->in.data;

    return !call->method->client_streams && at < call->in.cap && bytes.len <= call->in.cap - at;
}

void grpc_call_wipe(struct grpc_call *call, struct slice message)
{
    explicit_bzero((void *)(uintptr_t)message.data, message.len);
    if (call->http && call->in.data && !call->method->client_streams)
        explicit_bzero(call->in.data, call->in.cap); /* the body that the message was decoded from */
    loop_task_queue(call->server->options.loop, &call->server->wipe);
}

struct grpc_server *grpc_call_put_off(struct grpc_call *call, uint64_t number)
{
    INVARIANT(number > call->put_off_number && call->sc && !call->finished);
    call->put_off_number = number;
    call_also(call, &call->server->put_off);
    return call->server;
}

bool grpc_call_is_put_off(const struct grpc_call *call)
{
    return call->also == &call->server->put_off;
}

uint64_t grpc_call_was_put_off(const struct grpc_call *call)
{
    return call->put_off_number;
}

bool grpc_call_pause(struct grpc_call *call)
{
    INVARIANT(call->sc && !call->finished && !call->started);
    if (!call->server->draining)
        call_also(call, &call->server->paused);
    return !call->server->draining;
}

bool grpc_call_is_paused(const struct grpc_call *call)
{
    return call->also == &call->server->paused;
}

bool grpc_call_is_started(const struct grpc_call *call)
{
    return call->started;
}

bool grpc_call_hold_if_full(struct grpc_call *call)
{
    if (answers_stream(call) || !is_full(call))
        return false;
    INVARIANT(call->method->on_writable);
    if (call->sc && !call->finished)
        requests_hold(call);
    return true;
}

/* A unary response waits for its status, and goes out with it. A stream is charged as it is sent. */
static void on_message_added(struct grpc_call *call, size_t len)
{
    const struct grpc_server_options *o = &call->server->options;

    if (answers_stream(call)) {
        call_wake(call);
        call->was_full |= grpc_call_is_full(call);
    } else if (o->charge_fn) {
        (void)o->charge_fn(o->service_arg, call, len);
    }
}

uint8_t *grpc_call_message(struct grpc_call *call, size_t len)
{
    uint8_t *p;

    INVARIANT(len <= UINT32_MAX);
    if (call->finished || !call->sc || call->sc->is_evicted) {
        /* Nobody will read it; the handler may write it all the same. */
        if (!call->sc)
            buf_clear(&call->out);
        return buf_reserve(&call->out, len);
    }
    call_count_sent(call, len);
    p = buf_reserve(&call->out, GRPC_FRAME_BYTES + len);
    p = put_be32(put_u8(p, 0), (uint32_t)len);
    buf_commit(&call->out, GRPC_FRAME_BYTES + len);
    call_output_charge(call, GRPC_FRAME_BYTES + len);
    on_message_added(call, len);
    return p;
}

void grpc_call_take_message(struct grpc_call *call, struct buf *message)
{
    size_t len = buf_len(message) - GRPC_FRAME_BYTES;

    INVARIANT(len <= UINT32_MAX);
    if (!call->finished && call->sc && !call->sc->is_evicted) {
        call_count_sent(call, len);
        put_be32(put_u8(message->data + message->start, 0), (uint32_t)len);
        if (buf_len(&call->out)) {
            buf_append_slice(&call->out, buf_slice(message));
        } else {
            buf_fini(&call->out);
            call->out = *message;
            *message = (struct buf){0};
        }
        call_output_charge(call, GRPC_FRAME_BYTES + len);
        on_message_added(call, len);
    }
    buf_fini(message);
}

void grpc_call_finish(struct grpc_call *call, enum status st, const char *text)
{
    INVARIANT(call->with_handler);
    call->with_handler = false;
    if (!call->sc) {
        call_free(call);
        return;
    }
    call_unmeasure(call);
    grpc_call_charge(call, 0);
    if (!call->finished)
        call_end(call, st, text);
    if (call->sc->is_evicted && !buf_len(&call->out))
        buf_fini(&call->out);
}
