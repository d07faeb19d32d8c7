/* SPDX-License-Identifier: Apache-2.0 */
/* Executes requests with raftd's own code (raftd/state/kv/kv.h), and injects faults into the responses. */
#include "tests/fuzz/store.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/mem.h"
#include "fskeys/attributes.h"
#include "mvcc/mvcc.h"
#include "net/tls/digest.h"
#include "net/grpc/grpc_server.h"
#include "proto/wire.h"
#include "raftd/state/kv/kv.h"
#include "raftd/state/members/cluster_version.h"
#include "tests/fuzz/fuzz.h"

#define WATCHES 8
#define CONNS 16
#define ANSWER_BYTES (1 << 20)
#define TURNS 3

struct watch {
    struct grpc_call *call; /* NULL: free */
    mvcc_rev next;          /* earlier events have been sent */
    struct buf key, end;
};

struct fuzz_store {
    const char *dir, *prefix;
    struct reader *in;
    struct loop *loop;
    struct grpc_server *server;
    int line; /* socket of the newest connection, for disconnecting; -1: none */
    struct mvcc *mvcc;
    unsigned generation; /* number of stores before this one */
    uint64_t index;
    struct kv_header header;
    struct arena arena;
    struct buf response;
    struct watch watches[WATCHES];
    const struct watch *told; /* the watch that add_event serves */
};

/* ---- responses ---- */

static void corrupt(struct fuzz_store *s, struct buf *b)
{
    for (uint64_t n = 1 + draw_below(s->in, 4); n && buf_len(b); n--) {
        size_t at = draw_below(s->in, buf_len(b) < 60000 ? buf_len(b) : 60000);
        b->data[b->start + at] = draw_u8(s->in);
    }
}

static void send_response(struct grpc_call *call, struct slice message)
{
    uint8_t *p = grpc_call_message(call, message.len);

    put_bytes(p, message.data, message.len);
}

static void disconnect(struct fuzz_store *s)
{
    if (s->line >= 0)
        shutdown(s->line, SHUT_RDWR);
}

/* Sends the response, or a fault in its place. Returns false if the call must not be finished now. */
static bool respond(struct fuzz_store *s, struct grpc_call *call)
{
    uint8_t how = draw_u8(s->in);

    if (how >= 240 && how < 244)
        return false;
    if (how >= 244)
        disconnect(s);
    if (how >= 200 && how < 230)
        corrupt(s, &s->response);
    if (how >= 230 && how < 240) {
        buf_clear(&s->response);
        buf_append_slice(&s->response, draw_bytes(s->in, draw_below(s->in, 64)));
    }
    send_response(call, buf_slice(&s->response));
    return true;
}

static void finish(struct fuzz_store *s, struct grpc_call *call, enum status st)
{
    uint8_t how = draw_u8(s->in);

    if (how >= 240)
        st = (enum status)draw_below(s->in, ST_COUNT);
    if (st != ST_OK)
        grpc_call_finish(call, st, NULL);
    else if (respond(s, call))
        grpc_call_finish(call, ST_OK, NULL);
}

/* ---- watches ---- */

static bool add_event(const struct mvcc_event *e, void *arg)
{
    struct fuzz_store *s = arg;
    struct mvcc_span span = mvcc_span_of(buf_slice(&s->told->key), buf_slice(&s->told->end));
    size_t opened;

    if (!mvcc_span_contains(&span, e->kv.key))
        return true;
    opened = wire_open(&s->response, 11);
    wire_uint(&s->response, 1, e->is_delete);
    kv_encode(&s->response, 2, &e->kv, true);
    wire_close(&s->response, opened);
    return true;
}

/* Starts a watch response. field: the number of a boolean field to set after the header, or 0. */
static void begin_watch_response(struct fuzz_store *s, uint32_t field)
{
    buf_clear(&s->response);
    kv_encode_header(&s->response, 1, &s->header, mvcc_revision(s->mvcc));
    if (field)
        wire_bool(&s->response, field, true);
}

static void send_events(struct fuzz_store *s)
{
    mvcc_rev now = mvcc_revision(s->mvcc);

    for (struct watch *w = s->watches; w < s->watches + WATCHES; w++) {
        if (!w->call || w->next > now)
            continue;
        begin_watch_response(s, 0);
        s->told = w;
        if (mvcc_history(s->mvcc, w->next, now, add_event, s) == ST_OK)
            respond(s, w->call);
        w->next = now + 1;
    }
}

static void on_watch(struct grpc_call *call, struct slice message, void *arg)
{
    struct fuzz_store *s = arg;
    Etcdserverpb__WatchRequest *r = etcdserverpb__watch_request__unpack(&s->arena.allocator, message.len, message.data);
    struct watch *w = s->watches;

    INVARIANT(r != NULL);
    if (r->request_union_case == ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST) {
        while (w->call && w < s->watches + WATCHES - 1)
            w++;
        if (!w->call) {
            w->call = call;
            w->next = r->create_request->start_revision;
            buf_clear(&w->key);
            buf_clear(&w->end);
            buf_append(&w->key, r->create_request->key.data, r->create_request->key.len);
            buf_append(&w->end, r->create_request->range_end.data, r->create_request->range_end.len);
        }
        if (w->next <= 0)
            w->next = mvcc_revision(s->mvcc) + 1;
        begin_watch_response(s, 3);
    } else {
        send_events(s); /* the progress notification must follow the events */
        begin_watch_response(s, 0);
    }
    respond(s, call);
    arena_reset(&s->arena);
}

static void on_watch_gone(struct grpc_call *call, void *arg)
{
    struct fuzz_store *s = arg;

    for (struct watch *w = s->watches; w < s->watches + WATCHES; w++)
        if (w->call == call)
            w->call = NULL;
    grpc_call_finish(call, ST_CANCELED, NULL);
}

/* ---- calls ---- */

static void begin_entry(struct fuzz_store *s)
{
    s->index++;
    mvcc_begin(s->mvcc, s->index, 1, (int64_t)s->index);
}

static void on_range(struct grpc_call *call, struct slice message, void *arg)
{
    struct fuzz_store *s = arg;
    Etcdserverpb__RangeRequest *r = etcdserverpb__range_request__unpack(&s->arena.allocator, message.len, message.data);
    bool is_probe = message.len <= 2; /* a liveness probe */

    INVARIANT(r && (is_probe || kv_check_range(r) == ST_OK));
    buf_clear(&s->response);
    finish(s, call, is_probe ? ST_EMPTY_KEY : kv_range(s->mvcc, &s->header, r, &s->response));
    arena_reset(&s->arena);
}

static void on_txn(struct grpc_call *call, struct slice message, void *arg)
{
    struct fuzz_store *s = arg;
    Etcdserverpb__TxnRequest *r = kv_unpack_txn(&s->arena, message);
    struct kv_limits limits = KV_LIMITS;
    enum status st;

    limits.level = s->header.level;
    INVARIANT(r);
    st = kv_check_txn(r, &limits);
    /* a client that requests partial values has a fallback */
    INVARIANT(st == ST_OK || (st == ST_KEY_NOT_FOUND && limits.level < LEVEL_0_2));
    buf_clear(&s->response);
    if (st == ST_OK) {
        begin_entry(s);
        st = kv_apply_txn(s->mvcc, &s->header, r, &s->response);
        mvcc_end(s->mvcc);
    }
    finish(s, call, st);
    arena_reset(&s->arena);
}

static void on_status(struct grpc_call *call, struct slice message, void *arg)
{
    struct fuzz_store *s = arg;

    (void)message;
    buf_clear(&s->response);
    kv_encode_header(&s->response, 1, &s->header, mvcc_revision(s->mvcc));
    wire_uint(&s->response, 3, draw_number(s->in));
    wire_uint(&s->response, 12, draw_number(s->in));
    wire_uint(&s->response, 1000, UINT8_MAX); /* supports every cluster version */
    finish(s, call, ST_OK);
}

static void on_authenticate(struct grpc_call *call, struct slice message, void *arg)
{
    struct fuzz_store *s = arg;

    (void)message;
    buf_clear(&s->response);
    kv_encode_header(&s->response, 1, &s->header, mvcc_revision(s->mvcc));
    wire_bytes(&s->response, 2, slice_of_text("token.1"));
    finish(s, call, draw_below(s->in, 8) == 1 ? ST_AUTH_NOT_ENABLED : ST_OK);
}

/* Sends an empty backup, which is valid unless the input corrupts it. */
static void on_snapshot(struct grpc_call *call, struct slice message, void *arg)
{
    struct fuzz_store *s = arg;
    struct digest *d = digest_new_sha256();
    uint8_t sum[DIGEST_SHA256_BYTES];

    (void)message;
    digest_end(d, sum);
    digest_free(d);
    for (uint64_t n = draw_below(s->in, 3); n; n--) {
        buf_clear(&s->response);
        wire_uint(&s->response, 2, draw_number(s->in));
        if (!respond(s, call))
            return;
    }
    buf_clear(&s->response);
    wire_bytes(&s->response, 3, slice_of(sum, sizeof sum));
    finish(s, call, ST_OK);
}

static void on_gone(struct grpc_call *call, void *arg)
{
    (void)arg;
    grpc_call_finish(call, ST_CANCELED, NULL);
}

static const struct grpc_method methods[] = {
    {.path = "/etcdserverpb.KV/Range", .on_message = on_range, .on_cancel = on_gone},
    {.path = "/etcdserverpb.KV/Txn", .on_message = on_txn, .on_cancel = on_gone},
    {.path = "/etcdserverpb.Maintenance/Status", .on_message = on_status, .on_cancel = on_gone},
    {.path = "/etcdserverpb.Maintenance/Snapshot", .server_streams = true, .on_message = on_snapshot, .on_cancel = on_gone},
    {.path = "/etcdserverpb.Auth/Authenticate", .on_message = on_authenticate, .on_cancel = on_gone},
    {.path = "/etcdserverpb.Watch/Watch",
     .client_streams = true,
     .server_streams = true,
     .on_message = on_watch,
     .on_half_close = on_watch_gone,
     .on_cancel = on_watch_gone},
};

/* ---- writes of other clients ---- */

static void open_store(struct fuzz_store *s)
{
    char dir[200];
    struct mvcc_options o = {.dir = dir, .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .no_sync = true};
    struct error error = {0};

    mvcc_close(s->mvcc);
    s->index = 0;
    snprintf(dir, sizeof dir, "%s/%u", s->dir, s->generation++);
    INVARIANT(mvcc_open(&o, &s->mvcc, &error) == ST_OK);
}

static void draw_key(struct fuzz_store *s, struct buf *out)
{
    static const char *const parts[] = {"a", "b", "c", "ab", "%value", "%empty", "%2e", ".linearizable", "", "/"};

    buf_append_text(out, s->prefix);
    for (uint64_t n = 1 + draw_below(s->in, 3); n; n--) {
        uint8_t part = draw_u8(s->in);
        if (part < 200)
            buf_append_text(out, parts[part % (sizeof parts / sizeof *parts)]);
        else
            buf_append_slice(out, draw_bytes(s->in, part == 255 ? 300 : part % 16));
        if (n > 1 || part % 7 == 6)
            buf_append_byte(out, '/');
    }
    if (!buf_len(out))
        buf_append_byte(out, 'a');
}

/* Simulates other clients, which turn files into symlinks and back, or store attributes that cannot be decoded. */
static void put_attributes(struct fuzz_store *s, struct slice key)
{
    static const mode_t modes[] = {S_IFLNK | 0777, S_IFREG | 0600, S_IFDIR | 0700};
    uint64_t which = draw_below(s->in, 4);
    struct attributes_change c = {.set = ATTRIBUTE_MODE, .mode = modes[which % 3]};
    struct buf name = {0}, message = {0};

    attributes_key(which == 2, key, &name);
    if (which < 3)
        INVARIANT(attributes_change(NULL, &c, &(struct attributes_file){.create_rev = draw_u8(s->in)}, &s->arena, &message) == 0);
    else
        buf_append_slice(&message, draw_bytes(s->in, draw_below(s->in, 20)));
    INVARIANT(mvcc_put(s->mvcc, buf_slice(&name), buf_slice(&message), 0) == ST_OK);
    arena_reset(&s->arena);
    buf_fini(&name);
    buf_fini(&message);
}

void fuzz_store_change(struct fuzz_store *s)
{
    uint8_t how = draw_u8(s->in);
    struct buf key = {0}, end = {0};
    struct mvcc_span span;

    if (how >= 250) {
        open_store(s);
        s->header.cluster_id += how & 1;
        disconnect(s);
        return;
    }
    if (how >= 240) {
        disconnect(s);
        return;
    }
    draw_key(s, &key);
    if (how % 4 == 3)
        draw_key(s, &end);
    begin_entry(s);
    span = mvcc_span_of(buf_slice(&key), buf_slice(&end));
    if (how % 4 >= 2)
        mvcc_delete(s->mvcc, &span);
    if (how % 4 < 3 && how >= 200)
        put_attributes(s, buf_slice(&key));
    else if (how % 4 < 3)
        INVARIANT(mvcc_put(s->mvcc, buf_slice(&key), draw_bytes(s->in, draw_below(s->in, 20)), 0) == ST_OK);
    mvcc_end(s->mvcc);
    buf_fini(&key);
    buf_fini(&end);
}

/* ---- lifetime ---- */

struct fuzz_store *fuzz_store_new(const char *dir, const char *prefix, struct reader *in)
{
    struct fuzz_store *s = mem_zero(sizeof *s);
    struct grpc_server_options o = {.methods = methods,
                                    .method_count = sizeof methods / sizeof *methods,
                                    .service_arg = s,
                                    .message_bytes_max = ANSWER_BYTES,
                                    .conns_max = CONNS};

    *s = (struct fuzz_store){.dir = dir, .prefix = prefix, .in = in, .line = -1, .loop = loop_new()};
    s->header = (struct kv_header){.cluster_id = 7, .member_id = 1, .raft_term = 1, .answer_bytes_max = ANSWER_BYTES};
    s->header.level = reader_left(in) % 2 ? LEVEL_0_2 : 0;
    arena_init(&s->arena);
    o.loop = s->loop;
    s->server = grpc_server_new(&o);
    open_store(s);
    return s;
}

void fuzz_store_free(struct fuzz_store *s)
{
    grpc_server_free(s->server);
    if (s->line >= 0)
        close(s->line);
    loop_free(s->loop);
    mvcc_close(s->mvcc);
    arena_fini(&s->arena);
    buf_fini(&s->response);
    for (struct watch *w = s->watches; w < s->watches + WATCHES; w++) {
        buf_fini(&w->key);
        buf_fini(&w->end);
    }
    free(s);
}

int fuzz_store_connect(struct fuzz_store *s)
{
    int fds[2];

    INVARIANT(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, fds) == 0);
    if (s->line >= 0)
        close(s->line);
    s->line = dup(fds[1]);
    grpc_server_accept(s->server, fds[1], NULL);
    return fds[0];
}

void fuzz_store_run(struct fuzz_store *s)
{
    loop_run_once(s->loop, 0);
    send_events(s);
    loop_run_once(s->loop, 0);
}
