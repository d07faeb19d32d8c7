/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Generates load on many keys of an etcd v3 API server:
 *
 *     key_load URL KEYS fill
 *     key_load URL KEYS get|put|mixed|bulk CONNECTIONS STREAMS SECONDS
 *
 * - fill: puts all keys, 100 per transaction.
 * - get, put: reads or overwrites a random key.
 * - mixed: nine gets for each put, on average.
 * - bulk: overwrites 100 keys per transaction.
 *
 * Values have 256 bytes; one in a thousand has 16 KiB. With https://, any certificate of the server is accepted, and ETCDCTL_CERT and
 * ETCDCTL_KEY can name a client certificate. Prints the number of requests, the elapsed seconds, and the median and p99 latency in us.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "common/rng.h"
#include "net/grpc/grpc_client.h"
#include "proto/rpc.pb-c.h"
#include "tests/bench/load.h"

#define BATCH 100u
#define FILL_STREAMS 8u
#define VALUE_BYTES 256u
#define LONG_BYTES 16384u
#define LONG_EVERY 1000u
#define PUT_EVERY 10u /* one in this many mixed requests is a put */
#define TIMEOUT_NS (60 * NS_PER_S)

enum work { FILL, GET, PUT, MIXED, BULK, WORKS };
static const char *const names[WORKS] = {"fill", "get", "put", "mixed", "bulk"};

struct load {
    struct loop *loop;
    enum work work;
    uint64_t keys, next; /* next: the next key to fill */
    struct rng rng;
    int64_t until_ns;
    unsigned under_way;
    uint32_t *times_us;
    size_t count, cap;
};

/* Sends one request at a time. */
struct stream {
    struct load *load;
    struct grpc_channel *channel;
    int64_t begun_ns;
};

static ProtobufCBinaryData key_of(uint64_t number, char room[32])
{
    return (ProtobufCBinaryData){.len = (size_t)snprintf(room, 32, "/bench/keys/%010" PRIu64, number), .data = (uint8_t *)room};
}

static void set_put(Etcdserverpb__PutRequest *put, uint64_t number, char room[32])
{
    static uint8_t value[LONG_BYTES];

    etcdserverpb__put_request__init(put);
    put->key = key_of(number, room);
    put->value = (ProtobufCBinaryData){.len = number % LONG_EVERY ? VALUE_BYTES : LONG_BYTES, .data = value};
}

static uint64_t draw_key(struct load *l)
{
    return l->work == FILL ? l->next++ : rng_below(&l->rng, l->keys);
}

static void pack_txn(struct load *l, struct buf *out)
{
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__RequestOp ops[BATCH], *all[BATCH];
    Etcdserverpb__PutRequest puts[BATCH];
    char rooms[BATCH][32];
    uint64_t first = rng_below(&l->rng, l->keys - BATCH);

    for (unsigned i = 0; i < BATCH; i++) {
        etcdserverpb__request_op__init(&ops[i]);
        set_put(&puts[i], l->work == FILL ? l->next++ : first + i, rooms[i]); /* no key twice */
        ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        ops[i].request_put = &puts[i];
        all[i] = &ops[i];
    }
    txn.success = all;
    txn.n_success = BATCH;
    pack(&txn.base, out);
}

static const char *make_request(struct load *l, struct buf *out)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    Etcdserverpb__PutRequest put;
    char room[32];

    if (l->work == FILL || l->work == BULK) {
        pack_txn(l, out);
        return "/etcdserverpb.KV/Txn";
    }
    if (l->work == PUT || (l->work == MIXED && rng_below(&l->rng, PUT_EVERY) == 0)) {
        set_put(&put, draw_key(l), room);
        pack(&put.base, out);
        return "/etcdserverpb.KV/Put";
    }
    range.key = key_of(draw_key(l), room);
    range.serializable = 1;
    pack(&range.base, out);
    return "/etcdserverpb.KV/Range";
}

static void ask(struct stream *s);

static void on_answer(void *arg, enum status st, struct slice message, struct slice text)
{
    struct stream *s = arg;
    struct load *l = s->load;

    if (st != ST_OK)
        fail(status_text(st), text);
    if (l->work == GET && message.len < VALUE_BYTES)
        fail("a key is missing", slice_of(NULL, 0));
    l->times_us = mem_grow(l->times_us, &l->cap, l->count + 1, sizeof *l->times_us);
    l->times_us[l->count++] = (uint32_t)((clock_monotonic_ns() - s->begun_ns) / 1000);
    l->under_way--;
    ask(s);
}

static void ask(struct stream *s)
{
    struct load *l = s->load;
    struct buf b = {0};
    const char *path;

    if (l->work == FILL ? l->next < l->keys : loop_now_ns(l->loop) < l->until_ns) {
        path = make_request(l, &b);
        s->begun_ns = clock_monotonic_ns();
        grpc_unary(s->channel, path, buf_slice(&b), loop_now_ns(l->loop) + TIMEOUT_NS, on_answer, s);
        buf_fini(&b);
        l->under_way++;
    }
    if (!l->under_way)
        loop_stop(l->loop);
}

static int compare_times(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return (x > y) - (x < y);
}

static void run(struct load *l, const struct url *url, unsigned connections, unsigned streams, int64_t seconds)
{
    struct tls_options tls = {
        .cert_file = getenv("ETCDCTL_CERT"), .key_file = getenv("ETCDCTL_KEY"), .skips_peer_verify = true, .protocols = {"h2"}};
    struct grpc_channel **channels = mem_zero(connections * sizeof *channels);
    struct stream *all = mem_zero((size_t)connections * streams * sizeof *all);
    struct grpc_channel_options options = {
        .loop = l->loop, .endpoints = url, .endpoint_count = 1, .message_bytes_max = 1u << 20, .connect_timeout_ns = NS_PER_S};
    struct error error;

    if (tls_context_new(&tls, &options.tls, &error) != ST_OK)
        fail("TLS", slice_of_text(error.text));
    l->until_ns = loop_now_ns(l->loop) + seconds * NS_PER_S;
    for (unsigned i = 0; i < connections; i++) {
        channels[i] = grpc_channel_new(&options);
        for (unsigned k = 0; k < streams; k++) {
            struct stream *s = &all[i * streams + k];
            *s = (struct stream){.load = l, .channel = channels[i]};
            ask(s);
        }
    }
    loop_run(l->loop);
    for (unsigned i = 0; i < connections; i++)
        grpc_channel_free(channels[i]);
    tls_context_free(options.tls);
    free(all);
    free(channels);
}

int main(int argc, char **argv)
{
    struct load l = {.rng = {.state = 1}, .work = WORKS};
    struct error error;
    struct url url;
    int64_t begin;
    double seconds;

    for (unsigned i = 0; argc > 3 && i < WORKS; i++)
        if (strcmp(argv[3], names[i]) == 0)
            l.work = (enum work)i;
    if (argc != (l.work == FILL ? 4 : 7) || l.work == WORKS || url_parse(argv[1], &url, &error) != ST_OK ||
        (l.keys = strtoull(argv[2], NULL, 10)) <= BATCH) {
        fprintf(stderr, "usage: key_load URL KEYS fill|get|put|mixed|bulk [CONNECTIONS STREAMS SECONDS]\n");
        return 2;
    }
    l.loop = loop_new();
    begin = clock_monotonic_ns();
    if (l.work == FILL)
        run(&l, &url, 1, FILL_STREAMS, 0);
    else
        run(&l, &url, (unsigned)strtoul(argv[4], NULL, 10), (unsigned)strtoul(argv[5], NULL, 10), strtoll(argv[6], NULL, 10));
    seconds = (double)(clock_monotonic_ns() - begin) / NS_PER_S;
    qsort(l.times_us, l.count, sizeof *l.times_us, compare_times);
    printf("%zu %.3f %" PRIu32 " %" PRIu32 "\n", l.count, seconds, l.times_us[l.count / 2], l.times_us[l.count * 99 / 100]);
    free(l.times_us);
    loop_free(l.loop);
    return 0;
}
