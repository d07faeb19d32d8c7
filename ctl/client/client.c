/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/client/client.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/array.h"
#include "common/cleanup.h"
#include "common/clock.h"
#include "common/escape.h"
#include "common/limits.h"
#include "common/mem.h"
#include "ctl/client/internal.h"
#include "fskeys/private_store.h"
#include "fskeys/request.h"

#define PROBE_NS (1 * NS_PER_S)
#define IDLE_PROBE_NS (10 * NS_PER_S)
#define LOCAL_HANDSHAKE_NS (250 * NS_PER_MS)
#define CHANNEL_POLL_MS 20 /* a channel has no callback for the end of a lookup, or for a refused connection */

/* ---- connecting ---- */

static bool wants_tls(const struct client_conf *conf)
{
    return *conf->ca_file || *conf->cert_file || *conf->key_file || conf->skips_peer_verify || !conf->is_insecure;
}

static enum status find_private_store(struct url *ret_url, struct error *ret_error)
{
    struct private_store s;

    RETURN_IF_ERROR(private_store_locate(&s, ret_error));
    if (!private_store_is_locked(&s))
        return error_set(ret_error, ST_UNREACHABLE, "the private store in %s is not running; mount it with raftfs to start it", s.home);
    return url_parse(s.client_url, ret_url, ret_error);
}

static enum status add_endpoint(struct client *c, const char *word, struct error *ret_error)
{
    const unsigned max = COUNT_OF(c->endpoints);
    struct error inner = {0};
    struct url *url;

    if (c->endpoint_count == max)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--endpoints: at most %u endpoints are allowed", max);
    url = &c->endpoints[c->endpoint_count++];
    if (strcmp(word, PRIVATE_STORE_NAME) == 0)
        return find_private_store(url, ret_error);
    if (url_parse(word, url, &inner) != ST_OK)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--endpoints: %s", inner.text);
    if (!strstr(word, "://"))
        url->tls = wants_tls(c->conf);
    return ST_OK;
}

/* Parses --endpoints. As in etcdctl, a bare HOST:PORT uses TLS if any TLS option is given. */
static enum status parse_endpoints(struct client *c, struct error *ret_error)
{
    CLEANUP(free_cleanup) char *text = mem_text(c->conf->endpoints);
    char *save = NULL;

    for (char *word = strtok_r(text, ", ", &save); word; word = strtok_r(NULL, ", ", &save))
        RETURN_IF_ERROR(add_endpoint(c, word, ret_error));
    if (!c->endpoint_count)
        return error_set(ret_error, ST_NOT_UNDERSTOOD, "--endpoints: the list is empty; give the client URL of a member");
    return ST_OK;
}

static void on_tls_problem(void *arg, const char *text)
{
    CLEANUP(buf_fini) struct buf shown = {0};

    (void)arg;
    escape_name(slice_of_text(text), &shown);
    fprintf(stderr, "raftctl: warning: %s\n", buf_text(&shown));
}

static enum status open_tls(struct client *c, struct error *ret_error)
{
    struct tls_options options = {.cert_file = c->conf->cert_file,
                                  .key_file = c->conf->key_file,
                                  .ca_file = c->conf->ca_file,
                                  .skips_peer_verify = c->conf->skips_peer_verify,
                                  .protocols = {"h2"},
                                  .exception = c->conf->allows_expired ? TLS_EXCEPT_EXPIRED : TLS_EXCEPT_NOTHING,
                                  .problem_fn = c->conf->allows_expired ? NULL : on_tls_problem};
    const char *key = c->conf->key_file;

    if (slice_has_prefix(slice_of_text(key), slice_of_text(CLIENT_DIR "/")) && access(key, R_OK) < 0 && errno == EACCES)
        return error_set(ret_error, ST_PERMISSION_DENIED,
                         "%s: only root may use this machine's key; run the command as root, or give --cert and --key with a certificate "
                         "from raftctl certificate",
                         key);
    for (unsigned i = 0; i < c->endpoint_count; i++)
        if (c->endpoints[i].tls)
            return tls_context_new(&options, &c->tls, ret_error);
    return ST_OK;
}

static void on_state(void *arg, bool connected, unsigned endpoint)
{
    struct client *c = arg;
    const struct url *list;

    (void)endpoint;
    if (!connected)
        return;
    c->connection_count++;
    list = grpc_channel_endpoints(c->channel, &c->endpoint_count, &c->connected); /* the failover may have replaced them */
    memcpy(c->endpoints, list, c->endpoint_count * sizeof *list);
}

/* ---- opening and closing ---- */

enum status client_open(struct client *c, const struct client_conf *conf, struct error *ret_error)
{
    struct grpc_channel_options options = {.message_bytes_max = RESPONSE_BYTES_MAX,
                                           .connect_timeout_ns = conf->connect_timeout_ns,
                                           .local_timeout_ns = conf->uses_defaults ? LOCAL_HANDSHAKE_NS : 0,
                                           .probe_path = PATH_RANGE,
                                           .probe = slice_of_text(LIVENESS_PROBE),
                                           .patience_ns = PROBE_NS,
                                           .idle_patience_ns = conf->idle_probe_ns ? conf->idle_probe_ns : IDLE_PROBE_NS,
                                           .on_state = on_state,
                                           .arg = c};

    *c = (struct client){.conf = conf};
    RETURN_IF_ERROR(parse_endpoints(c, ret_error));
    RETURN_IF_ERROR(open_tls(c, ret_error));
    signal(SIGPIPE, SIG_IGN);
    c->loop = options.loop = loop_new();
    options.tls = c->tls;
    options.endpoints = c->endpoints;
    options.endpoint_count = c->endpoint_count;
    c->channel = grpc_channel_new(&options);
    c->failover = failover_new(&(struct failover_options){.loop = c->loop,
                                                          .channel = c->channel,
                                                          .timeout_ns = conf->timeout_ns,
                                                          .transfer_wait_ns = conf->counts_silence ? 0 : conf->timeout_ns / 2});
    while (conf->awaits_lookups && grpc_channel_is_resolving(c->channel))
        loop_run_once(c->loop, CHANNEL_POLL_MS);
    return client_log_in(c, ret_error);
}

enum status client_restart(struct client *c, struct error *ret_error)
{
    c->cluster_id = 0;
    c->read_rev = 0;
    c->is_pinned = c->has_lost_history = false;
    return client_log_in(c, ret_error);
}

bool client_await_connection(struct client *c, int64_t timeout_ns)
{
    int64_t deadline_ns = loop_now_ns(c->loop) + timeout_ns;

    do
        loop_run_once(c->loop, CHANNEL_POLL_MS);
    while (!grpc_channel_is_connected(c->channel) && !grpc_channel_is_refused(c->channel) && loop_now_ns(c->loop) < deadline_ns);
    return grpc_channel_is_connected(c->channel);
}

void client_follow_members(struct client *c)
{
    if (c->conf->uses_defaults && c->tls && c->channel)
        failover_follow_machine(c->failover);
}

bool client_is_withdrawn(const struct client *c)
{
    return c->conf->uses_defaults && c->channel && !grpc_channel_is_connected(c->channel) &&
           grpc_channel_has_failure(c->channel, DIAL_REVOKED);
}

void client_close(struct client *c)
{
    failover_free(c->failover);
    if (c->channel)
        grpc_channel_free(c->channel);
    if (c->loop)
        loop_free(c->loop);
    tls_context_free(c->tls);
}

/* ---- requests ---- */

enum status client_call(struct client *c, const char *path, struct slice request, struct buf *ret_response, struct error *ret_error)
{
    unsigned renewals = 0;
    enum status st;

    if (c->has_lost_history)
        return client_explain_lost_history(ret_error);
    do
        st = client_call_voter(c, path, request, ret_response, ret_error);
    while (client_renew_token(c, st, &renewals));
    return st;
}

enum status client_note_read(struct client *c, uint64_t cluster_id, int64_t rev, struct error *ret_error)
{
    c->has_lost_history |= c->is_pinned && ((c->cluster_id && c->cluster_id != cluster_id) || (rev && rev < c->read_rev));
    c->cluster_id = cluster_id;
    if (rev > c->read_rev)
        c->read_rev = rev;
    return c->has_lost_history ? client_explain_lost_history(ret_error) : ST_OK;
}
