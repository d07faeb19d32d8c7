/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sends puts to an etcd v3 API server. It cycles through COUNT keys of 30 bytes in a scattered order, with values of 200 bytes.
 *
 *     set_load URL COUNT PUTS BATCH RATE
 *
 * Sends PUTS puts in total, BATCH per transaction and RATE per second (0: unlimited). Prints the elapsed seconds, and the median, p99
 * and maximum latency in ms. Latency is measured from the time at which a call was due.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "net/grpc/grpc_client.h"
#include "proto/rpc.pb-c.h"

#define UNDER_WAY 64u
#define BATCH_MAX 128u
#define KEY_BYTES 30
#define TIMEOUT_NS (60 * NS_PER_S)
#define PACE_NS NS_PER_MS
#define STRIDE UINT64_C(1000000007) /* a prime, so every key is written once before any is written again */
#define VALUE_BYTES 200
#define MICROS_MAX 10000000u /* the last histogram bucket, which also counts slower calls */

struct load {
    struct loop *loop;
    struct grpc_channel *channel;
    struct loop_timer timer;
    uint64_t count, puts, batch, rate;
    uint64_t next, under_way, calls;
    int64_t begin_ns;
    uint32_t *micros; /* histogram: the number of calls for each latency in us */
};

struct call {
    struct load *load;
    int64_t due_ns;
};

static void call_next(struct load *l);

static void on_called(void *arg, enum status st, struct slice message, struct slice text)
{
    struct call *c = arg;
    struct load *l = c->load;
    uint64_t micros = (uint64_t)(clock_monotonic_ns() - c->due_ns) / 1000;

    (void)message;
    free(c);
    if (st != ST_OK) {
        fprintf(stderr, "set_load: %s: %.*s\n", status_text(st), (int)text.len, (const char *)text.data);
        exit(1);
    }
    l->micros[micros < MICROS_MAX ? micros : MICROS_MAX]++;
    l->calls++;
    l->under_way--;
    call_next(l);
}

struct one_put {
    Etcdserverpb__PutRequest request;
    char key[KEY_BYTES + 1];
    uint8_t value[VALUE_BYTES];
};

static void fill(struct one_put *p, const struct load *l, uint64_t number)
{
    etcdserverpb__put_request__init(&p->request);
    snprintf(p->key, sizeof p->key, "/load/%024" PRIu64, number * STRIDE % l->count);
    p->request.key = (ProtobufCBinaryData){.len = KEY_BYTES, .data = (uint8_t *)p->key};
    memset(p->value, 'v', sizeof p->value);
    memcpy(p->value, &number, sizeof number);
    p->request.value = (ProtobufCBinaryData){.len = sizeof p->value, .data = p->value};
}

static size_t pack_puts(const struct load *l, uint8_t *out)
{
    static struct one_put puts[BATCH_MAX];
    Etcdserverpb__RequestOp ops[BATCH_MAX], *list[BATCH_MAX];
    Etcdserverpb__TxnRequest txn = ETCDSERVERPB__TXN_REQUEST__INIT;

    for (size_t i = 0; i < l->batch; i++) {
        fill(&puts[i], l, l->next + i);
        etcdserverpb__request_op__init(&ops[i]);
        ops[i].request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        ops[i].request_put = &puts[i].request;
        list[i] = &ops[i];
    }
    txn.n_success = l->batch;
    txn.success = list;
    return l->batch == 1 ? etcdserverpb__put_request__pack(&puts[0].request, out) : etcdserverpb__txn_request__pack(&txn, out);
}

/* Returns when the next call is due. Time that a call spends queued in this client counts as latency. */
static int64_t due_ns(const struct load *l)
{
    return l->rate ? l->begin_ns + (int64_t)((double)l->next * NS_PER_S / (double)l->rate) : clock_monotonic_ns();
}

static void call_next(struct load *l)
{
    static uint8_t message[BATCH_MAX * 2 * (KEY_BYTES + VALUE_BYTES)];

    while (l->next < l->puts && l->under_way < UNDER_WAY && due_ns(l) <= clock_monotonic_ns()) {
        struct call *c = mem_alloc(sizeof *c);
        *c = (struct call){.load = l, .due_ns = due_ns(l)};
        l->under_way++;
        grpc_unary(l->channel, l->batch == 1 ? "/etcdserverpb.KV/Put" : "/etcdserverpb.KV/Txn", slice_of(message, pack_puts(l, message)),
                   loop_now_ns(l->loop) + TIMEOUT_NS, on_called, c);
        l->next += l->batch;
    }
    if (l->next >= l->puts && !l->under_way)
        loop_stop(l->loop);
}

static void on_time(void *arg)
{
    struct load *l = arg;

    call_next(l);
    loop_timer_set(l->loop, &l->timer, loop_now_ns(l->loop) + PACE_NS);
}

static void on_state(void *arg, bool connected, unsigned endpoint)
{
    (void)arg;
    (void)connected;
    (void)endpoint;
}

/* Returns the latency in ms that the given fraction of calls did not exceed. */
static double quantile(const struct load *l, double part)
{
    uint64_t seen = 0;
    size_t i = 0;

    while ((seen += l->micros[i]) < (uint64_t)(part * (double)l->calls))
        i++;
    return (double)i / 1000;
}

int main(int argc, char **argv)
{
    struct load l = {0};
    struct error error;
    struct url url;

    l.batch = argc == 6 ? strtoull(argv[4], NULL, 10) : 0;
    if (l.batch < 1 || l.batch > BATCH_MAX || url_parse(argv[1], &url, &error) != ST_OK) {
        fprintf(stderr, "usage: set_load URL COUNT PUTS BATCH RATE\n");
        return 2;
    }
    l.loop = loop_new();
    l.count = strtoull(argv[2], NULL, 10);
    l.puts = strtoull(argv[3], NULL, 10);
    l.rate = strtoull(argv[5], NULL, 10);
    l.micros = mem_zero((MICROS_MAX + 1) * sizeof *l.micros);
    l.channel = grpc_channel_new(&(struct grpc_channel_options){.loop = l.loop,
                                                                .endpoints = &url,
                                                                .endpoint_count = 1,
                                                                .message_bytes_max = 1u << 20,
                                                                .connect_timeout_ns = NS_PER_S,
                                                                .on_state = on_state,
                                                                .arg = &l});
    l.begin_ns = clock_monotonic_ns();
    loop_timer_init(&l.timer, on_time, &l);
    loop_timer_set(l.loop, &l.timer, l.begin_ns);
    loop_run(l.loop);
    printf("%.1f %.3f %.3f %.3f\n", (double)(clock_monotonic_ns() - l.begin_ns) / NS_PER_S, quantile(&l, 0.5), quantile(&l, 0.99),
           quantile(&l, 1));
    loop_timer_cancel(l.loop, &l.timer);
    grpc_channel_free(l.channel);
    loop_free(l.loop);
    free(l.micros);
    return 0;
}
