/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/reporter.h"

#include <stdio.h>
#include <sys/stat.h>

#include "common/clock.h"
#include "ctl/sync/boot.h"
#include "fskeys/request.h"
#include "net/tls/digest.h"
#include "proto/wire.h"

#define RENEWALS_PER_TTL 3
#define ALIAS_STEM_MAX 248 /* with the suffix, the longest name */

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
    r->renewal =
        grpc_unary(r->client->channel, rpc_methods[RPC_LEASE_KEEP_ALIVE].path, buf_slice(&request), next_renewal_ns(r), on_renewed, r);
    loop_timer_set(r->client->loop, &r->timer, next_renewal_ns(r));
    buf_fini(&request);
}

static enum status grant(struct reporter *r, struct error *ret_error)
{
    const Etcdserverpb__LeaseGrantResponse *granted = NULL;
    struct buf request = {0};
    struct arena arena;
    enum status st;

    arena_init(&arena);
    wire_int(&request, 1, r->ttl_s);
    st = rpc_call(r->client, RPC_LEASE_GRANT, buf_slice(&request), &arena, &granted, ret_error);
    if (st == ST_OK) {
        r->lease = granted->id;
        r->cluster_id = granted->header ? granted->header->cluster_id : 0;
        loop_timer_init(&r->timer, renew, r);
        loop_timer_set(r->client->loop, &r->timer, next_renewal_ns(r));
    }
    buf_fini(&request);
    arena_fini(&arena);
    return st;
}

void reporter_identify(struct reporter *r, int state_fd)
{
    uint8_t digest[DIGEST_SHA256_BYTES];
    struct stat s = {0};
    struct buf text = {0};

    (void)fstat(state_fd, &s);
    buf_printf(&text, "%s %ju %ju", boot_id().text, (uintmax_t)s.st_dev, (uintmax_t)s.st_ino);
    digest_sha256(buf_slice(&text), digest);
    for (size_t i = 0; i < REPORTER_INSTANCE_LEN / 2; i++)
        snprintf(r->instance + 2 * i, 3, "%02x", digest[i]);
    buf_fini(&text);
}

struct slice reporter_name(const struct reporter *r)
{
    return buf_len(&r->alias) ? buf_slice(&r->alias) : r->host;
}

/* Adds the writes of both keys of a name. Without a value, it deletes them. */
static void add_writes(const struct reporter *r, struct slice name, struct slice value, bool is_ephemeral, struct buf *request)
{
    struct buf key = {0};

    report_key(r->prefix, name, &key);
    if (value.len)
        txn_put(request, TXN_THEN, buf_slice(&key), value, is_ephemeral ? r->lease : 0);
    else
        txn_delete(request, TXN_THEN, buf_slice(&key), slice_of(NULL, 0));
    buf_append_text(&key, ROLLOUT_ALIVE_SUFFIX);
    if (value.len)
        txn_put(request, TXN_THEN, buf_slice(&key), slice_of_text(r->instance), r->lease);
    else
        txn_delete(request, TXN_THEN, buf_slice(&key), slice_of(NULL, 0));
    buf_fini(&key);
}

static enum status put_as_alias(struct reporter *r, struct slice value, struct error *ret_error)
{
    struct buf request = {0};
    enum status st;

    buf_clear(&r->alias);
    buf_printf(&r->alias, "%.*s~%.6s", (int)(r->host.len < ALIAS_STEM_MAX ? r->host.len : ALIAS_STEM_MAX), (const char *)r->host.data,
               r->instance);
    r->alive_rev = 0;
    add_writes(r, buf_slice(&r->alias), value, true, &request);
    st = rpc_send(r->client, RPC_TXN, buf_slice(&request), ret_error);
    buf_fini(&request);
    return st;
}

/* Release 0.3.0 writes no identity. Its key is taken for that of this host before an upgrade, unless it has replaced ours. */
static bool is_of_another(const struct reporter *r, const Mvccpb__KeyValue *alive)
{
    return alive && (alive->value.len ? !slice_is(value_of(alive), r->instance) : r->has_reported);
}

/* *ret_is_done is false if the alive key was not as expected, but may be taken. */
static enum status try_put(struct reporter *r, struct slice value, bool *ret_is_done, struct error *ret_error)
{
    struct buf alive = {0}, request = {0};
    const Etcdserverpb__TxnResponse *result = NULL;
    struct arena arena;
    enum status st;

    arena_init(&arena);
    report_key(r->prefix, r->host, &alive);
    buf_append_text(&alive, ROLLOUT_ALIVE_SUFFIX);
    txn_if_mod(&request, buf_slice(&alive), r->alive_rev);
    add_writes(r, r->host, value, r->is_ephemeral, &request);
    if (buf_len(&r->alias))
        add_writes(r, buf_slice(&r->alias), slice_of(NULL, 0), false, &request);
    txn_range(&request, TXN_ELSE, &(struct range_args){.key = buf_slice(&alive)});
    st = rpc_call(r->client, RPC_TXN, buf_slice(&request), &arena, &result, ret_error);
    *ret_is_done = st != ST_OK || result->succeeded || is_of_another(r, txn_kv(result, 0));
    if (!*ret_is_done) {
        r->alive_rev = txn_kv(result, 0) ? txn_kv(result, 0)->mod_revision : 0;
    } else if (st == ST_OK && result->succeeded) {
        r->alive_rev = result->header->revision;
        r->has_reported = true;
        buf_clear(&r->alias);
    } else if (st == ST_OK) {
        st = put_as_alias(r, value, ret_error);
    }
    arena_fini(&arena);
    buf_fini(&alive);
    buf_fini(&request);
    return st;
}

static enum status put_report(struct reporter *r, const struct report *report, struct error *ret_error)
{
    struct report stamped = *report;
    struct buf value = {0};
    enum status st = ST_OK;

    stamped.cluster_id = r->cluster_id;
    report_encode(&stamped, &value);
    for (bool is_done = false; !is_done;)
        st = try_put(r, buf_slice(&value), &is_done, ret_error);
    buf_fini(&value);
    return st;
}

enum status reporter_send(struct reporter *r, const struct report *report, struct error *ret_error)
{
    enum status st = r->lease ? put_report(r, report, ret_error) : ST_LEASE_NOT_FOUND;

    if (st == ST_LEASE_NOT_FOUND) {
        reporter_stop(r);
        st = grant(r, ret_error);
        if (st == ST_OK)
            st = put_report(r, report, ret_error);
    }
    if (st != ST_OK)
        reporter_stop(r);
    return st == ST_PERMISSION_DENIED ? report_explain_denial(r->prefix, ret_error) : st;
}
