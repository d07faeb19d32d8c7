/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/reporter.h"

#include "common/clock.h"
#include "fskeys/request.h"
#include "proto/wire.h"

#define PATH_GRANT "/etcdserverpb.Lease/LeaseGrant"
#define PATH_KEEP_ALIVE "/etcdserverpb.Lease/LeaseKeepAlive"
#define RENEWALS_PER_TTL 3

static int64_t next_renewal_ns(const struct reporter *r)
{
    return loop_now_ns(r->client->loop) + r->ttl_s * NS_PER_S / RENEWALS_PER_TTL;
}

void reporter_stop(struct reporter *r)
{
    if (r->renewal)
        grpc_cancel(r->renewal);
    if (r->timer.fire_fn)
        loop_timer_cancel(r->client->loop, &r->timer);
    r->timer = (struct loop_timer){0};
    r->renewal = NULL;
    r->lease = 0;
}

/* After a timeout or a failover the lease probably still exists, and the next renewal tries again. */
static void on_renewed(void *arg, enum status st, struct slice message, struct slice text)
{
    struct reporter *r = arg;
    Etcdserverpb__LeaseKeepAliveResponse *response =
        st == ST_OK ? etcdserverpb__lease_keep_alive_response__unpack(NULL, message.len, message.data) : NULL;
    bool is_lost = response ? response->ttl <= 0 : st != ST_DEADLINE && status_grpc_code(st) != GRPC_UNAVAILABLE;

    (void)text;
    r->renewal = NULL;
    if (is_lost)
        reporter_stop(r);
    if (response)
        etcdserverpb__lease_keep_alive_response__free_unpacked(response, NULL);
}

static void renew(void *arg)
{
    struct reporter *r = arg;
    struct buf request = {0};

    wire_int(&request, 1, r->lease);
    if (r->renewal)
        grpc_cancel(r->renewal);
    r->renewal = grpc_unary(r->client->channel, PATH_KEEP_ALIVE, buf_slice(&request), next_renewal_ns(r), on_renewed, r);
    loop_timer_set(r->client->loop, &r->timer, next_renewal_ns(r));
    buf_fini(&request);
}

static enum status grant(struct reporter *r, struct error *ret_error)
{
    struct buf request = {0}, response = {0};
    Etcdserverpb__LeaseGrantResponse *granted = NULL;
    enum status st;

    wire_int(&request, 1, r->ttl_s);
    st = client_call(r->client, PATH_GRANT, buf_slice(&request), &response, ret_error);
    if (st == ST_OK)
        granted = etcdserverpb__lease_grant_response__unpack(NULL, buf_len(&response), buf_slice(&response).data);
    if (granted) {
        r->lease = granted->id;
        r->cluster_id = granted->header ? granted->header->cluster_id : 0;
        loop_timer_init(&r->timer, renew, r);
        loop_timer_set(r->client->loop, &r->timer, next_renewal_ns(r));
        etcdserverpb__lease_grant_response__free_unpacked(granted, NULL);
    } else if (st == ST_OK) {
        st = error_set(ret_error, ST_BAD_MESSAGE, "cannot decode a response; check that the endpoint is raftd or etcd");
    }
    buf_fini(&request);
    buf_fini(&response);
    return st;
}

/* *ret_old_lease is the lease that the alive key had before, or 0. */
static enum status put_report(struct reporter *r, const struct report *report, int64_t *ret_old_lease, struct error *ret_error)
{
    struct buf key = {0}, value = {0}, request = {0}, response = {0};
    struct report stamped = *report;
    Etcdserverpb__TxnResponse *result = NULL;
    enum status st;

    report_key(r->prefix, r->host, &key);
    stamped.cluster_id = r->cluster_id;
    report_encode(&stamped, &value);
    txn_put(&request, TXN_THEN, buf_slice(&key), buf_slice(&value), r->is_ephemeral ? r->lease : 0);
    buf_append_text(&key, ROLLOUT_ALIVE_SUFFIX);
    txn_range(&request, TXN_THEN, &(struct range_args){.key = buf_slice(&key)});
    txn_put(&request, TXN_THEN, buf_slice(&key), slice_of(NULL, 0), r->lease);
    st = client_call(r->client, PATH_TXN, buf_slice(&request), &response, ret_error);
    if (st == ST_OK)
        result = etcdserverpb__txn_response__unpack(NULL, buf_len(&response), buf_slice(&response).data);
    *ret_old_lease = result && txn_kv(result, 1) ? txn_kv(result, 1)->lease : 0;
    if (result)
        etcdserverpb__txn_response__free_unpacked(result, NULL);
    buf_fini(&key);
    buf_fini(&value);
    buf_fini(&request);
    buf_fini(&response);
    return st;
}

enum status reporter_send(struct reporter *r, const struct report *report, bool *ret_is_name_shared, struct error *ret_error)
{
    int64_t lease = r->lease, old_lease = 0;
    enum status st = lease ? put_report(r, report, &old_lease, ret_error) : ST_LEASE_NOT_FOUND;

    *ret_is_name_shared = old_lease && old_lease != lease;
    if (st == ST_LEASE_NOT_FOUND) {
        reporter_stop(r);
        st = grant(r, ret_error);
        if (st == ST_OK)
            st = put_report(r, report, &old_lease, ret_error);
    }
    if (st != ST_OK)
        reporter_stop(r);
    return st == ST_PERMISSION_DENIED ? report_explain_denial(r->prefix, ret_error) : st;
}
