/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Grants or renews many leases on an etcd v3 API server, as fast as the server allows:
 *
 *     lease_load URL grant FIRST COUNT TTL      grants leases with IDs from FIRST on, and attaches one key to each
 *     lease_load URL keep FIRST COUNT SECONDS   renews these leases round-robin
 *
 * Prints the number of operations and the elapsed seconds.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/mem.h"
#include "net/grpc/grpc_client.h"
#include "proto/rpc.pb-c.h"
#include "tests/bench/load.h"

#define UNDER_WAY 512u /* calls or renewals in flight */
#define STREAMS 8u
#define TIMEOUT_NS (60 * NS_PER_S)

struct load {
    struct loop *loop;
    struct grpc_channel *channel;
    struct grpc_request *streams[STREAMS];
    int64_t first, count, ttl_s;
    int64_t next, done; /* index of the next lease; completed operations */
    unsigned under_way;
    int64_t until_ns; /* when renewing stops */
    bool is_putting;  /* all leases are granted, and the keys are being put */
};

static void on_state(void *arg, bool connected, unsigned endpoint)
{
    (void)arg;
    (void)connected;
    (void)endpoint;
}

/* ---- granting ---- */

static void call_next(struct load *l);

static void on_called(void *arg, enum status st, struct slice message, struct slice text)
{
    struct load *l = arg;

    (void)message;
    if (st != ST_OK)
        fail(status_text(st), text);
    l->under_way--;
    l->done++;
    call_next(l);
}

static struct buf grant_of(const struct load *l, int64_t id)
{
    Etcdserverpb__LeaseGrantRequest r = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;

    r.id = id;
    r.ttl = l->ttl_s;
    return packed(&r.base);
}

static struct buf put_of(int64_t id)
{
    Etcdserverpb__PutRequest r = ETCDSERVERPB__PUT_REQUEST__INIT;
    char key[40];

    r.key.len = (size_t)snprintf(key, sizeof key, "/services/%012" PRId64, id);
    r.key.data = (uint8_t *)key;
    r.value = (ProtobufCBinaryData){.len = 4, .data = (uint8_t *)key};
    r.lease = id;
    return packed(&r.base);
}

static void call_next(struct load *l)
{
    while (l->under_way < UNDER_WAY && l->next < l->count) {
        int64_t id = l->first + l->next++;
        struct buf b = l->is_putting ? put_of(id) : grant_of(l, id);
        grpc_unary(l->channel, l->is_putting ? "/etcdserverpb.KV/Put" : "/etcdserverpb.Lease/LeaseGrant", buf_slice(&b),
                   loop_now_ns(l->loop) + TIMEOUT_NS, on_called, l);
        buf_fini(&b);
        l->under_way++;
    }
    if (!l->under_way)
        loop_stop(l->loop);
}

static void grant_all(struct load *l)
{
    for (int putting = 0; putting < 2; putting++) {
        l->next = 0;
        l->is_putting = putting;
        call_next(l);
        loop_run(l->loop);
    }
}

/* ---- renewing ---- */

static void renew_next(struct load *l);

static void on_renewed(void *arg, struct slice message)
{
    struct load *l = arg;
    Etcdserverpb__LeaseKeepAliveResponse *r = etcdserverpb__lease_keep_alive_response__unpack(NULL, message.len, message.data);

    if (!r || r->ttl <= 0)
        fail("a lease has ended", slice_of(NULL, 0));
    etcdserverpb__lease_keep_alive_response__free_unpacked(r, NULL);
    l->under_way--;
    l->done++;
    renew_next(l);
}

static void on_stream_end(void *arg, enum status st, struct slice message, struct slice text)
{
    (void)arg;
    (void)message;
    fail(status_text(st), text);
}

static void renew_next(struct load *l)
{
    bool goes_on = loop_now_ns(l->loop) < l->until_ns;

    for (; goes_on && l->under_way < UNDER_WAY; l->under_way++) {
        Etcdserverpb__LeaseKeepAliveRequest r = ETCDSERVERPB__LEASE_KEEP_ALIVE_REQUEST__INIT;
        struct buf b;
        r.id = l->first + l->next;
        b = packed(&r.base);
        grpc_stream_send(l->streams[(uint64_t)l->next % STREAMS], buf_slice(&b));
        buf_fini(&b);
        l->next = (l->next + 1) % l->count;
    }
    if (!l->under_way)
        loop_stop(l->loop);
}

static void keep_all(struct load *l)
{
    l->until_ns = loop_now_ns(l->loop) + l->ttl_s * NS_PER_S;
    for (unsigned i = 0; i < STREAMS; i++)
        l->streams[i] = grpc_stream_open(l->channel, "/etcdserverpb.Lease/LeaseKeepAlive", false, on_renewed, on_stream_end, l);
    renew_next(l);
    loop_run(l->loop);
    for (unsigned i = 0; i < STREAMS; i++)
        grpc_cancel(l->streams[i]);
}

int main(int argc, char **argv)
{
    struct load l = {0};
    struct error error;
    struct url url;
    int64_t begin;

    if (argc != 6 || url_parse(argv[1], &url, &error) != ST_OK || (strcmp(argv[2], "grant") != 0 && strcmp(argv[2], "keep") != 0)) {
        fprintf(stderr, "usage: lease_load URL grant|keep FIRST COUNT TTL|SECONDS\n");
        return 2;
    }
    l.loop = loop_new();
    l.first = strtoll(argv[3], NULL, 10);
    l.count = strtoll(argv[4], NULL, 10);
    l.ttl_s = strtoll(argv[5], NULL, 10);
    l.channel = grpc_channel_new(&(struct grpc_channel_options){.loop = l.loop,
                                                                .endpoints = &url,
                                                                .endpoint_count = 1,
                                                                .message_bytes_max = 1u << 20,
                                                                .connect_timeout_ns = NS_PER_S,
                                                                .on_state = on_state,
                                                                .arg = &l});
    begin = clock_monotonic_ns();
    if (strcmp(argv[2], "grant") == 0)
        grant_all(&l);
    else
        keep_all(&l);
    printf("%" PRId64 " %.3f\n", l.done, (double)(clock_monotonic_ns() - begin) / NS_PER_S);
    grpc_channel_free(l.channel);
    loop_free(l.loop);
    return 0;
}
