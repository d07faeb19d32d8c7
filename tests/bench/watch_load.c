/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Opens many watches on one directory of an etcd v3 API server, and writes to that directory:
 *
 *     watch_load URL WATCHES DEAF RATE SECONDS
 *
 * DEAF is the number of additional watches whose connections stay open but are never read. The program sends RATE puts per second, and
 * each of the WATCHES must receive every event once and in order. Prints the number of events, the seconds until the last one, and the
 * median, p99 and worst delivery latency in us.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "net/grpc/grpc_client.h"
#include "proto/rpc.pb-c.h"
#include "proto/wire.h"
#include "tests/bench/load.h"

#define CHANNEL_WATCHES 100u /* on one connection */
#define PATIENCE_NS (60 * NS_PER_S)
#define DIRECTORY "/bench/watched/"
#define EVENT_BYTES_MAX 200
#define LATE_STEP_NS 10000
#define LATE_STEPS 1000000 /* the last bucket also counts latencies above 10 s */
/* Fields of WatchResponse, Event and KeyValue. */
enum { WATCH_CREATED = 3, WATCH_CANCELED = 4, WATCH_EVENTS = 11, EVENT_KV = 2, KV_MOD_REVISION = 3, KV_VALUE = 5 };

struct load {
    struct loop *loop;
    struct grpc_channel *writer;
    struct loop_timer next_put;
    int64_t puts, put, interval_ns, began_ns; /* puts: the total to send; put: the number sent */
    uint64_t watches, created, events;
    int64_t first_revision;    /* of the first put; there is no other writer */
    struct known_event *known; /* one per put */
    uint64_t *late;            /* histogram of event latencies, with LATE_STEPS buckets */
};

struct watch {
    struct load *load;
    int64_t heard; /* the number of events received */
};

/* ---- watching ---- */

/*
 * Reads the next field of a message; returns false at the end. It avoids protobuf-c because there may be millions of events per
 * second, and this program shares its CPUs with the server under test.
 */
static bool next_field(struct reader *r, uint64_t *ret_number, uint64_t *ret_value, struct slice *ret_bytes)
{
    uint64_t tag;

    if (!reader_left(r))
        return false;
    tag = read_varint(r);
    *ret_number = tag >> 3;
    *ret_value = read_varint(r); /* raftd and etcd send only varint and length-delimited fields here */
    if ((tag & 7) == WIRE_BYTES)
        *ret_bytes = read_slice(r, *ret_value);
    if (r->bad)
        fail("no message of a watch", slice_of(NULL, 0));
    return true;
}

/* An event as the first watch received it. The other watches compare their bytes with it instead of decoding them. */
struct known_event {
    int64_t put_ns;
    size_t len;
    uint8_t bytes[EVENT_BYTES_MAX];
};

static void learn(struct load *l, struct known_event *k, struct slice event)
{
    struct reader r = reader_of(event), kv = {0};
    struct slice bytes = {0}, put = {0};
    uint64_t number, value;
    int64_t found = 0;

    while (next_field(&r, &number, &value, &bytes))
        if (number == EVENT_KV)
            kv = reader_of(bytes);
    while (next_field(&kv, &number, &value, &bytes)) {
        if (number == KV_MOD_REVISION)
            found = (int64_t)value;
        else if (number == KV_VALUE)
            put = bytes;
    }
    if (k == l->known)
        l->first_revision = found;
    if (found != l->first_revision + (k - l->known) || put.len != sizeof k->put_ns || event.len > sizeof k->bytes)
        fail("an event is lost, doubled or out of order", slice_of(NULL, 0));
    memcpy(&k->put_ns, put.data, sizeof k->put_ns); /* the value is the time of the put */
    memcpy(k->bytes, event.data, event.len);
    k->len = event.len;
}

static void hear(struct watch *w, struct slice event, int64_t now_ns)
{
    struct load *l = w->load;
    struct known_event *k = &l->known[w->heard];
    int64_t step;

    if (w->heard++ == l->puts)
        fail("an event is doubled", slice_of(NULL, 0));
    if (!k->len)
        learn(l, k, event);
    if (event.len != k->len || memcmp(event.data, k->bytes, k->len) != 0)
        fail("an event is lost, doubled or out of order", slice_of(NULL, 0));
    step = (now_ns - k->put_ns) / LATE_STEP_NS;
    l->late[step < LATE_STEPS ? step : LATE_STEPS - 1]++;
    if (++l->events == l->watches * (uint64_t)l->puts)
        loop_stop(l->loop);
}

static void on_message(void *arg, struct slice message)
{
    struct reader r = reader_of(message);
    int64_t now_ns = clock_monotonic_ns();
    struct watch *w = arg;
    uint64_t number, value;
    struct slice bytes = {0};

    while (next_field(&r, &number, &value, &bytes)) {
        if (number == WATCH_CANCELED)
            fail("a watch has ended", slice_of(NULL, 0));
        if (number == WATCH_CREATED && ++w->load->created == w->load->watches)
            loop_stop(w->load->loop);
        if (number == WATCH_EVENTS)
            hear(w, bytes, now_ns);
    }
}

static void on_end(void *arg, enum status st, struct slice message, struct slice text)
{
    (void)arg;
    (void)message;
    fail(status_text(st), text);
}

static struct grpc_channel *open_channel(struct loop *loop, const struct url *url)
{
    return grpc_channel_new(&(struct grpc_channel_options){
        .loop = loop, .endpoints = url, .endpoint_count = 1, .message_bytes_max = 64u << 20, .connect_timeout_ns = NS_PER_S});
}

/* Opens watches that last until the process exits. Returns once the server has created all of them. */
static void open_watches(struct load *l, const struct url *url, uint64_t count)
{
    Etcdserverpb__WatchCreateRequest create = ETCDSERVERPB__WATCH_CREATE_REQUEST__INIT;
    Etcdserverpb__WatchRequest request = ETCDSERVERPB__WATCH_REQUEST__INIT;
    struct watch *watches = mem_zero(count * sizeof *watches);
    struct grpc_channel *channel = NULL;
    char from[] = DIRECTORY, to[] = DIRECTORY;
    struct buf message;

    to[strlen(to) - 1]++;
    create.key = (ProtobufCBinaryData){.len = strlen(from), .data = (uint8_t *)from};
    create.range_end = (ProtobufCBinaryData){.len = strlen(to), .data = (uint8_t *)to};
    request.request_union_case = ETCDSERVERPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    message = packed(&request.base);
    l->watches = count;
    for (uint64_t i = 0; i < count; i++) {
        if (i % CHANNEL_WATCHES == 0)
            channel = open_channel(l->loop, url);
        watches[i].load = l;
        grpc_stream_send(grpc_stream_open(channel, "/etcdserverpb.Watch/Watch", false, on_message, on_end, &watches[i]),
                         buf_slice(&message));
    }
    buf_fini(&message);
    if (count)
        loop_run(l->loop);
}

/* ---- writing ---- */

static void on_put(void *arg, enum status st, struct slice message, struct slice text)
{
    (void)arg;
    (void)message;
    if (st != ST_OK)
        fail(status_text(st), text);
}

/* Sends puts on a fixed schedule, so that a slow server gets the same load. */
static void put_next(void *arg)
{
    struct load *l = arg;
    Etcdserverpb__PutRequest r = ETCDSERVERPB__PUT_REQUEST__INIT;
    int64_t now_ns = clock_monotonic_ns();
    char key[64];
    struct buf b;

    r.key.len = (size_t)snprintf(key, sizeof key, DIRECTORY "%04" PRId64, l->put % 1000);
    r.key.data = (uint8_t *)key;
    r.value = (ProtobufCBinaryData){.len = sizeof now_ns, .data = (uint8_t *)&now_ns};
    b = packed(&r.base);
    grpc_unary(l->writer, "/etcdserverpb.KV/Put", buf_slice(&b), loop_now_ns(l->loop) + PATIENCE_NS, on_put, l);
    buf_fini(&b);
    if (++l->put < l->puts)
        loop_timer_set(l->loop, &l->next_put, l->began_ns + l->put * l->interval_ns);
}

/* Returns the latency in us that the given percentage of events did not exceed. */
static int64_t late_us(const struct load *l, unsigned percent)
{
    uint64_t count = 0;
    int64_t step = 0;

    while (step < LATE_STEPS && (count += l->late[step]) * 100 < l->events * percent)
        step++;
    return (step + 1) * (LATE_STEP_NS / 1000);
}

static void on_impatience(void *arg)
{
    (void)arg;
    fail("not all events came", slice_of(NULL, 0));
}

static void write_and_hear(struct load *l, const struct url *url, int64_t rate, int64_t seconds)
{
    struct loop_timer patience;

    l->writer = open_channel(l->loop, url);
    l->puts = rate * seconds;
    l->interval_ns = NS_PER_S / rate;
    l->known = mem_zero((size_t)l->puts * sizeof *l->known);
    l->late = mem_zero(LATE_STEPS * sizeof *l->late);
    l->began_ns = clock_monotonic_ns();
    loop_timer_init(&l->next_put, put_next, l);
    loop_timer_set(l->loop, &l->next_put, l->began_ns);
    loop_timer_init(&patience, on_impatience, l);
    loop_timer_set(l->loop, &patience, l->began_ns + seconds * NS_PER_S + PATIENCE_NS);
    loop_run(l->loop);
    printf("%" PRIu64 " %.3f %" PRId64 " %" PRId64 " %" PRId64 "\n", l->events, (double)(clock_monotonic_ns() - l->began_ns) / NS_PER_S,
           late_us(l, 50), late_us(l, 99), late_us(l, 100));
}

int main(int argc, char **argv)
{
    struct load deaf = {0}, l = {0};
    struct error error;
    struct url url;

    if (argc != 6 || url_parse(argv[1], &url, &error) != ST_OK || strtoll(argv[2], NULL, 10) < 1 || strtoll(argv[4], NULL, 10) < 1 ||
        strtoll(argv[5], NULL, 10) < 1) {
        fprintf(stderr, "usage: watch_load URL WATCHES DEAF RATE SECONDS\n");
        return 2;
    }
    deaf.loop = loop_new(); /* runs only until these watches are created */
    open_watches(&deaf, &url, strtoull(argv[3], NULL, 10));
    l.loop = loop_new();
    open_watches(&l, &url, strtoull(argv[2], NULL, 10));
    write_and_hear(&l, &url, strtoll(argv[4], NULL, 10), strtoll(argv[5], NULL, 10));
    return 0; /* the kernel closes the connections */
}
