/* SPDX-License-Identifier: Apache-2.0 */
/* Fairness of the gRPC server: busy connections must not make a loop iteration long. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/codec.h"
#include "net/grpc/grpc_client.h"
#include "net/grpc/grpc_server.h"
#include "net/socket/socket.h"

#define CONNS 32u
#define REQUESTS 500u            /* per connection: 61 KB */
#define ITERATION_REQUESTS 4000u /* of 16,000, before the number of active connections is known; 2,200 after that */
#define ITERATIONS_MAX 1000
#define RESPONSE_BYTES (32u << 20)

static unsigned served, expected, unexpected; /* requests below `expected` were announced to expect_fn */

static void serve(struct grpc_call *call, struct slice message, void *arg)
{
    (void)message;
    (void)arg;
    served++;
    grpc_call_finish(call, ST_OK, NULL);
}

static void append_frame(struct buf *out, uint8_t kind, uint8_t flags, uint32_t stream, const struct buf *payload)
{
    uint8_t *p = buf_reserve(out, 9);

    put_be32(put_u8(put_be32(p, (uint32_t)buf_len(payload) << 8 | kind), flags), stream);
    buf_commit(out, 9);
    buf_append_slice(out, buf_slice(payload));
}

/* Appends an HPACK literal without indexing. */
static void append_header(struct buf *out, const char *name, const char *value)
{
    buf_append_byte(out, 0);
    buf_append_byte(out, (uint8_t)strlen(name));
    buf_append_text(out, name);
    buf_append_byte(out, (uint8_t)strlen(value));
    buf_append_text(out, value);
}

static void append_request_head(struct buf *out)
{
    append_header(out, ":method", "POST");
    append_header(out, ":scheme", "http");
    append_header(out, ":path", "/a/b");
    append_header(out, ":authority", "test");
    append_header(out, "content-type", "application/grpc");
    append_header(out, "te", "trailers");
}

/* Sends REQUESTS requests, each with its number as the message. */
static void send_requests(int fd)
{
    struct buf out = {0}, head = {0}, nothing = {0}, body = {0};

    append_request_head(&head);
    buf_append_text(&out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    append_frame(&out, 4, 0, 0, &nothing);
    for (unsigned i = 0; i < REQUESTS; i++) {
        buf_clear(&body);
        buf_append(&body, "\0\0\0\0\4", 5);
        put_be32(buf_reserve(&body, 4), i);
        buf_commit(&body, 4);
        append_frame(&out, 1, 4, 2 * i + 1, &head);
        append_frame(&out, 0, 1, 2 * i + 1, &body);
    }
    assert_int_equal(send(fd, out.data, buf_len(&out), MSG_NOSIGNAL), buf_len(&out));
    buf_fini(&out);
    buf_fini(&head);
    buf_fini(&body);
}

/* Returns the most requests served in one loop iteration when `conns` connections send all of theirs at once. */
static unsigned longest_iteration(unsigned conns)
{
    static const struct grpc_method method = {.path = "/a/b", .on_message = serve};
    struct loop *l = loop_new();
    struct grpc_server_options o = {.loop = l, .methods = &method, .method_count = 1, .message_bytes_max = 1000, .conns_max = 2 * CONNS};
    struct grpc_server *s = grpc_server_new(&o);
    unsigned longest = 0, iterations = 0;
    int fds[CONNS][2];

    served = 0;
    for (unsigned i = 0; i < conns; i++) {
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds[i]), 0);
        send_requests(fds[i][0]);
        grpc_server_accept(s, fds[i][1], NULL);
    }
    while (served < conns * REQUESTS) {
        unsigned before = served;
        assert_true(iterations++ < ITERATIONS_MAX);
        loop_run_once(l, 0);
        longest = served - before > longest ? served - before : longest;
    }
    grpc_server_free(s);
    for (unsigned i = 0; i < conns; i++)
        close(fds[i][0]);
    loop_free(l);
    return longest;
}

static void many_connections_share_one_iteration(void **state)
{
    (void)state;
    assert_in_range(longest_iteration(1), REQUESTS / 2, REQUESTS);
    assert_in_range(longest_iteration(CONNS), REQUESTS, ITERATION_REQUESTS);
}

static void on_prefetch(void *arg, const struct grpc_next *list, unsigned count)
{
    (void)arg;
    assert_in_range(count, 2, GRPC_NEXT_MAX);
    for (unsigned i = 0; i < count; i++) {
        assert_string_equal(list[i].method->path, "/a/b");
        assert_int_equal(list[i].message.len, 4);
        assert_int_equal(get_be32(list[i].message.data), served + i);
    }
    expected = served + count;
}

static void serve_expected(struct grpc_call *call, struct slice message, void *arg)
{
    assert_int_equal(get_be32(message.data), served);
    unexpected += served >= expected;
    serve(call, message, arg);
}

static void requests_are_prefetched_in_order(void **state)
{
    static const struct grpc_method method = {.path = "/a/b", .on_message = serve_expected};
    struct loop *l = loop_new();
    struct grpc_server_options o = {
        .loop = l, .methods = &method, .method_count = 1, .expect_fn = on_prefetch, .message_bytes_max = 1000, .conns_max = 1};
    struct grpc_server *s = grpc_server_new(&o);
    int fds[2];

    (void)state;
    served = expected = unexpected = 0;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds), 0);
    send_requests(fds[0]);
    grpc_server_accept(s, fds[1], NULL);
    for (unsigned iterations = 0; served < REQUESTS; iterations++) {
        assert_true(iterations < ITERATIONS_MAX);
        loop_run_once(l, 0);
    }
    assert_in_range(unexpected, 0, REQUESTS / GRPC_NEXT_MAX); /* a request that arrives alone is not prefetched */
    grpc_server_free(s);
    close(fds[0]);
    loop_free(l);
}

static void send_large_response(struct grpc_call *call, struct slice message, void *arg)
{
    (void)message;
    (void)arg;
    memset(grpc_call_message(call, RESPONSE_BYTES), 'a', RESPONSE_BYTES);
    grpc_call_finish(call, ST_OK, NULL);
}

/* Sends a request with very large connection and stream windows. */
static void request_with_open_windows(int fd)
{
    struct buf out = {0}, head = {0}, body = {0}, settings = {0}, more = {0}, nothing = {0};

    append_request_head(&head);
    buf_append(&body, "\0\0\0\0", 5);
    buf_append(&settings, "\0\x04\x7f\0\0", 6); /* INITIAL_WINDOW_SIZE */
    buf_append(&more, "\x7e\0\0", 4);
    buf_append_text(&out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    append_frame(&out, 4, 0, 0, &settings);
    append_frame(&out, 4, 1, 0, &nothing);
    append_frame(&out, 8, 0, 0, &more);
    append_frame(&out, 1, 4, 1, &head);
    append_frame(&out, 0, 1, 1, &body);
    assert_int_equal(send(fd, out.data, buf_len(&out), MSG_NOSIGNAL), buf_len(&out));
    buf_fini(&out);
    buf_fini(&head);
    buf_fini(&body);
    buf_fini(&settings);
    buf_fini(&more);
}

/* Other connections are served between the parts. */
static void a_large_response_is_sent_in_parts(void **state)
{
    static const struct grpc_method method = {.path = "/a/b", .on_message = send_large_response};
    static char bytes[1 << 20];
    struct loop *l = loop_new();
    struct grpc_server_options o = {.loop = l, .methods = &method, .method_count = 1, .message_bytes_max = 1000, .conns_max = 1};
    struct grpc_server *s = grpc_server_new(&o);
    size_t before = 0, longest = 0, received = 0;
    int fds[2];

    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds), 0);
    request_with_open_windows(fds[0]);
    grpc_server_accept(s, fds[1], NULL);
    for (unsigned iterations = 0; received < RESPONSE_BYTES; iterations++) {
        size_t now;
        ssize_t n;
        assert_true(iterations < ITERATIONS_MAX);
        loop_run_once(l, 0);
        now = grpc_server_unsent_bytes(s);
        longest = before > now && before - now > longest ? before - now : longest;
        before = now;
        while ((n = read(fds[0], bytes, sizeof bytes)) > 0)
            received += (size_t)n;
    }
    assert_in_range(longest, 1, RESPONSE_BYTES / 10);
    grpc_server_free(s);
    close(fds[0]);
    loop_free(l);
}

struct misuse {
    unsigned count;
    char last[100];
};

static void note_misuse(void *arg, const struct principal *who, const char *why)
{
    struct misuse *m = arg;

    assert_int_equal(who->place, PLACE_UNIX);
    m->count++;
    snprintf(m->last, sizeof m->last, "%s", why);
}

/* Returns the misuse that the server reports for a client that sends these bytes and disconnects. */
static struct misuse misuse_of(const struct buf *sent)
{
    static const struct grpc_method method = {.path = "/a/b", .on_message = serve};
    struct misuse m = {0};
    struct loop *l = loop_new();
    struct grpc_server_options o = {
        .loop = l, .methods = &method, .method_count = 1, .message_bytes_max = 1000, .conns_max = 1, .misuse_fn = note_misuse, .arg = &m};
    struct grpc_server *s = grpc_server_new(&o);
    int fds[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds), 0);
    assert_int_equal(send(fds[0], sent->data, buf_len(sent), MSG_NOSIGNAL), buf_len(sent));
    grpc_server_accept(s, fds[1], NULL);
    close(fds[0]);
    for (unsigned iterations = 0; grpc_server_conns(s); iterations++) {
        assert_true(iterations < ITERATIONS_MAX);
        loop_run_once(l, 0);
    }
    grpc_server_free(s);
    loop_free(l);
    return m;
}

static void misuse_is_reported_once_per_connection(void **state)
{
    struct buf out = {0}, nothing = {0}, body = {0};
    struct misuse m;

    (void)state;
    buf_append_text(&out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    append_frame(&out, 4, 0, 0, &nothing);
    assert_int_equal(misuse_of(&out).count, 0);

    for (unsigned i = 0; i < 1000; i++)
        append_frame(&out, 4, 0, 0, &nothing);
    m = misuse_of(&out);
    assert_int_equal(m.count, 1);
    assert_string_equal(m.last, "too many SETTINGS frames");

    buf_clear(&out);
    buf_append_text(&out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    append_frame(&out, 4, 0, 0, &nothing);
    buf_append(&body, "1234567", 7); /* one byte too short; nghttp2 itself sends the error to the client */
    append_frame(&out, 6, 0, 0, &body);
    m = misuse_of(&out);
    assert_int_equal(m.count, 1);
    assert_string_equal(m.last, "FRAME_SIZE_ERROR");

    buf_clear(&out);
    buf_append_text(&out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    append_frame(&out, 4, 0, 0, &nothing);
    buf_clear(&body);
    buf_append(&body, "\0\0\0\1\0\0\0", 8);
    append_frame(&out, 7, 0, 0, &body); /* the GOAWAY that Go clients send */
    assert_int_equal(misuse_of(&out).count, 0);

    buf_clear(&out);
    buf_append_text(&out, "\x01\x02\x03 no known protocol");
    m = misuse_of(&out);
    assert_int_equal(m.count, 1);
    assert_string_equal(m.last, "Received bad client magic byte string");

    buf_clear(&out);
    buf_append_text(&out, "\x16\x03\x01 TLS");
    assert_int_equal(misuse_of(&out).count, 0); /* a wrong URL scheme is reported as a failed handshake */
    buf_fini(&out);
    buf_fini(&body);
}

static uint64_t allocated_bytes, freed_bytes;
static unsigned growths;

/* Keeps as many KiB as the message says, and charges nothing for them. */
static void keep_uncharged(struct grpc_call *call, struct slice message, void *arg)
{
    (void)call;
    (void)arg;
    allocated_bytes += (uint64_t)get_be32(message.data) << 10;
}

static void finish_canceled(struct grpc_call *call, void *arg)
{
    (void)arg;
    grpc_call_finish(call, ST_CANCELED, NULL);
}

static void count_growth(void *arg)
{
    (void)arg;
    growths += allocated_bytes > 0;
}

/* Returns the client's end of a connection with one waiting call. */
static int connect_and_keep(struct grpc_server *s, uint32_t kib)
{
    struct buf out = {0}, head = {0}, body = {0}, nothing = {0};
    int fds[2];

    append_request_head(&head);
    put_be32(put_be32(put_u8(buf_reserve(&body, 9), 0), 4), kib);
    buf_commit(&body, 9);
    buf_append_text(&out, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    append_frame(&out, 4, 0, 0, &nothing);
    append_frame(&out, 1, 4, 1, &head);
    append_frame(&out, 0, 1, 1, &body);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds), 0);
    assert_int_equal(send(fds[0], out.data, buf_len(&out), MSG_NOSIGNAL), buf_len(&out));
    grpc_server_accept(s, fds[1], NULL);
    buf_fini(&out);
    buf_fini(&head);
    buf_fini(&body);
    return fds[0];
}

static bool is_closed(int fd)
{
    char bytes[1000];
    ssize_t n;

    while ((n = read(fd, bytes, sizeof bytes)) > 0)
        continue;
    return n == 0;
}

static void shedding_closes_the_connections_whose_handlers_keep_the_most(void **state)
{
    static const struct grpc_method method = {.path = "/a/b", .on_message = keep_uncharged, .on_cancel = finish_canceled};
    struct loop *l = loop_new();
    struct grpc_server *s = grpc_server_new(&(struct grpc_server_options){.loop = l,
                                                                          .methods = &method,
                                                                          .method_count = 1,
                                                                          .message_bytes_max = 1000,
                                                                          .conns_max = 100,
                                                                          .heap = {&allocated_bytes, &freed_bytes},
                                                                          .grown_fn = count_growth});
    int modest = connect_and_keep(s, 10), large = connect_and_keep(s, 1024), largest = connect_and_keep(s, 8192);

    (void)state;
    loop_run_once(l, 0);
    assert_true(growths > 0 && grpc_server_memory_bytes(s) < 200 << 10);
    assert_in_range(grpc_server_holdings(s).open_bytes, (9216 - 64) << 10, 9216 << 10);
    assert_int_equal(grpc_server_shed(s, 2 << 20), 1);
    assert_true(grpc_server_holdings(s).closing_bytes > 8 << 20);
    loop_run_once(l, 0);
    assert_true(is_closed(largest) && !is_closed(large));
    assert_int_equal(grpc_server_holdings(s).closing_bytes, 0);
    assert_int_equal(grpc_server_shed(s, 0), 1);
    loop_run_once(l, 0);
    assert_true(is_closed(large) && !is_closed(modest));
    grpc_server_free(s);
    close(modest);
    close(large);
    close(largest);
    loop_free(l);
}

static unsigned kept_count, kept_most;

static void keep_a_mib(struct grpc_call *call, struct slice message, void *arg)
{
    (void)message;
    (void)arg;
    kept_count++;
    kept_most = kept_count > kept_most ? kept_count : kept_most;
    grpc_call_charge(call, 1 << 20);
}

static void release_a_mib(struct grpc_call *call, void *arg)
{
    kept_count--;
    finish_canceled(call, arg);
}

static size_t four_mib(void *arg)
{
    (void)arg;
    return 4 << 20;
}

static void evicted_connections_are_freed_within_a_burst(void **state)
{
    static const struct grpc_method method = {.path = "/a/b", .on_message = keep_a_mib, .on_cancel = release_a_mib};
    struct loop *l = loop_new();
    struct grpc_server *s = grpc_server_new(&(struct grpc_server_options){
        .loop = l, .methods = &method, .method_count = 1, .message_bytes_max = 1000, .conns_max = 100, .memory_max_fn = four_mib});
    int fds[CONNS];

    (void)state;
    for (unsigned i = 0; i < CONNS; i++)
        fds[i] = connect_and_keep(s, 0);
    loop_run_once(l, 0);
    assert_in_range(kept_most, 3, 4);
    grpc_server_free(s);
    for (unsigned i = 0; i < CONNS; i++)
        close(fds[i]);
    loop_free(l);
}

static void on_accepted(void *arg, int fd)
{
    grpc_server_accept(arg, fd, NULL);
}

static size_t arrived_bytes[3];

static void record_arrival(struct grpc_call *call, struct slice message, void *arg)
{
    assert_in_range(served, 0, 2);
    arrived_bytes[served] = message.len;
    serve(call, message, arg);
}

static void ignore_response(void *arg, enum status st, struct slice message, struct slice text)
{
    (void)arg, (void)st, (void)message, (void)text;
}

/* nghttp2 1.65 and later would send them in order. */
static void smaller_requests_overtake_an_upload(void **state)
{
    static const struct grpc_method method = {.path = "/a/b", .on_message = record_arrival};
    static const uint8_t body[900000];
    const size_t sizes[] = {sizeof body, sizeof body / 10, 10};
    struct loop *l = loop_new();
    struct grpc_server_options o = {.loop = l, .methods = &method, .method_count = 1, .message_bytes_max = sizeof body, .conns_max = CONNS};
    struct grpc_server *s = grpc_server_new(&o);
    struct url url = {.host = "127.0.0.1"};
    struct listener *listener;
    struct grpc_channel *c;
    struct error error;

    (void)state;
    assert_int_equal(listener_open(l, &url, on_accepted, s, &listener, &error), ST_OK);
    url.port = listener_port(listener);
    c = grpc_channel_new(
        &(struct grpc_channel_options){.loop = l, .endpoints = &url, .endpoint_count = 1, .connect_timeout_ns = 600 * NS_PER_S});
    served = 0;
    for (unsigned i = 0; i < 3; i++)
        grpc_unary(c, method.path, slice_of(body, sizes[i]), INT64_MAX, ignore_response, NULL);
    for (unsigned i = 0; served < 3 && i < ITERATIONS_MAX; i++)
        loop_run_once(l, 100);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(arrived_bytes[i], sizes[2 - i]);
    grpc_channel_free(c);
    listener_close(listener);
    grpc_server_free(s);
    loop_free(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(many_connections_share_one_iteration),
        cmocka_unit_test(requests_are_prefetched_in_order),
        cmocka_unit_test(a_large_response_is_sent_in_parts),
        cmocka_unit_test(misuse_is_reported_once_per_connection),
        cmocka_unit_test(shedding_closes_the_connections_whose_handlers_keep_the_most),
        cmocka_unit_test(evicted_connections_are_freed_within_a_burst),
        cmocka_unit_test(smaller_requests_overtake_an_upload),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
