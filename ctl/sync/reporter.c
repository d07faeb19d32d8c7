/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/reporter.h"

#include <stdio.h>
#include <sys/stat.h>

#include "ctl/sync/boot.h"
#include "fskeys/request.h"
#include "net/tls/digest.h"

#define ALIAS_STEM_MAX 248 /* with the suffix, the longest name */
#define NO_END slice_of(NULL, 0)

static void give_up_name(struct reporter *r)
{
    if (r->watch)
        grpc_cancel(r->watch);
    r->watch = NULL;
    r->has_name = false;
}

void reporter_stop(struct reporter *r)
{
    give_up_name(r);
    lease_keeper_stop(&r->lease);
}

bool reporter_is_due(const struct reporter *r)
{
    return !r->has_name || r->lease.was_refused;
}

/* This process writes the key only before the watch begins. After a deletion by --forget, it waits for its next report. */
static void on_alive_event(void *arg, struct slice message)
{
    Etcdserverpb__WatchResponse *w = etcdserverpb__watch_response__unpack(NULL, message.len, message.data);

    if (w && w->n_events && w->events[w->n_events - 1]->type == MVCCPB__EVENT__EVENT_TYPE__PUT)
        give_up_name(arg);
    if (w)
        etcdserverpb__watch_response__free_unpacked(w, NULL);
}

/* Without the watch, the next report finds the other process. */
static void on_watch_end(void *arg, enum status st, struct slice message, struct slice text)
{
    (void)st;
    (void)message;
    (void)text;
    ((struct reporter *)arg)->watch = NULL;
}

static void hold_name(struct reporter *r, struct slice alive_key, int64_t rev)
{
    struct buf request = {0};

    r->alive_rev = rev;
    r->has_name = r->has_reported = true;
    buf_clear(&r->alias);
    request_watch(&request, alive_key, NO_END, rev + 1, false);
    r->watch = grpc_stream_open(r->client->channel, PATH_WATCH, false, on_alive_event, on_watch_end, r);
    grpc_stream_send(r->watch, buf_slice(&request));
    buf_fini(&request);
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

static void append_alias(const struct reporter *r, struct buf *out)
{
    buf_printf(out, "%.*s~%.6s", (int)(r->host.len < ALIAS_STEM_MAX ? r->host.len : ALIAS_STEM_MAX), (const char *)r->host.data,
               r->instance);
}

static void add_puts(const struct reporter *r, struct slice name, struct slice value, bool is_ephemeral, struct buf *request)
{
    struct buf key = {0};

    report_key(r->prefix, name, &key);
    txn_put(request, TXN_THEN, buf_slice(&key), value, is_ephemeral ? r->lease.id : 0);
    buf_append_text(&key, ROLLOUT_ALIVE_SUFFIX);
    if (!r->has_name)
        txn_put(request, TXN_THEN, buf_slice(&key), slice_of_text(r->instance), r->lease.id);
    buf_fini(&key);
}

static enum status put_as_alias(struct reporter *r, struct slice value, struct error *ret_error)
{
    struct buf request = {0};
    enum status st;

    buf_clear(&r->alias);
    append_alias(r, &r->alias);
    r->alive_rev = 0;
    add_puts(r, buf_slice(&r->alias), value, true, &request);
    st = rpc_send(r->client, RPC_TXN, buf_slice(&request), ret_error);
    buf_fini(&request);
    return st;
}

/* *ret_is_done is false if the alive key was not as expected, but may be taken. */
static enum status try_put(struct reporter *r, struct slice value, bool *ret_is_done, struct error *ret_error)
{
    struct buf alive = {0}, alias = {0}, request = {0};
    const Etcdserverpb__TxnResponse *result = NULL;
    bool claims = !r->has_name;
    struct arena arena;
    enum status st;

    arena_init(&arena);
    report_key(r->prefix, r->host, &alive);
    buf_append_text(&alive, ROLLOUT_ALIVE_SUFFIX);
    append_alias(r, &alias);
    txn_if_mod(&request, buf_slice(&alive), r->alive_rev);
    add_puts(r, r->host, value, r->is_ephemeral, &request);
    if (claims) /* the alias may also be left from before a restart */
        report_add_deletes(r->prefix, buf_slice(&alias), &request);
    txn_range(&request, TXN_ELSE, &(struct range_args){.key = buf_slice(&alive)});
    st = rpc_call(r->client, RPC_TXN, buf_slice(&request), &arena, &result, ret_error);
    *ret_is_done = true;
    if (st == ST_OK && !result->succeeded) {
        const Mvccpb__KeyValue *holder = txn_kv(result, 0);
        give_up_name(r);
        r->alive_rev = holder ? holder->mod_revision : 0;
        *ret_is_done = holder && r->has_reported && !slice_is(value_of(holder), r->instance);
        st = *ret_is_done ? put_as_alias(r, value, ret_error) : ST_OK;
    } else if (st == ST_OK && claims) {
        hold_name(r, buf_slice(&alive), result->header->revision);
    }
    arena_fini(&arena);
    buf_fini(&alive);
    buf_fini(&alias);
    buf_fini(&request);
    return st;
}

static enum status put_report(struct reporter *r, const struct report *report, struct error *ret_error)
{
    struct report stamped = *report;
    struct buf value = {0};
    enum status st = ST_OK;

    stamped.cluster_id = r->lease.cluster_id;
    report_encode(&stamped, &value);
    for (bool is_done = false; !is_done;)
        st = try_put(r, buf_slice(&value), &is_done, ret_error);
    buf_fini(&value);
    return st;
}

enum status reporter_send(struct reporter *r, const struct report *report, struct error *ret_error)
{
    enum status st = r->lease.id && !r->lease.was_refused ? put_report(r, report, ret_error) : ST_LEASE_NOT_FOUND;

    if (st == ST_LEASE_NOT_FOUND) {
        reporter_stop(r);
        st = lease_keeper_grant(&r->lease, r->client, r->ttl_s, ret_error);
        if (st == ST_OK)
            st = put_report(r, report, ret_error);
    }
    if (st != ST_OK)
        reporter_stop(r);
    return st == ST_PERMISSION_DENIED ? report_explain_denial(r->prefix, ret_error) : st;
}
