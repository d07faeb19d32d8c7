/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/sync/store/reporter.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/cleanup.h"
#include "common/limits.h"
#include "ctl/sync/disk/boot_id.h"
#include "fskeys/request.h"
#include "net/tls/digest.h"

#define ALIAS_STEM_MAX 248 /* with the suffix, the longest name */
#define ALIAS_DIGITS 6
#define USER_BYTES_MAX 128 /* in a name */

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
    CLEANUP(buf_fini) struct buf request = {0};

    r->alive_rev = rev;
    r->claim_rev = r->claim_rev && r->claim_rev < rev ? r->claim_rev : rev; /* a restore reuses revisions */
    r->has_name = r->has_reported = true;
    buf_clear(&r->alias);
    request_watch(&request, alive_key, NO_END, rev + 1, 0);
    r->watch = grpc_stream_open(r->client->channel, PATH_WATCH, false, on_alive_event, on_watch_end, r);
    grpc_stream_send(r->watch, buf_slice(&request));
}

void reporter_identify(struct reporter *r, int state_fd)
{
    uint8_t digest[DIGEST_SHA256_BYTES];
    struct stat s = {0};
    CLEANUP(buf_fini) struct buf text = {0};

    (void)fstat(state_fd, &s);
    buf_printf(&text, "%s %ju %ju", boot_id().text, (uintmax_t)s.st_dev, (uintmax_t)s.st_ino);
    digest_sha256(buf_slice(&text), digest);
    for (size_t i = 0; i < REPORTER_INSTANCE_LEN / 2; i++)
        snprintf(r->instance + 2 * i, 3, "%02x", digest[i]);
}

void reporter_fini(struct reporter *r)
{
    buf_fini(&r->user_name);
    buf_fini(&r->alias);
}

/* ---- names ---- */

void reporter_move(struct reporter *r, struct slice prefix, struct slice host)
{
    if (!slice_equal(r->prefix, prefix)) {
        give_up_name(r);
        buf_clear(&r->user_name);
    }
    r->prefix = prefix;
    r->host = host;
}

struct slice reporter_own_name(const struct reporter *r)
{
    return buf_len(&r->user_name) ? buf_slice(&r->user_name) : r->host;
}

struct slice reporter_name(const struct reporter *r)
{
    return buf_len(&r->alias) ? buf_slice(&r->alias) : reporter_own_name(r);
}

int64_t reporter_foreign_rev(const struct reporter *r)
{
    if (buf_len(&r->alias))
        return 0;
    return r->claim_rev ? r->claim_rev : INT64_MAX;
}

static void append_user_name(const struct reporter *r, struct buf *out)
{
    CLEANUP(buf_fini) struct buf user = {0};
    size_t len, room;

    client_append_user(r->client, &user);
    len = buf_len(&user) < USER_BYTES_MAX ? buf_len(&user) : USER_BYTES_MAX;
    room = NAME_BYTES_MAX - 1 - len;
    buf_append(out, r->host.data, r->host.len < room ? r->host.len : room);
    buf_append_byte(out, '~');
    for (const char *at = buf_text(&user); len; len--, at++)
        buf_append_byte(out, *at == '/' ? '_' : (uint8_t)*at);
}

static bool is_own(const struct reporter *r, const Mvccpb__KeyValue *alive)
{
    return alive && slice_is(value_of(alive), r->instance);
}

static bool is_of_other_user(const struct reporter *r, const Mvccpb__KeyValue *alive)
{
    CLEANUP(buf_fini) struct buf user = {0};
    size_t len;

    if (!alive || is_own(r, alive) || !user_of(alive).len)
        return false;
    client_append_user(r->client, &user);
    len = buf_len(&user) < AUTHOR_NAME_BYTES_MAX ? buf_len(&user) : AUTHOR_NAME_BYTES_MAX;
    return len && !slice_equal(user_of(alive), slice_of(buf_text(&user), len));
}

static void add_read(const struct reporter *r, struct slice name, const char *suffix, enum txn_branch branch, struct buf *request)
{
    CLEANUP(buf_fini) struct buf key = {0};

    report_key(r->prefix, name, &key);
    buf_append_text(&key, suffix);
    txn_range(request, branch, &(struct range_args){.key = buf_slice(&key), .authors = true});
}

static enum status choose_name(struct reporter *r, struct error *ret_error)
{
    const Etcdserverpb__TxnResponse *result = NULL;
    const Mvccpb__KeyValue *holder;
    CLEANUP(buf_fini) struct buf name = {0}, request = {0};
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    append_user_name(r, &name);
    add_read(r, r->host, ROLLOUT_ALIVE_SUFFIX, TXN_THEN, &request);
    add_read(r, buf_slice(&name), ROLLOUT_ALIVE_SUFFIX, TXN_THEN, &request);
    add_read(r, buf_slice(&name), "", TXN_THEN, &request);
    RETURN_IF_ERROR(rpc_call(r->client, RPC_TXN, buf_slice(&request), &arena, &result, ret_error));
    if (!buf_len(&r->user_name) && (txn_kv(result, 2) || is_of_other_user(r, txn_kv(result, 0))))
        buf_append_slice(&r->user_name, buf_slice(&name));
    holder = txn_kv(result, buf_len(&r->user_name) ? 1 : 0);
    if (!is_own(r, holder))
        r->claim_rev = 0;
    else if (!r->claim_rev)
        r->claim_rev = holder->mod_revision;
    return ST_OK;
}

/* A failure that does not end the connection is logged with the report, which fails in the same way. */
enum status reporter_choose_name(struct reporter *r, struct error *ret_error)
{
    enum status st = r->has_name ? ST_OK : choose_name(r, ret_error);

    return st == ST_DEADLINE || status_grpc_code(st) == GRPC_UNAVAILABLE ? st : ST_OK;
}

static void append_alias(const struct reporter *r, struct buf *out)
{
    buf_printf(out, "%.*s~%.*s", (int)(r->host.len < ALIAS_STEM_MAX ? r->host.len : ALIAS_STEM_MAX), (const char *)r->host.data,
               ALIAS_DIGITS, r->instance);
}

bool reporter_is_alias_suffix(struct slice suffix, struct slice user)
{
    if (!slice_strip_prefix(&suffix, slice_of_text("~")) || suffix.len != ALIAS_DIGITS || slice_equal(suffix, user))
        return false;
    for (size_t i = 0; i < suffix.len; i++)
        if (!isxdigit(suffix.data[i]))
            return false;
    return true;
}

/* ---- reports ---- */

static void add_puts(const struct reporter *r, struct slice name, struct slice value, bool is_ephemeral, struct buf *request)
{
    CLEANUP(buf_fini) struct buf key = {0};

    report_key(r->prefix, name, &key);
    txn_put(request, TXN_THEN, buf_slice(&key), value, is_ephemeral ? r->lease.id : 0);
    buf_append_text(&key, ROLLOUT_ALIVE_SUFFIX);
    if (!r->has_name)
        txn_put(request, TXN_THEN, buf_slice(&key), slice_of_text(r->instance), r->lease.id);
}

static enum status put_as_alias(struct reporter *r, struct slice value, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};

    buf_clear(&r->alias);
    append_alias(r, &r->alias);
    r->alive_rev = 0;
    add_puts(r, buf_slice(&r->alias), value, true, &request);
    return rpc_send(r->client, RPC_TXN, buf_slice(&request), ret_error);
}

/* Prepares the next attempt after the alive key was not as expected. Returns false if the name stays with its holder. */
static bool prepare_retry(struct reporter *r, const Mvccpb__KeyValue *holder)
{
    bool yields = !buf_len(&r->user_name) && is_of_other_user(r, holder);

    give_up_name(r);
    if (yields)
        append_user_name(r, &r->user_name);
    if (holder && !is_own(r, holder))
        r->claim_rev = 0;
    r->alive_rev = holder && !yields ? holder->mod_revision : 0;
    return !holder || yields || !r->has_reported || is_own(r, holder);
}

/* *ret_is_done is false if the alive key was not as expected, but may be taken. */
static enum status try_put(struct reporter *r, struct slice value, bool *ret_is_done, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf alive = {0}, alias = {0}, request = {0};
    const Etcdserverpb__TxnResponse *result = NULL;
    bool claims = !r->has_name;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    report_key(r->prefix, reporter_own_name(r), &alive);
    buf_append_text(&alive, ROLLOUT_ALIVE_SUFFIX);
    append_alias(r, &alias);
    txn_if_mod(&request, buf_slice(&alive), r->alive_rev);
    add_puts(r, reporter_own_name(r), value, r->is_ephemeral, &request);
    if (claims) /* the alias may also be left from before a restart */
        report_add_deletes(r->prefix, buf_slice(&alias), &request);
    add_read(r, reporter_own_name(r), ROLLOUT_ALIVE_SUFFIX, TXN_ELSE, &request);
    RETURN_IF_ERROR(rpc_call(r->client, RPC_TXN, buf_slice(&request), &arena, &result, ret_error));
    if (!result->succeeded) {
        *ret_is_done = !prepare_retry(r, txn_kv(result, 0));
        return *ret_is_done ? put_as_alias(r, value, ret_error) : ST_OK;
    }
    if (claims)
        hold_name(r, buf_slice(&alive), result->header->revision);
    *ret_is_done = true;
    return ST_OK;
}

static enum status put_report(struct reporter *r, const struct report *report, struct error *ret_error)
{
    struct report stamped = *report;
    CLEANUP(buf_fini) struct buf value = {0};

    stamped.cluster_id = r->lease.cluster_id;
    report_encode(&stamped, &value);
    for (bool is_done = false; !is_done;)
        RETURN_IF_ERROR(try_put(r, buf_slice(&value), &is_done, ret_error));
    return ST_OK;
}

static enum status put_with_new_lease(struct reporter *r, const struct report *report, struct error *ret_error)
{
    reporter_stop(r);
    RETURN_IF_ERROR(lease_keeper_grant(&r->lease, r->client, r->ttl_s, ret_error));
    return put_report(r, report, ret_error);
}

enum status reporter_send(struct reporter *r, const struct report *report, struct error *ret_error)
{
    enum status st = r->lease.id && !r->lease.was_refused ? put_report(r, report, ret_error) : ST_LEASE_NOT_FOUND;

    if (st == ST_LEASE_NOT_FOUND)
        st = put_with_new_lease(r, report, ret_error);
    if (st != ST_OK)
        reporter_stop(r);
    return st == ST_PERMISSION_DENIED ? report_explain_denial(r->prefix, ret_error) : st;
}
