/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/lease_keeper.h"

#include "common/cleanup.h"
#include "ctl/client/rpc.h"
#include "fskeys/renewal.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

static int64_t next_renewal_ns(const struct lease_keeper *k)
{
    return renewal_next_ns(k->ttl_s, loop_now_ns(k->client->loop));
}

static void on_renewed(void *arg, enum status st, struct slice message, struct slice text)
{
    struct lease_keeper *k = arg;
    Etcdserverpb__LeaseKeepAliveResponse *response =
        st == ST_OK ? etcdserverpb__lease_keep_alive_response__unpack(NULL, message.len, message.data) : NULL;

    (void)text;
    k->renewal = NULL;
    k->was_refused = response ? response->ttl <= 0 : st != ST_DEADLINE && status_grpc_code(st) != GRPC_UNAVAILABLE;
    if (!response && !k->was_refused) /* after a timeout or a failover, the lease probably still exists */
        loop_timer_set(k->client->loop, &k->timer, renewal_retry_ns(k->ttl_s, k->timer.at_ns, loop_now_ns(k->client->loop)));
    if (response)
        etcdserverpb__lease_keep_alive_response__free_unpacked(response, NULL);
}

static void renew(void *arg)
{
    struct lease_keeper *k = arg;
    CLEANUP(buf_fini) struct buf request = {0};

    wire_int(&request, PB_LEASE_KEEP_ALIVE_ID, k->id);
    if (k->renewal) /* it has reached its deadline */
        grpc_cancel(k->renewal);
    k->renewal =
        grpc_unary(k->client->channel, rpc_methods[RPC_LEASE_KEEP_ALIVE].path, buf_slice(&request), next_renewal_ns(k), on_renewed, k);
    loop_timer_set(k->client->loop, &k->timer, next_renewal_ns(k));
}

void lease_keeper_adopt(struct lease_keeper *k, struct client *c, int64_t id, int64_t ttl_s)
{
    lease_keeper_stop(k);
    *k = (struct lease_keeper){.client = c, .id = id, .ttl_s = ttl_s};
    loop_timer_init(&k->timer, renew, k);
    loop_timer_set(c->loop, &k->timer, loop_now_ns(c->loop));
}

enum status lease_keeper_grant(struct lease_keeper *k, struct client *c, int64_t ttl_s, struct error *ret_error)
{
    const Etcdserverpb__LeaseGrantResponse *granted = NULL;
    CLEANUP(buf_fini) struct buf request = {0};
    CLEANUP(arena_fini) struct arena arena = {0};

    lease_keeper_stop(k);
    arena_init(&arena);
    wire_int(&request, PB_LEASE_GRANT_TTL, ttl_s);
    RETURN_IF_ERROR(rpc_call(c, RPC_LEASE_GRANT, buf_slice(&request), &arena, &granted, ret_error));
    lease_keeper_adopt(k, c, granted->id, ttl_s);
    loop_timer_set(c->loop, &k->timer, next_renewal_ns(k));
    k->cluster_id = granted->header ? granted->header->cluster_id : 0;
    return ST_OK;
}

void lease_keeper_stop(struct lease_keeper *k)
{
    if (k->renewal)
        grpc_cancel(k->renewal);
    if (k->client)
        loop_timer_cancel(k->client->loop, &k->timer);
    *k = (struct lease_keeper){0};
}

void lease_keeper_revoke(struct lease_keeper *k)
{
    struct client *c = k->client;
    int64_t id = k->id;

    lease_keeper_stop(k);
    if (id)
        rpc_revoke_lease(c, id, NULL);
}
