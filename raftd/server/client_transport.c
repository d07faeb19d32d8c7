/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/client_transport.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>

#include "auth/jwt.h"
#include "common/clock.h"
#include "common/limits.h"
#include "common/log.h"
#include "raftd/server/allocator.h"

#define FULL_LOG_INTERVAL_NS (60 * NS_PER_S)
#define FIELDS_BYTES 640
#define REPLICA_FILES (UINT64_C(2) * REPLICAS_MAX) /* a voter has two connections with each replica */

uint64_t fd_limit_raise(void)
{
    struct rlimit limit;

    if (getrlimit(RLIMIT_NOFILE, &limit) < 0)
        return FILES_DEFAULT;
    if (limit.rlim_cur < limit.rlim_max && setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max}) == 0)
        return limit.rlim_max;
    return limit.rlim_cur;
}

unsigned fd_limit_client_share(uint64_t limit)
{
    uint64_t share = limit - (limit / 2 < FILES_OWN ? limit / 2 : FILES_OWN);
    uint64_t above_default = limit > FILES_DEFAULT ? limit - FILES_DEFAULT : 0;

    share -= above_default < REPLICA_FILES ? above_default : REPLICA_FILES;
    return (unsigned)(share < CONNS_MAX ? share : CONNS_MAX);
}

static void on_full(void *arg)
{
    struct client_transport *c = arg;
    int64_t now = loop_now_ns(c->owner->loop);

    if (c->full_logged_ns && now - c->full_logged_ns < FULL_LOG_INTERVAL_NS)
        return;
    c->full_logged_ns = now;
    log_warning("server.connection_limit",
                "too many client connections; rejecting new ones; raise the open file limit (ulimit -Hn, LimitNOFILE=) or the memory "
                "max=%u",
                c->conns_max);
}

/* Returns false if the rate limit suppresses the line. Otherwise writes its fields. */
static bool format_limited(const struct client_transport *c, struct log_limit *limit, const struct principal *who, const char *why,
                           char ret_fields[FIELDS_BYTES])
{
    char from[PRINCIPAL_TEXT_BYTES];

    if (!log_limit_allows(limit, principal_hash_address(who), slice_of_text(why), loop_now_ns(c->owner->loop)))
        return false;
    principal_format(who, from);
    snprintf(ret_fields, FIELDS_BYTES, "from=%s why=\"%s\" suppressed=%u", from, why, limit->untold);
    limit->untold = 0;
    return true;
}

/* Logs the failure with etcd's message. */
static void on_handshake_failed(void *arg, const struct principal *who, const char *why)
{
    struct client_transport *c = arg;
    char fields[FIELDS_BYTES];

    if (format_limited(c, &c->handshake_log, who, why, fields))
        log_warning("tls.client_rejected", "rejected connection on client endpoint %s", fields);
}

static void on_misuse(void *arg, const struct principal *who, const char *why)
{
    struct client_transport *c = arg;
    char fields[FIELDS_BYTES];

    api_count_misuse(c->api);
    if (format_limited(c, &c->misuse_log, who, why, fields))
        log_warning("server.protocol_violation", "rejected a client that violates the protocol or its limits; check that client %s",
                    fields);
}

static void on_slow(void *arg, const struct principal *who, const char *path, enum grpc_code code, int64_t took_ns)
{
    struct client_transport *c = arg;
    bool waits_for_others = strcmp(path, "/v3lockpb.Lock/Lock") == 0 || strcmp(path, "/v3electionpb.Election/Campaign") == 0;
    char from[PRINCIPAL_TEXT_BYTES];

    if (waits_for_others || !log_limit_allows(&c->slow_log, principal_hash_address(who), slice_of_text(path), loop_now_ns(c->owner->loop)))
        return;
    principal_format(who, from);
    log_warning("server.request_slow",
                "request took too long; check the disk, the network and the load method=%s took_ms=%lld code=%d from=%s suppressed=%u",
                path, (long long)(took_ns / NS_PER_MS), (int)code, from, c->slow_log.untold);
    c->slow_log.untold = 0;
}

static void on_drained(void *arg)
{
    struct client_transport *c = arg;

    loop_stop(c->owner->loop);
}

static void on_grown(void *arg)
{
    struct client_transport *c = arg;

    memory_guard_poll(&c->guard);
}

/* Opens the gRPC server together with the guard that limits its memory. */
static void open_server(struct client_transport *c, struct grpc_server_options *options)
{
    struct memory_guard *g = &c->guard;

    if (allocator_get_counters(&g->heap))
        options->heap = g->heap;
    else
        log_info("server.memory_unmeasured", "the allocator has no statistics, so memory is only counted");
    options->grown_fn = on_grown;
    g->loop = options->loop;
    g->server = c->grpc = grpc_server_new(options);
    g->limits.memory_bytes = MAX(c->owner->memory_bytes, MEMORY_BYTES_MIN);
    g->limits.message_bytes = options->message_bytes_max;
    memory_guard_start(g);
}

enum status client_transport_load_keys(struct client_transport *c, struct error *ret_error)
{
    const char *flag = c->owner->conf->flags.auth_token;
    struct error error = {0};

    if (strcmp(flag, "simple") == 0)
        return ST_OK;
    if (strncmp(flag, "jwt,", 4) != 0)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         "--auth-token: invalid value \"%s\"; use simple or jwt,sign-method=RS256,priv-key=FILE", flag);
    if (jwt_open(flag + 4, &c->jwt, &error) == ST_OK)
        return ST_OK;
    return error_set(ret_error, ST_BAD_ARGUMENT, "--auth-token: %s", error.text);
}

void client_transport_open(struct client_transport *c)
{
    const struct conf_flags *flags = &c->owner->conf->flags;
    struct api_proof proof = {
        .jwt = c->jwt, .bcrypt_cost = (unsigned)flags->bcrypt_cost, .certificates_are_users = flags->client_tls.cert_auth};
    struct api_http_options http = {.disables_gateway = !flags->enable_gateway,
                                    .disables_page = !flags->enable_ui,
                                    .cors = flags->cors,
                                    .host_whitelist = flags->host_whitelist,
                                    .advertised = c->owner->conf->advertise_client.list,
                                    .advertised_count = c->owner->conf->advertise_client.count};
    struct node_owner *o = c->owner;
    uint64_t conns_fitting = (o->memory.clients_bytes - o->memory.index_bytes) / 2 / CONN_MEMORY_BYTES;
    struct grpc_server_options options = {.loop = o->loop,
                                          .message_bytes_max = (size_t)flags->request_bytes_max + REQUEST_OVERHEAD_BYTES_MAX,
                                          .memory_max_fn = api_memory_max,
                                          .streams_max = (uint32_t)flags->streams_max,
                                          .ping_interval_ns = flags->ping_interval_ns,
                                          .silence_ns = flags->silence_ns,
                                          .reply_ns = flags->reply_ns,
                                          .http = &api_http,
                                          .full_fn = on_full,
                                          .handshake_failed_fn = on_handshake_failed,
                                          .misuse_fn = on_misuse,
                                          .slow_ns = flags->slow_request_ns,
                                          .slow_fn = on_slow,
                                          .drained_fn = on_drained,
                                          .arg = c};

    c->jwt = NULL;
    c->conns_max = options.conns_max = c->conns_max < conns_fitting ? c->conns_max : (unsigned)conns_fitting;
    c->api = o->api = api_new(o->loop, o->node);
    api_set_proof(c->api, &proof);
    api_set_http_options(c->api, &http);
    api_set_progress_interval(c->api, flags->progress_notify_ns);
    if (strcmp(flags->snapshot_format, "etcd") == 0)
        api_enable_etcd_snapshots(c->api, o->dir->member_path);
    api_on_leader(c->api, 0);
    options.methods = api_methods(&options.method_count);
    options.service_arg = c->api;
    options.expect_fn = api_expect;
    options.charge_fn = api_charge_output;
    open_server(c, &options);
    api_set_server(c->api, c->grpc);
}

void client_transport_close(struct client_transport *c)
{
    memory_guard_stop(&c->guard);
    grpc_server_free(c->grpc);
    api_free(c->api);
    jwt_free(c->jwt);
}
