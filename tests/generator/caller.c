/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/generator/caller.h"

#include <sys/socket.h>
#include <unistd.h>

#include "common/codec.h"
#include "net/grpc/grpc_text.h"

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t name_len, const uint8_t *value,
                     size_t value_len, uint8_t flags, void *arg)
{
    struct caller *c = arg;

    (void)session;
    (void)flags;
    if (frame->hd.stream_id != c->stream)
        return 0;
    if (slice_is(slice_of(name, name_len), "grpc-status")) {
        c->has_ended = true;
        for (size_t i = 0; i < value_len; i++)
            c->code = 10 * c->code + value[i] - '0';
    }
    if (slice_is(slice_of(name, name_len), "grpc-message"))
        buf_append(&c->text, value, value_len);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *data, size_t len, void *arg)
{
    struct caller *c = arg;

    (void)session;
    (void)flags;
    if (stream == c->stream)
        buf_append(&c->response, data, len);
    return 0;
}

static ssize_t read_request(nghttp2_session *session, int32_t stream, uint8_t *data, size_t len, uint32_t *flags,
                            nghttp2_data_source *source, void *arg)
{
    struct caller *c = arg;

    (void)session;
    (void)source;
    if (stream != c->stream || !buf_len(&c->unsent))
        return NGHTTP2_ERR_DEFERRED;
    len = len < buf_len(&c->unsent) ? len : buf_len(&c->unsent);
    memcpy(data, buf_slice(&c->unsent).data, len);
    buf_consume(&c->unsent, len);
    if (!buf_len(&c->unsent) && !c->keeps_open)
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    return (ssize_t)len;
}

void caller_open(struct caller *c, struct grpc_server *server)
{
    nghttp2_session_callbacks *callbacks;
    int fds[2];

    INVARIANT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) == 0);
    *c = (struct caller){.fd = fds[0]};
    grpc_server_accept(server, fds[1], NULL);
    INVARIANT(nghttp2_session_callbacks_new(&callbacks) == 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    INVARIANT(nghttp2_session_client_new(&c->session, callbacks, c) == 0);
    nghttp2_session_callbacks_del(callbacks);
    INVARIANT(nghttp2_submit_settings(c->session, NGHTTP2_FLAG_NONE, NULL, 0) == 0);
}

void caller_close(struct caller *c)
{
    nghttp2_session_del(c->session);
    close(c->fd);
    buf_fini(&c->unsent);
    buf_fini(&c->text);
    buf_fini(&c->response);
}

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name), strlen(value), NGHTTP2_NV_FLAG_NONE};
}

void caller_start(struct caller *c, const char *path, const char *token, struct slice message, bool keeps_open)
{
    const nghttp2_nv headers[] = {header(":method", "POST"),
                                  header(":scheme", "http"),
                                  header(":path", path),
                                  header(":authority", "a"),
                                  header("content-type", "application/grpc"),
                                  header("te", "trailers"),
                                  header("token", token ? token : "")};
    uint8_t frame[GRPC_FRAME_BYTES] = {0};

    buf_clear(&c->unsent);
    buf_clear(&c->text);
    buf_clear(&c->response);
    put_be32(frame + 1, (uint32_t)message.len);
    buf_append(&c->unsent, frame, sizeof frame);
    buf_append_slice(&c->unsent, message);
    c->keeps_open = keeps_open;
    c->has_ended = false;
    c->code = 0;
    c->stream = nghttp2_submit_request(c->session, NULL, headers, sizeof headers / sizeof *headers - !token,
                                       &(nghttp2_data_provider){.read_callback = read_request}, NULL);
    INVARIANT(c->stream > 0);
}

/* The server reads in every loop iteration, so the socket always has space. */
bool caller_exchange(struct caller *c)
{
    static uint8_t input[1 << 16];
    const uint8_t *output;
    bool has_received = false;
    ssize_t len;

    while ((len = recv(c->fd, input, sizeof input, 0)) > 0) {
        INVARIANT(nghttp2_session_mem_recv(c->session, input, (size_t)len) == len);
        has_received = true;
    }
    while ((len = nghttp2_session_mem_send(c->session, &output)) > 0)
        INVARIANT(send(c->fd, output, (size_t)len, MSG_NOSIGNAL) == len);
    return has_received;
}

enum status caller_status(const struct caller *c)
{
    return c->code ? status_of_grpc(c->code, (const char *)buf_slice(&c->text).data, buf_len(&c->text)) : ST_OK;
}
