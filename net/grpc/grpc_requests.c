/* SPDX-License-Identifier: Apache-2.0 */
/* Requests: frames to data, data to messages, messages to handlers. nghttp2 calls all of this. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "net/grpc/grpc_server_internal.h"
#include "net/grpc/grpc_text.h"
#include "net/grpc/http_internal.h"
#include "net/http/gunzip.h"

#define UNPACKED_KEEP_BYTES (64u * 1024u) /* of the room for one message; what a larger one took is given back */
#define UNPACKED_TURN_BYTES (1024u * 1024u) /* of all messages in one turn of the loop, and what the last one has more: milliseconds */

/* ---- messages to handlers ---- */

static const char not_one_message[] = "grpc: a request of one message was expected";

static bool is_postponed(const struct grpc_call *call)
{
    return grpc_call_is_put_off(call) || grpc_call_is_paused(call) || call->throttled & THROTTLED_INPUT;
}

/* False: it was put off or paused, as if it had not come. */
static bool give_message(struct grpc_call *call, struct slice message)
{
    struct grpc_server *s = call->server;
    bool is_first = !call->started;
    uint64_t mark;

    /* Many requests can complete in one loop iteration. Each one needs the memory of the connections that were evicted for the last. */
    if (!LIST_EMPTY(&s->evicted) && !s->handlers_running)
        server_free_evicted(s, call->sc);
    mark = call_heap_mark(call);
    call_count_start(call);
    call->with_handler |= is_first;
    if (!call->method->client_streams)
        grpc_call_charge(call, message.len); /* a handler that waits keeps a copy */
    s->handlers_running++;
    call->method->on_message(call, message, s->options.service_arg);
    s->handlers_running--;
    if (!is_postponed(call)) {
        call_count_received(call, message.len);
        call->started = true;
        call_measure(call, mark);
        return true;
    }
    if (is_first)
        call->with_handler = false;
    return false;
}

static void begin_unpacking(struct grpc_server *s)
{
    s->unpacked_at_ns = loop_now_ns(s->options.loop);
    s->unpacked_bytes = 0;
}

/*
 * A thousand messages of full size may be packed into what one read brings, and would keep the loop for seconds. Those that are too many for
 * this turn wait for the next ones, packed, each behind those that came before: true.
 */
static bool unpacks_later(struct grpc_call *call)
{
    struct grpc_server *s = call->server;
    int64_t now = loop_now_ns(s->options.loop);

    if (!call->packs)
        return false;
    if (TAILQ_EMPTY(&s->packed) && s->unpacked_at_ns != now)
        begin_unpacking(s);
    if (s->unpacked_bytes < UNPACKED_TURN_BYTES)
        return false;
    call_also(call, &s->packed);
    loop_timer_set(s->options.loop, &s->unpack_more, now + 1);
    return true;
}

static void clear_unpacked(struct grpc_server *s)
{
    if (s->unpacked.cap > UNPACKED_KEEP_BYTES)
        buf_fini(&s->unpacked);
    buf_clear(&s->unpacked);
}

static enum status unpack(struct grpc_call *call, struct slice *message)
{
    struct grpc_server *s = call->server;
    enum status st;
    char text[80];

    clear_unpacked(s);
    st = gunzip(*message, s->options.message_bytes_max, &s->unpacked);
    s->unpacked_bytes += message->len + buf_len(&s->unpacked);
    *message = buf_slice(&s->unpacked);
    if (st == ST_MESSAGE_TOO_LARGE) {
        snprintf(text, sizeof text, "grpc: received message after decompression larger than max %zu", s->options.message_bytes_max);
        call_refuse(call, st, text);
    } else if (st != ST_OK) {
        call_refuse(call, st, "grpc: failed to read decompressed data");
    }
    return st;
}

/*
 * The first frame of what has come. ST_NOT_FOUND: more must come; others: the call was refused. No room for a message is made before its
 * length is known to be allowed.
 */
static enum status next_frame(struct grpc_call *call, uint8_t *ret_format, struct slice *ret_message, uint32_t *ret_len)
{
    size_t max = call->server->options.message_bytes_max;
    enum status st = grpc_frame_split(buf_slice(&call->in), max, ret_format, ret_message, ret_len);
    char text[80];

    if (st == ST_MESSAGE_TOO_LARGE) {
        snprintf(text, sizeof text, "%s (%u vs. %zu)", status_text(st), *ret_len, max);
        call_refuse(call, st, text);
    } else if (*ret_format > GRPC_PACKED) {
        snprintf(text, sizeof text, "grpc: received unexpected payload format %u", *ret_format);
        call_refuse(call, st = ST_BAD_MESSAGE, text);
    } else if (*ret_format == GRPC_PACKED && !call->packs) {
        call_refuse(call, st = ST_BAD_MESSAGE, "grpc: compressed flag set with identity or empty encoding");
    }
    return st;
}

static enum status next_http_message(struct grpc_call *call, struct slice *ret_message, size_t *ret_used)
{
    struct buf *out = &call->server->unpacked;
    enum status st;

    clear_unpacked(call->server);
    buf_reserve(out, 1); /* handlers expect a pointer even for an empty message */
    st = http_call_next_message(call->http, out, ret_used);
    *ret_message = buf_slice(out);
    return st;
}

/* Returns the next message, decompressed or decoded, and how many bytes of the input it used. It is valid until the next one. */
static enum status next_message(struct grpc_call *call, struct slice *ret_message, size_t *ret_used)
{
    uint8_t format = GRPC_PLAIN;
    uint32_t len = 0;
    enum status st;

    if (call->http)
        return next_http_message(call, ret_message, ret_used);
    st = next_frame(call, &format, ret_message, &len);
    *ret_used = GRPC_FRAME_BYTES + (size_t)len;
    return st == ST_OK && format == GRPC_PACKED ? unpack(call, ret_message) : st;
}

/* Whole messages of a streaming call, as they come and as there is room for answers. */
static void take_stream(struct grpc_call *call)
{
    struct slice message;
    size_t len = 0;

    /* Also a stream's messages wait while its answers are not taken: each may be answered with more than it has. */
    while (call->sc && !call->sc->is_evicted && !call->finished && !call->was_full && !is_postponed(call)) {
        if (unpacks_later(call) || next_message(call, &message, &len) != ST_OK || !give_message(call, message))
            return;
        call_input_drop(call, len);
    }
}

/* The request of a unary call is whole, or never will be. */
static void take_unary(struct grpc_call *call)
{
    struct slice message;
    size_t len = 0;
    enum status st;

    if (unpacks_later(call))
        return;
    st = next_message(call, &message, &len);
    if (st == ST_OK && buf_len(&call->in) == len) {
        if (!give_message(call, message))
            return;
    } else {
        call_refuse(call, ST_BAD_MESSAGE, not_one_message); /* unless it was refused in other words */
    }
    call_input_drop(call, buf_len(&call->in));
}

/*
 * Not before all that has come is read: a request that its client takes back at once costs nothing (CVE-2023-44487). And whoever does not take
 * answers may not ask more: the request waits until there is room. Not reading from the socket would not do, as the window updates that make the
 * room come through it.
 */
static void take_later(struct grpc_call *call)
{
    requests_hold(call);
    if (call->sc->unary_bytes < CONN_OUTPUT_BYTES_MAX)
        loop_task_queue(call->server->options.loop, &call->sc->resume);
}

static void begin_to_wait(struct server_conn *sc)
{
    sc->taken_at_ns = loop_now_ns(sc->server->options.loop);
    server_conn_watch_patience(sc);
}

void requests_hold(struct grpc_call *call)
{
    if (TAILQ_EMPTY(&call->sc->held))
        begin_to_wait(call->sc);
    call_also(call, &call->sc->held);
}

/* A streaming call, all of whose messages the client has sent: have they been taken, too? */
static void end_of_stream(struct grpc_call *call)
{
    if (call->finished || call->was_full || call->also || is_postponed(call))
        return;
    if (buf_len(&call->in))
        call_refuse(call, ST_BAD_MESSAGE, "grpc: the stream ended within a message");
    else if (!call->started)
        call_refuse(call, ST_OK, NULL); /* said nothing and went: nothing to answer */
    else if (call->method->on_half_close)
        call->method->on_half_close(call, call->server->options.service_arg);
}

static void tell_writable(struct grpc_call *call)
{
    if (call->with_handler && call->method->on_writable)
        call->method->on_writable(call, call->server->options.service_arg);
}

void requests_continue_stream(struct grpc_call *call)
{
    take_stream(call);
    if (call->half_closed)
        end_of_stream(call);
    if (call->finished)
        call_input_drop(call, buf_len(&call->in));
}

static void expect_held(const struct server_conn *sc)
{
    const struct grpc_server_options *options = &sc->server->options;
    const struct grpc_call *call = TAILQ_FIRST(&sc->held);
    struct grpc_next list[GRPC_NEXT_MAX];
    unsigned count = 0;

    for (unsigned i = 0; call && i < GRPC_NEXT_MAX; i++, call = TAILQ_NEXT(call, also_link)) {
        struct slice in = buf_slice(&call->in);
        if (in.len > GRPC_FRAME_BYTES && !call->http)
            list[count++] = (struct grpc_next){call->method, slice_of(in.data + GRPC_FRAME_BYTES, in.len - GRPC_FRAME_BYTES)};
    }
    if (count > 1)
        options->expect_fn(options->service_arg, list, count);
}

void requests_resume(void *arg)
{
    struct server_conn *sc = arg;
    struct grpc_call *call;
    unsigned given = 0;

    while ((call = TAILQ_FIRST(&sc->writable))) {
        call_also(call, NULL);
        tell_writable(call);
        requests_continue_stream(call);
    }
    while (sc->unary_bytes < CONN_OUTPUT_BYTES_MAX && !sc->is_evicted && (call = TAILQ_FIRST(&sc->held))) {
        if (given++ % GRPC_NEXT_MAX == 0 && sc->server->options.expect_fn)
            expect_held(sc);
        call_also(call, NULL);
        if (call->started)
            tell_writable(call);
        else
            take_unary(call);
    }
    if (!TAILQ_EMPTY(&sc->held))
        begin_to_wait(sc);
}

void requests_unpack_more(void *arg)
{
    struct grpc_server *s = arg;
    struct grpc_call *call;

    begin_unpacking(s);
    while ((call = TAILQ_FIRST(&s->packed)) && s->unpacked_bytes < UNPACKED_TURN_BYTES) {
        call_also(call, NULL);
        if (call->method->client_streams)
            requests_continue_stream(call);
        else
            take_later(call);
    }
    if (call)
        loop_timer_set(s->options.loop, &s->unpack_more, loop_now_ns(s->options.loop) + 1);
}

static struct grpc_call *find_put_off(struct grpc_server *s, uint64_t number)
{
    struct grpc_call *call;

    TAILQ_FOREACH(call, &s->put_off, also_link)
        if (call->put_off_number == number)
            return call;
    return NULL;
}

void grpc_server_go_on(struct grpc_server *s, uint64_t number)
{
    struct grpc_call *call;

    while ((call = find_put_off(s, number))) {
        call_also(call, NULL);
        if (call->method->client_streams)
            requests_continue_stream(call);
        else
            take_later(call);
    }
}

void grpc_server_resume(struct grpc_server *s)
{
    struct grpc_call *call;
    size_t left = 0;

    TAILQ_FOREACH (call, &s->paused, also_link)
        left++;
    while (left-- && (call = TAILQ_FIRST(&s->paused))) {
        call_also(call, NULL);
        if (call->method->client_streams) {
            /* The pause does not count against the time that the client has for an incomplete message. */
            call->begun_ns = loop_now_ns(s->options.loop);
            server_conn_watch_patience(call->sc);
            requests_continue_stream(call);
        } else {
            take_later(call);
        }
    }
}

/* A piece of a unary request: it is kept until the stream ends, if its length is allowed and it keeps to it. */
static void judge_unary(struct grpc_call *call, size_t new_len)
{
    uint8_t format = GRPC_PLAIN;
    struct slice message;
    uint32_t len = 0;

    if (call->http) {
        (void)http_call_reject_large_body(call->http, buf_len(&call->in));
        return;
    }
    /* The length stands in the first bytes: once is enough. */
    if (buf_len(&call->in) - new_len < GRPC_FRAME_BYTES)
        (void)next_frame(call, &format, &message, &len);
    if (buf_len(&call->in) > GRPC_FRAME_BYTES + call->server->options.message_bytes_max)
        call_refuse(call, ST_BAD_MESSAGE, not_one_message);
}

/* Of unfinished requests. When there is no room left in all, only for who has more than his part of it. */
static bool is_too_much(const struct server_conn *sc)
{
    const struct grpc_server *s = sc->server;

    return sc->input_bytes > CONN_INPUT_BYTES_MAX ||
           (s->input_bytes > SERVER_INPUT_BYTES_MAX && sc->input_bytes > SERVER_INPUT_BYTES_MAX / s->talkers);
}

void requests_take_data(struct grpc_call *call, struct slice data)
{
    struct server_conn *sc = call->sc;

    call->body_bytes += data.len;
    if (call->finished || !call->headers_done || !call->method || sc->is_evicted)
        return;
    if (!buf_len(&call->in) && call->method->client_streams) {
        call->begun_ns = loop_now_ns(sc->server->options.loop);
        server_conn_watch_patience(sc);
    }
    call_note_arrival(call, data.len);
    call_input_grow(call, data.data, data.len);
    if (is_too_much(sc))
        call_refuse_excess(call, "grpc: too much data in incomplete requests");
    else if (call->method->client_streams)
        take_stream(call);
    else
        judge_unary(call, data.len);
    if (call->finished)
        call_input_drop(call, buf_len(&call->in));
}

static int on_data_chunk(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data, size_t len,
                         void *arg)
{
    struct grpc_call *call = nghttp2_session_get_stream_user_data(session, stream);

    (void)flags;
    (void)arg;
    if (call)
        requests_take_data(call, slice_of(data, len));
    return 0;
}

void requests_end(struct grpc_call *call)
{
    if (call->half_closed || !call->headers_done)
        return;
    call->half_closed = true;
    if (call->fields.has_length && call->fields.length != call->body_bytes)
        call_break(call); /* RFC 9113 8.1.1 */
    if (call->finished || !call->method)
        return;
    if (!call->method->client_streams)
        take_later(call);
    else if (call->http && !call->also)
        requests_continue_stream(call); /* the end of the body may complete a message */
    else
        end_of_stream(call);
}

/* ---- frames ---- */

static int64_t now_ns(const struct server_conn *sc)
{
    return loop_now_ns(sc->server->options.loop);
}

static void note(struct server_conn *sc, enum flood_event event)
{
    server_conn_judge(sc, flood_count(&sc->flood, event, now_ns(sc)));
}

/* Each frame, before nghttp2 looks into it; some that it would let pass are judged here. */
static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *head, void *arg)
{
    struct server_conn *sc = arg;

    switch (head->type) {
    case NGHTTP2_DATA:
        if (head->length)
            flood_credit(&sc->flood, false);
        else if (!(head->flags & NGHTTP2_FLAG_END_STREAM))
            note(sc, FLOOD_EMPTY_DATA);
        break;
    case NGHTTP2_HEADERS:
        flood_credit(&sc->flood, false);
        /* It must count upwards, and gRPC has no trailers that could come too late: so judge its own servers, too. */
        if (head->stream_id <= sc->newest_stream && !nghttp2_session_find_stream(session, head->stream_id))
            server_conn_broken(sc, "HEADERS frame for a closed stream");
        break;
    case NGHTTP2_PRIORITY:
        if (!head->stream_id)
            server_conn_broken(sc, "PRIORITY frame without a stream ID");
        note(sc, FLOOD_PRIORITY);
        break;
    case NGHTTP2_RST_STREAM:
        note(sc, FLOOD_RESET);
        break;
    case NGHTTP2_WINDOW_UPDATE:
        note(sc, FLOOD_WINDOW_UPDATE);
        break;
    case NGHTTP2_PING:
        if (head->flags & NGHTTP2_FLAG_ACK)
            note(sc, FLOOD_IGNORED_FRAME);
        break;
    case NGHTTP2_GOAWAY:
        sc->is_leaving = true;
        note(sc, FLOOD_IGNORED_FRAME);
        break;
    case NGHTTP2_SETTINGS: /* on_settings */
    case NGHTTP2_PUSH_PROMISE:
        break;
    default:
        note(sc, FLOOD_IGNORED_FRAME);
        break;
    }
    return 0;
}

/* Unknown ones are asked for (grpc_server.c) only to be counted. */
static int skip_extension(nghttp2_session *session, void **payload, const nghttp2_frame_hd *head, void *arg)
{
    (void)session;
    (void)payload;
    (void)head;
    (void)arg;
    return NGHTTP2_ERR_CANCEL;
}

static void on_settings(struct server_conn *sc)
{
    if (sc->settled)
        note(sc, FLOOD_SETTINGS);
    server_conn_settled(sc);
}

static int on_frame_recv(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct server_conn *sc = arg;
    struct grpc_call *call;
    bool is_ack = frame->hd.flags & NGHTTP2_FLAG_ACK;

    switch (frame->hd.type) {
    case NGHTTP2_SETTINGS:
        if (!is_ack)
            on_settings(sc);
        return 0;
    case NGHTTP2_PING:
        if (is_ack)
            server_conn_last_word(sc); /* ours go with the first goodbye */
        else
            server_conn_judge(sc, flood_count_ping(&sc->flood, sc->call_count, now_ns(sc)));
        return 0;
    case NGHTTP2_DATA:
    case NGHTTP2_HEADERS:
        break;
    default:
        return 0;
    }
    call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (!call)
        return 0;
    if (frame->hd.type == NGHTTP2_HEADERS)
        headers_end(call, frame);
    if (frame->hd.flags & NGHTTP2_FLAG_END_STREAM)
        requests_end(call);
    return 0;
}

/* The client made us. */
static bool is_for_an_error(const nghttp2_rst_stream *frame)
{
    return frame->error_code != NGHTTP2_NO_ERROR && frame->error_code != NGHTTP2_REFUSED_STREAM;
}

/* nghttp2 ends the connection by itself. Not for a goodbye that is none: so Go's clients leave, and nothing is lost. */
static void tell_broken_rule(struct server_conn *sc, const nghttp2_goaway *frame)
{
    size_t len = frame->opaque_data_len;
    char why[100];

    if (sc->is_leaving)
        return;
    snprintf(why, sizeof why, "%s%s%.*s", nghttp2_http2_strerror(frame->error_code), len ? ": " : "", (int)len,
             len ? (const char *)frame->opaque_data : "");
    server_conn_tell_misuse(sc, why);
}

static int on_frame_send(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct server_conn *sc = arg;
    struct grpc_call *call;

    switch (frame->hd.type) {
    case NGHTTP2_GOAWAY:
        if (frame->goaway.error_code != NGHTTP2_NO_ERROR && !sc->verdict)
            tell_broken_rule(sc, &frame->goaway);
        /* The answer to a ping behind the first goodbye comes behind all that the client said before it knew. */
        if (sc->noticed && sc->last_stream == INT32_MAX)
            (void)nghttp2_submit_ping(session, NGHTTP2_FLAG_NONE, NULL);
        break;
    case NGHTTP2_RST_STREAM:
        if (is_for_an_error(&frame->rst_stream))
            note(sc, FLOOD_ERROR);
        break;
    case NGHTTP2_HEADERS:
        flood_credit(&sc->flood, true);
        /* RFC 9113 8.1: a client that has more to say about an answered request is told to stop, without an error. */
        call = frame->hd.flags & NGHTTP2_FLAG_END_STREAM ? nghttp2_session_get_stream_user_data(session, frame->hd.stream_id) : NULL;
        if (call && !call->half_closed)
            (void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_NO_ERROR);
        break;
    default:
        break;
    }
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t stream, uint32_t code, void *arg)
{
    struct grpc_call *call = nghttp2_session_get_stream_user_data(session, stream);

    (void)code;
    (void)arg;
    if (!call)
        return 0;
    (void)nghttp2_session_set_stream_user_data(session, stream, NULL);
    call_orphan(call);
    return 0;
}

static int on_invalid_frame(nghttp2_session *session, const nghttp2_frame *frame, int code, void *arg)
{
    (void)session;
    (void)frame;
    (void)code;
    note(arg, FLOOD_ERROR);
    return 0;
}

void requests_set_callbacks(nghttp2_session_callbacks *callbacks)
{
    nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks, on_begin_frame);
    nghttp2_session_callbacks_set_unpack_extension_callback(callbacks, skip_extension);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame_recv);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_send);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data_chunk);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(callbacks, on_invalid_frame);
    nghttp2_session_callbacks_set_send_data_callback(callbacks, call_send_data);
}
