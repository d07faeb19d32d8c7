/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A client that sends anything: complete calls of any method with any message, misplaced HTTP/2 frames, and garbage. The server must
 * respond, reject or disconnect, and keep serving. The leader then runs the rollbacks that the client has stored.
 */
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/buf.h"
#include "common/clock.h"
#include "proto/pending.h"
#include "raftd/api/api.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/member.h"
#include "tests/unit/temp_dir.h"

#define PREFACE "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
#define MESSAGE_BYTES_MAX 20000
#define CLIENTS_MAX 2
#define FLOOD_MAX 25000
#define TURNS_MAX 100 /* until a response has arrived */
#define TICKS 4       /* a rollback takes up to three attempts */
enum { DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION };
enum { END_STREAM = 1, END_HEADERS = 4 };

struct client {
    int fd;
    uint32_t stream; /* the last one that was opened */
    struct buf out;
};

static void append_frame(struct client *c, uint8_t type, uint8_t flags, uint32_t stream, struct slice payload)
{
    uint8_t head[9] = {(uint8_t)(payload.len >> 16), (uint8_t)(payload.len >> 8), (uint8_t)payload.len, type, flags};

    put_be32(head + 5, stream);
    buf_append(&c->out, head, sizeof head);
    buf_append_slice(&c->out, payload);
}

/* Appends an HPACK literal without indexing. */
static void append_header(struct buf *out, const char *name, struct slice value)
{
    buf_append_byte(out, 0);
    buf_append_byte(out, (uint8_t)strlen(name));
    buf_append_text(out, name);
    buf_append_byte(out, (uint8_t)value.len);
    buf_append_slice(out, value);
}

static void append_call(struct client *c, struct reader *in)
{
    unsigned count;
    const struct grpc_method *methods = api_methods(&count);
    const char *path = methods[draw_below(in, count)].path;
    uint8_t how = draw_u8(in);
    struct buf headers = {0};

    c->stream = c->stream ? c->stream + 2 : 1;
    append_header(&headers, ":method", slice_of_text("POST"));
    append_header(&headers, ":scheme", slice_of_text("http"));
    append_header(&headers, ":path", slice_of_text(path));
    append_header(&headers, ":authority", slice_of_text("a"));
    append_header(&headers, "content-type", slice_of_text("application/grpc"));
    append_header(&headers, "te", slice_of_text("trailers"));
    if (how & 2)
        append_header(&headers, "grpc-encoding", how & 4 ? slice_of_text("gzip") : draw_bytes(in, draw_below(in, 8)));
    if (how & 8)
        append_header(&headers, "grpc-timeout", draw_bytes(in, draw_below(in, 10)));
    append_frame(c, HEADERS, END_HEADERS, c->stream, buf_slice(&headers));
    buf_fini(&headers);
}

static void append_message(struct client *c, struct reader *in)
{
    uint8_t how = draw_u8(in);
    struct slice message = draw_bytes(in, draw_below(in, MESSAGE_BYTES_MAX));
    uint8_t head[5] = {how & 2 ? 1 : 0};
    struct buf data = {0};

    put_be32(head + 1, (uint32_t)message.len + (how >= 250));
    buf_append(&data, head, sizeof head);
    buf_append_slice(&data, message);
    append_frame(c, DATA, how & 1 ? 0 : END_STREAM, c->stream, buf_slice(&data));
    buf_fini(&data);
}

/* Appends far more frames than flood protection allows. */
static void append_flood(struct client *c, struct reader *in)
{
    uint8_t type = (uint8_t)draw_below(in, CONTINUATION + 2), flags = draw_u8(in);
    uint32_t stream = draw_below(in, 2) ? c->stream : 0, step = draw_below(in, 2) ? 2 : 0;
    struct slice payload = draw_bytes(in, draw_below(in, 16));

    for (unsigned times = draw_below(in, FLOOD_MAX); times; times--, stream += step)
        append_frame(c, type, flags, stream, payload);
    c->stream = stream > c->stream ? stream : c->stream;
}

/* Appends request headers or trailers, with arbitrary fields in any order. */
static void append_head(struct client *c, struct reader *in)
{
    static const struct {
        const char *name, *value;
    } fields[] = {
        {":method", "POST"},
        {":method", "GET"},
        {":method", "HEAD"},
        {":scheme", "http"},
        {":path", "/etcdserverpb.KV/Range"},
        {":path", "/health?verbose"},
        {":authority", "a"},
        {":status", "200"},
        {"content-type", "application/grpc"},
        {"content-type", "text/html"},
        {"te", "trailers"},
        {"te", "gzip"},
        {"content-length", "7"},
        {"connection", "close"},
        {"Capital", "x"},
        {"grpc-timeout", "1S"},
    };
    struct buf headers = {0};

    if (draw_below(in, 4))
        c->stream = c->stream ? c->stream + 2 : 1;
    for (unsigned count = draw_below(in, 12); count; count--) {
        unsigned which = draw_below(in, sizeof fields / sizeof *fields);
        append_header(&headers, fields[which].name,
                      draw_below(in, 4) ? slice_of_text(fields[which].value) : draw_bytes(in, draw_below(in, 100)));
    }
    append_frame(c, HEADERS, draw_u8(in) & (END_HEADERS | END_STREAM), c->stream, buf_slice(&headers));
    buf_fini(&headers);
}

static void append_random(struct client *c, struct reader *in)
{
    uint8_t how = draw_u8(in), type, flags;
    uint32_t stream;

    if (how < 200) {
        append_call(c, in);
        append_message(c, in);
    } else if (how < 220) {
        append_message(c, in);
    } else if (how >= 240 && how < 245) {
        append_flood(c, in);
    } else if (how >= 245 && how < 250) {
        append_head(c, in);
    } else if (how < 250) {
        type = (uint8_t)draw_below(in, CONTINUATION + 2);
        flags = draw_u8(in);
        stream = draw_below(in, 4) ? c->stream : (uint32_t)draw_number(in);
        append_frame(c, type, flags, stream, draw_bytes(in, draw_below(in, 64)));
    } else {
        buf_append_slice(&c->out, draw_bytes(in, draw_below(in, 64)));
    }
}

/* Returns false if the server has closed the connection. */
static bool send_some(struct client *c)
{
    ssize_t n = send(c->fd, c->out.data + c->out.start, buf_len(&c->out), MSG_DONTWAIT | MSG_NOSIGNAL);

    if (n > 0)
        buf_consume(&c->out, (size_t)n);
    return n >= 0;
}

static void on_applied(void *arg)
{
    struct api **api = arg;

    if (*api)
        api_on_applied(*api);
}

static void on_members(void *arg)
{
    struct api **api = arg;

    if (*api)
        api_on_members(*api);
}

static void connect_to(struct grpc_server *server, struct client *c)
{
    int fds[2];

    INVARIANT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) == 0);
    *c = (struct client){.fd = fds[0]};
    grpc_server_accept(server, fds[1], NULL);
    buf_append_text(&c->out, PREFACE);
    append_frame(c, SETTINGS, 0, 0, slice_of(NULL, 0));
}

static void iterate(struct loop *loop, struct fuzz_member *m)
{
    for (int i = 0; i < 3; i++) {
        loop_run_once(loop, 0);
        fuzz_member_run(m);
    }
}

/* Reads the pending input. Returns whether a call got a response. */
static bool read_responses(struct client *c)
{
    static uint8_t data[1 << 16];
    ssize_t n = recv(c->fd, data, sizeof data, MSG_DONTWAIT);
    bool answered = false;

    for (; n > 0; n = recv(c->fd, data, sizeof data, MSG_DONTWAIT))
        for (ssize_t at = 0; at + 9 <= n; at += 9 + (data[at] << 16 | data[at + 1] << 8 | data[at + 2]))
            answered = answered || data[at + 3] == HEADERS;
    return answered;
}

static void run_client(struct grpc_server *server, struct loop *loop, struct fuzz_member *m, struct reader *in)
{
    struct client c;

    connect_to(server, &c);
    while (reader_left(in)) {
        append_random(&c, in);
        if (!send_some(&c))
            break;
        for (int i = 0; i < TURNS_MAX && buf_len(&c.out) && send_some(&c); i++)
            iterate(loop, m);
        if (draw_below(in, 2))
            iterate(loop, m);
        read_responses(&c);
    }
    iterate(loop, m);
    close(c.fd);
    buf_fini(&c.out);
    iterate(loop, m);
}

/* Moves the wall clock past the deadline of every stored rollback. Leases use the clock of the ticks, so staged chunks remain. */
static void run_rollbacks(struct loop *loop, struct fuzz_member *m)
{
    m->clock += (int64_t)PENDING_SECONDS_MAX * NS_PER_S;
    for (int64_t i = 1; i <= TICKS; i++) {
        m->clock += NS_PER_S;
        node_tick(m->node, i * NS_PER_S);
        iterate(loop, m);
    }
}

/* Checks that the next client gets a response, whatever the previous client sent. */
static void check_next_client(struct grpc_server *server, struct loop *loop, struct fuzz_member *m)
{
    struct reader nothing = reader_of(slice_of(NULL, 0));
    struct client c;
    int turns = 0;

    connect_to(server, &c);
    append_call(&c, &nothing);
    append_message(&c, &nothing);
    INVARIANT(send_some(&c));
    while (!read_responses(&c)) {
        INVARIANT(turns++ < TURNS_MAX);
        iterate(loop, m);
    }
    close(c.fd);
    buf_fini(&c.out);
}

static void serve(struct loop *loop, struct fuzz_member *m, struct api *api, struct reader *in)
{
    struct grpc_server_options o = {.loop = loop,
                                    .http = &api_http,
                                    .service_arg = api,
                                    .message_bytes_max = MESSAGE_BYTES_MAX / 2,
                                    .conns_max = CLIENTS_MAX,
                                    .ping_interval_ns = 5000000000,
                                    .silence_ns = 1,
                                    .reply_ns = 60000000000};
    struct grpc_server *server;

    o.methods = api_methods(&o.method_count);
    o.expect_fn = api_expect;
    server = grpc_server_new(&o);
    api_set_server(api, server);
    run_client(server, loop, m, in);
    run_rollbacks(loop, m);
    check_next_client(server, loop, m);
    grpc_server_free(server);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader in = reader_of(slice_of(data, size));
    struct disk *disk = memory_disk_new();
    struct loop *loop = loop_new();
    struct api *api = NULL;
    struct fuzz_member m = {.events = {.applied_fn = on_applied, .members_fn = on_members, .arg = &api}};
    char dir[120];

    INVARIANT(temp_dir_make(dir, sizeof dir, "fuzz"));
    fuzz_member_open(&m, disk, dir);
    fuzz_member_upgrade(&m);
    api = api_new(loop, m.node);
    api_set_proof(api, &(struct api_proof){.bcrypt_cost = BCRYPT_COST_MIN});
    api_on_leader(api, 1);
    serve(loop, &m, api, &in);
    api_free(api);
    api = NULL;
    fuzz_member_close(&m);
    loop_free(loop);
    disk->ops->free(disk);
    rmdir(dir);
    return 0;
}
