/* SPDX-License-Identifier: Apache-2.0 */
/* A channel: one HTTP/2 connection at a time, to the first endpoint that answers. */
#include "net/grpc/grpc_client.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/limits.h"
#include "common/mem.h"
#include "net/grpc/grpc_client_internal.h"
#include "net/grpc/grpc_text.h"
#include "net/socket/socket.h"

#define STREAM_WINDOW_BYTES (4 << 20)
#define CONN_WINDOW_BYTES (32 << 20)
#define ACKS_MAX 64u /* unsent answers to PING and SETTINGS */
#define CLOSE_REASON_BYTES 480u
#define STAKE_BYTES 16384u /* a smaller message is cheap to repeat */
#define LATELY_NS (100 * NS_PER_MS)
#define SILENT_TEXT "the member stopped responding"

static void on_found(void *arg, int fd, unsigned endpoint);

static void adopt_next_endpoints(struct grpc_channel *c)
{
    if (!c->next_endpoints || c->session)
        return;
    dialer_free(c->dialer);
    free(c->endpoints);
    c->options.endpoints = c->endpoints = c->next_endpoints;
    c->options.endpoint_count = c->next_endpoint_count;
    c->next_endpoints = NULL;
    c->at = 0;
    c->dialer = dialer_new(c->options.loop, c->endpoints, c->options.endpoint_count, on_found, c);
    if (c->is_next_chosen)
        dialer_prefer_first(c->dialer);
}

/* ---- its end ---- */

static enum dial_failure dial_failure_of(enum tls_failure failure)
{
    switch (failure) {
    case TLS_FAILURE_NONE:
        return DIAL_OTHER;
    case TLS_FAILURE_LOCAL_REVOKED:
        return DIAL_REVOKED;
    case TLS_FAILURE_WRONG_HOST:
        return DIAL_WRONG_HOST;
    case TLS_FAILURE_UNTRUSTED:
        return DIAL_UNTRUSTED;
    case TLS_FAILURE_OTHER:
        break;
    }
    return DIAL_TLS;
}

static void on_conn_closed(void *arg, const char *why)
{
    struct grpc_channel *c = arg;
    bool was = c->connected, is_foreign = !was && !c->conn.connecting && !c->endpoints[c->at].tls;
    char text[CLOSE_REASON_BYTES];

    snprintf(text, sizeof text, "%s%s",
             is_foreign ? "no gRPC handshake (is it a TLS port, which needs https://, or a peer port?): " : "", why);
    if (!was || c->is_learner || c->is_overdue || c->is_abandoned)
        dialer_postpone(c->dialer);
    c->connected = c->leaving = c->is_learner = c->is_abandoned = c->is_overdue = false;
    nghttp2_session_del(c->session);
    c->session = NULL;
    loop_timer_cancel(c->options.loop, &c->silence);
    progress_stop(c);
    if (c->probing)
        grpc_cancel(c->probing);
    c->probing = NULL;
    loop_timer_cancel(c->options.loop, &c->timer);
    dialer_redial(c->dialer, dial_failure_of(c->conn.tls_failure), text);
    c->at = dialer_next_endpoint(c->dialer);
    adopt_next_endpoints(c);
    request_connection_lost(c);
    if (was && c->options.on_state)
        c->options.on_state(c->options.arg, false, c->at);
}

void channel_maybe_leave(struct grpc_channel *c)
{
    struct grpc_request *r;

    if (c->is_overdue)
        conn_close_later(&c->conn, SILENT_TEXT);
    if (!c->leaving)
        return;
    /* Streams have no end of their own: they are opened again elsewhere. */
    TAILQ_FOREACH(r, &c->active, link)
    if (r->stream >= 0 && !r->is_stream && !r->is_check)
        return;
    conn_close_later(&c->conn, c->is_learner ? "the member is a learner" : "the member is shutting down");
}

/* ---- the connection ---- */

static void on_conn_data(void *arg, struct slice bytes)
{
    struct grpc_channel *c = arg;
    ssize_t n;

    c->is_overdue = false; /* first, because these bytes may end a request */
    n = nghttp2_session_mem_recv(c->session, bytes.data, bytes.len);
    c->heard_ns = loop_now_ns(c->options.loop);
    c->counters.received_bytes += bytes.len;
    progress_note_bytes(c, bytes.len);
    if (n < 0) {
        c->conn.mute = true;
        conn_close_later(&c->conn, nghttp2_strerror((int)n));
    } else {
        if (c->held)
            request_submit_waiting(c);
        conn_flush_later(&c->conn);
    }
}

static ssize_t next_frame(struct grpc_channel *c, const uint8_t **ret_bytes)
{
    ssize_t n;

    do
        n = nghttp2_session_mem_send(c->session, ret_bytes);
    while (!n && request_resume_upload(c));
    return n;
}

static void on_conn_fill(void *arg, struct buf *out)
{
    struct grpc_channel *c = arg;
    const uint8_t *bytes;
    ssize_t n = 1;

    if (!buf_len(out))
        request_resume_upload(c); /* a steady flow of small requests must not starve the uploads */
    while (buf_len(out) < c->conn.fill_bytes && (n = next_frame(c, &bytes)) > 0) {
        buf_append(out, bytes, (size_t)n);
        c->counters.sent_bytes += (size_t)n;
    }
    progress_note_bytes(c, buf_len(out));
    if (n < 0 || (!nghttp2_session_want_read(c->session) && !nghttp2_session_want_write(c->session))) {
        c->conn.mute = true;
        conn_close_later(&c->conn, n < 0 ? nghttp2_strerror((int)n) : "the HTTP/2 session ended");
    }
}

/* ---- a server that stands still ---- */

bool channel_is_heard(const struct grpc_channel *c)
{
    return !c->options.probe_path || loop_now_ns(c->options.loop) - c->heard_ns <= LATELY_NS;
}

static void on_probed(void *arg, enum status st, struct slice message, struct slice text)
{
    struct grpc_channel *c = arg;

    (void)st; /* whatever it says, it lives */
    (void)message;
    (void)text;
    c->probing = NULL;
}

void channel_probe(struct grpc_channel *c)
{
    if (c->probing || !c->connected || c->leaving)
        return;
    c->probing = grpc_unary(c, c->options.probe_path, buf_slice(&c->probe), INT64_MAX, on_probed, c);
    loop_timer_set(c->options.loop, &c->silence, loop_now_ns(c->options.loop) + c->options.patience_ns);
}

void channel_expect_answer(struct grpc_channel *c)
{
    int64_t at = loop_now_ns(c->options.loop) + c->options.patience_ns;

    if (c->options.probe_path && c->connected && (!c->silence.heap_slot || c->silence.at_ns > at))
        loop_timer_set(c->options.loop, &c->silence, at);
}

static bool somebody_waits(const struct grpc_channel *c)
{
    const struct grpc_request *r;

    TAILQ_FOREACH(r, &c->active, link)
    if (!r->is_stream)
        return true;
    return false;
}

static bool is_owners_call(const struct grpc_request *r)
{
    return !r->is_stream && !r->is_check && r != r->channel->probing;
}

static bool cannot_be_resent(const struct grpc_request *r)
{
    return r->stream >= 0 && r->can_resend_fn && !r->can_resend_fn(r->arg);
}

int64_t grpc_channel_oldest_call_ns(const struct grpc_channel *c)
{
    const struct grpc_request *r;

    TAILQ_FOREACH (r, &c->active, link)
        if (is_owners_call(r))
            return r->begun_ns;
    return INT64_MAX;
}

bool grpc_channel_has_stake(const struct grpc_channel *c)
{
    const struct grpc_request *r;

    TAILQ_FOREACH (r, &c->active, link)
        if ((grpc_channel_is_transferring(c) && r->out_sent + buf_len(&r->in) >= STAKE_BYTES) || cannot_be_resent(r))
            return true;
    return false;
}

static bool is_worth_staying(const struct grpc_channel *c)
{
    const struct grpc_request *r;
    bool has_stake = false;

    TAILQ_FOREACH (r, &c->active, link) {
        if (cannot_be_resent(r))
            has_stake = true;
        else if (is_owners_call(r) && c->options.fails_over && c->options.endpoint_count > 1)
            return false;
    }
    return has_stake && !socket_is_unacknowledged(c->conn.fd);
}

static void on_silence(void *arg)
{
    struct grpc_channel *c = arg;
    int64_t now = loop_now_ns(c->options.loop);
    int64_t until = c->heard_ns + (somebody_waits(c) ? c->options.patience_ns : c->options.idle_patience_ns);

    until = grpc_channel_expiry_ns(c, (struct grpc_timeout){until, c->probing ? GRPC_TRANSFER_GAP_NS : 0});
    if (now < until) {
        loop_timer_set(c->options.loop, &c->silence, until);
    } else if (!c->probing) {
        channel_probe(c);
    } else if (is_worth_staying(c)) {
        c->is_overdue = true;
        loop_timer_set(c->options.loop, &c->silence, now + c->options.patience_ns);
    } else {
        c->is_abandoned = true;
        conn_close_later(&c->conn, SILENT_TEXT);
    }
}

/* ---- the beginning of a connection ---- */

static void on_conn_open(void *arg)
{
    struct grpc_channel *c = arg;

    conn_flush_later(&c->conn); /* the preface; the attempt goes on until it is answered */
}

/* One that accepts and says nothing, or says something else, is no server of ours: only SETTINGS make a connection. */
static void on_settled(struct grpc_channel *c)
{
    c->connected = true;
    c->counters.connections++;
    dialer_reset_backoff(c->dialer);
    loop_timer_cancel(c->options.loop, &c->timer);
    c->heard_ns = loop_now_ns(c->options.loop);
    channel_expect_answer(c);
    request_submit_waiting(c);
    if (c->options.on_state)
        c->options.on_state(c->options.arg, true, c->at);
}

static int on_frame_recv(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct grpc_channel *c = arg;

    (void)session;
    if (frame->hd.type == NGHTTP2_SETTINGS && !(frame->hd.flags & NGHTTP2_FLAG_ACK) && !c->connected)
        on_settled(c);
    if (frame->hd.type == NGHTTP2_PING && memcmp(frame->ping.opaque_data, GRPC_PROGRESS_PING, sizeof frame->ping.opaque_data) == 0)
        c->progress.last_ns = loop_now_ns(c->options.loop);
    if (frame->hd.type == NGHTTP2_GOAWAY)
        channel_maybe_leave(c);
    if ((frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) && frame->hd.flags & NGHTTP2_FLAG_END_STREAM)
        request_on_response_end(c, frame->hd.stream_id);
    return 0;
}

/* Before nghttp2 acts on a GOAWAY, so that on_stream_close knows why streams are refused. */
static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *head, void *arg)
{
    struct grpc_channel *c = arg;

    (void)session;
    if (head->type == NGHTTP2_GOAWAY)
        c->leaving = true;
    return 0;
}

static void set_authority(struct grpc_channel *c, const struct url *url)
{
    if (url->is_unix)
        snprintf(c->authority, sizeof c->authority, "localhost");
    else if (strchr(url->host, ':'))
        snprintf(c->authority, sizeof c->authority, "[%s]:%u", url->host, url->port);
    else
        snprintf(c->authority, sizeof c->authority, "%s:%u", url->host, url->port);
}

static void on_found(void *arg, int fd, unsigned endpoint)
{
    static const nghttp2_settings_entry settings[] = {{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, STREAM_WINDOW_BYTES},
                                                      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, CONN_HEADER_BYTES_MAX},
                                                      {NGHTTP2_SETTINGS_ENABLE_PUSH, 0}};
    struct grpc_channel *c = arg;
    const struct url *url = &c->endpoints[endpoint];
    int64_t timeout_ns = c->options.connect_timeout_ns;

    /* The kernel accepts connections for a frozen server too. One that is only slow gets the full time after the other endpoints. */
    if (c->options.local_timeout_ns && !endpoint && c->options.endpoint_count > 1 && socket_is_local(fd))
        timeout_ns = c->options.local_timeout_ns < timeout_ns ? c->options.local_timeout_ns : timeout_ns;
    c->options.local_timeout_ns = 0;
    c->at = endpoint;
    set_authority(c, url);
    INVARIANT(nghttp2_session_client_new2(&c->session, c->callbacks, c, c->option) == 0);
    INVARIANT(nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, settings, sizeof settings / sizeof *settings) == 0);
    INVARIANT(nghttp2_session_set_local_window_size(c->session, NGHTTP2_FLAG_NONE, 0, CONN_WINDOW_BYTES) == 0);
    c->conn = (struct conn){.tls = url->tls ? tls_new(c->options.tls, url->host) : NULL,
                            .data_fn = on_conn_data,
                            .fill_fn = on_conn_fill,
                            .open_fn = on_conn_open,
                            .closed_fn = on_conn_closed,
                            .arg = c};
    conn_start(&c->conn, c->options.loop, fd, true);
    conn_shorten_queue(&c->conn); /* also on loopback, which may lead to a tunnel */
    loop_timer_set(c->options.loop, &c->timer, loop_now_ns(c->options.loop) + timeout_ns);
}

static void on_unsettled(void *arg)
{
    struct grpc_channel *c = arg;

    conn_close_later(&c->conn, "no response");
}

/* ---- the channel ---- */

struct grpc_channel *grpc_channel_new(const struct grpc_channel_options *options)
{
    struct grpc_channel *c = mem_zero(sizeof *c);

    c->options = *options;
    grpc_channel_set_endpoints(c, options->endpoints, options->endpoint_count);
    c->conn.fd = -1;
    TAILQ_INIT(&c->active);
    TAILQ_INIT(&c->ended);
    TAILQ_INIT(&c->uploads);
    loop_task_init(&c->deliver, LOOP_WORK, request_deliver, c);
    loop_timer_init(&c->timer, on_unsettled, c);
    loop_timer_init(&c->silence, on_silence, c);
    loop_timer_init(&c->progress.timer, progress_sample, c);
    buf_append_slice(&c->probe, options->probe);
    INVARIANT(nghttp2_session_callbacks_new(&c->callbacks) == 0 && nghttp2_option_new(&c->option) == 0);
    request_set_callbacks(c->callbacks);
    nghttp2_session_callbacks_set_on_frame_recv_callback(c->callbacks, on_frame_recv);
    nghttp2_session_callbacks_set_on_begin_frame_callback(c->callbacks, on_begin_frame);
    nghttp2_option_set_max_outbound_ack(c->option, ACKS_MAX);
    return c;
}

void grpc_channel_free(struct grpc_channel *c)
{
    if (!c)
        return;
    while (!TAILQ_EMPTY(&c->active) || !TAILQ_EMPTY(&c->ended)) {
        request_end_all(c, ST_CANCELED);
        request_deliver(c);
    }
    loop_task_cancel(c->options.loop, &c->deliver);
    loop_timer_cancel(c->options.loop, &c->timer);
    loop_timer_cancel(c->options.loop, &c->silence);
    progress_stop(c);
    dialer_free(c->dialer);
    grpc_channel_set_token(c, slice_of(NULL, 0));
    buf_fini(&c->token);
    conn_fini(&c->conn);
    nghttp2_session_del(c->session);
    nghttp2_session_callbacks_del(c->callbacks);
    nghttp2_option_del(c->option);
    buf_fini(&c->probe);
    free(c->next_endpoints);
    free(c->endpoints);
    free(c);
}

void grpc_channel_set_token(struct grpc_channel *c, struct slice token)
{
    if (c->token.data)
        explicit_bzero(c->token.data, c->token.cap);
    buf_clear(&c->token);
    buf_append_slice(&c->token, token);
    buf_text(&c->token);
    c->token_count++;
}

void grpc_channel_act_for(struct grpc_channel *c, const char *name)
{
    c->acts_for = name;
}

const struct url *grpc_channel_endpoints(const struct grpc_channel *c, unsigned *ret_count, unsigned *ret_current)
{
    *ret_count = c->options.endpoint_count;
    *ret_current = c->at;
    return c->endpoints;
}

void grpc_channel_set_endpoints(struct grpc_channel *c, const struct url *endpoints, unsigned count)
{
    INVARIANT(count > 0);
    free(c->next_endpoints);
    c->next_endpoints = mem_copy(endpoints, count * sizeof *endpoints);
    c->next_endpoint_count = count;
    c->is_next_chosen = false;
    adopt_next_endpoints(c);
}

void grpc_channel_reconnect(struct grpc_channel *c)
{
    c->leaving |= c->connected;
    c->is_abandoned |= c->connected;
    channel_maybe_leave(c);
}

void grpc_channel_choose(struct grpc_channel *c, const struct url *endpoints, unsigned count, unsigned chosen)
{
    INVARIANT(c->connected);
    grpc_channel_set_endpoints(c, endpoints, count);
    for (unsigned i = 0; i < count; i++)
        c->next_endpoints[i] = endpoints[(chosen + i) % count];
    c->is_next_chosen = true;
}

void grpc_channel_disconnect(struct grpc_channel *c, const char *why)
{
    conn_close_later(&c->conn, why);
}

struct grpc_channel *grpc_channel_new_sibling(const struct grpc_channel *c, const struct url *endpoint)
{
    struct grpc_channel *sibling = grpc_channel_new(&(struct grpc_channel_options){.loop = c->options.loop,
                                                                                   .endpoints = endpoint,
                                                                                   .endpoint_count = 1,
                                                                                   .tls = c->options.tls,
                                                                                   .message_bytes_max = c->options.message_bytes_max,
                                                                                   .connect_timeout_ns = c->options.connect_timeout_ns});

    grpc_channel_set_token(sibling, buf_slice(&c->token));
    return sibling;
}

bool grpc_channel_has_failure(const struct grpc_channel *c, enum dial_failure kind)
{
    return dialer_has_failure(c->dialer, kind);
}

enum dial_failure grpc_channel_main_failure(const struct grpc_channel *c)
{
    return dialer_main_failure(c->dialer);
}

void grpc_channel_list_failures(const struct grpc_channel *c, struct buf *out)
{
    dialer_list_failures(c->dialer, out);
}

bool grpc_channel_is_refused(const struct grpc_channel *c)
{
    return dialer_is_refused(c->dialer);
}

bool grpc_channel_is_resolving(const struct grpc_channel *c)
{
    return !c->connected && dialer_is_resolving(c->dialer);
}

bool grpc_channel_is_local(const struct grpc_channel *c)
{
    return c->endpoints[c->at].is_unix || socket_is_local(c->conn.fd);
}

int64_t grpc_channel_round_trip_ns(const struct grpc_channel *c)
{
    return socket_round_trip_ns(c->conn.fd);
}

int64_t grpc_channel_heard_ns(const struct grpc_channel *c)
{
    return c->heard_ns;
}

int64_t grpc_channel_certificate_expiry_s(const struct grpc_channel *c)
{
    int64_t own_s = 0, ca_s;

    if (c->options.tls) {
        tls_context_refresh(c->options.tls);
        tls_context_get_expiry(c->options.tls, &own_s, &ca_s);
    }
    return own_s;
}

const struct grpc_channel_counters *grpc_channel_counters(const struct grpc_channel *c)
{
    return &c->counters;
}

bool grpc_channel_is_connected(const struct grpc_channel *c)
{
    return c->connected;
}
