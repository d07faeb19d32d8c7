/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/setup/cluster/cluster.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/env_file.h"
#include "ctl/certs/envelope.h"
#include "ctl/client/retry.h"
#include "ctl/client/rpc.h"
#include "ctl/setup/machine/machine.h"
#include "fskeys/request.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define REQUEST_TIMEOUT_NS (5 * NS_PER_S)
#define RETRY_PAUSE_NS (200 * NS_PER_MS)
#define QUIET_NS (7 * NS_PER_S) /* a cluster normally rejects a membership change for 5 s after the previous one */

struct client_conf cluster_client_conf(const char *endpoints, bool is_root)
{
    return (struct client_conf){.endpoints = endpoints,
                                .user = "",
                                .password = "",
                                .token = "",
                                .ca_file = MACHINE_CLIENT_CA,
                                .cert_file = is_root ? MACHINE_ROOT_CERT : MACHINE_MOUNT_CERT,
                                .key_file = is_root ? MACHINE_ROOT_KEY : MACHINE_MOUNT_KEY,
                                .connect_timeout_ns = REQUEST_TIMEOUT_NS / 2,
                                .timeout_ns = REQUEST_TIMEOUT_NS};
}

enum status cluster_read_endpoints(struct buf *out, struct error *ret_error)
{
    CLEANUP(env_file_fini) struct env_file defaults = {0};
    const char *endpoints;

    RETURN_IF_ERROR(env_file_read(&defaults, CLIENT_DEFAULTS_FILE, ret_error));
    endpoints = machine_endpoints_text(&defaults);
    buf_append_text(out, endpoints ? endpoints : HOST_LOCAL_URL);
    return ST_OK;
}

static enum status attempt_step(const struct client_conf *conf, cluster_step_fn step_fn, void *arg, struct error *ret_error)
{
    CLEANUP(client_close) struct client client = {0};

    RETURN_IF_ERROR(client_open(&client, conf, ret_error));
    return step_fn(&client, arg, ret_error);
}

enum status cluster_run(const struct client_conf *conf, int64_t timeout_ns, cluster_step_fn step_fn, void *arg, struct error *ret_error)
{
    struct retry retry = retry_begin(NULL, RETRY_PAUSE_NS, timeout_ns);
    enum status reported = ST_OK;

    for (;;) {
        enum status st = attempt_step(conf, step_fn, arg, ret_error);
        if (!status_has_rule(st, RETRY_LATER | RETRY_AFTER_JOIN) || !retry_wait(&retry))
            return st;
        if (retry_elapsed_ns(&retry) >= QUIET_NS && st != reported) {
            fprintf(stderr, "raftctl: still trying: %s\n", ret_error->text);
            reported = st;
        }
    }
}

enum status cluster_get_progress(struct client *c, struct member_progress *ret_progress, struct error *ret_error)
{
    Etcdserverpb__StatusResponse *r = NULL;
    CLEANUP(arena_fini) struct arena arena = {0};

    arena_init(&arena);
    RETURN_IF_ERROR(rpc_call(c, RPC_STATUS, slice_of(NULL, 0), &arena, &r, ret_error));
    *ret_progress = (struct member_progress){r->header ? r->header->member_id : 0, r->raftappliedindex, (uint64_t)r->dbsize};
    return ST_OK;
}

enum status cluster_find_host(const struct member_set *members, const struct host *host, bool is_replica,
                              const Etcdserverpb__Member **ret_member, struct error *ret_error)
{
    const Etcdserverpb__Member *found = NULL;

    for (size_t i = 0; i < members->count; i++) {
        const Etcdserverpb__Member *m = members->list[i];
        bool has_name = strcmp(m->name, host->name) == 0, has_url = field_has_text(m->peerurls, m->n_peerurls, host->peer_url);
        if (has_name && !has_url)
            return error_set(ret_error, ST_MEMBER_EXISTS,
                             "the cluster already has a member %s, at %s; choose another name, or use raftctl member replace %s%s%s",
                             m->name, m->n_peerurls ? m->peerurls[0] : "another address", m->name, *host->address ? " " : "",
                             host->address);
        if (has_url && *m->name && !has_name)
            return error_set(ret_error, ST_PEER_URL_EXISTS, "%s is the address of member %s; choose another address, or remove that member",
                             host->address, m->name);
        if (has_url && (bool)m->isreplica != is_replica)
            return error_set(ret_error, ST_MEMBER_EXISTS,
                             "the member at %s is %sa replica; to change its role, run raftctl member remove %" PRIx64, host->address,
                             m->isreplica ? "" : "not ", m->id);
        if (has_url)
            found = m;
    }
    *ret_member = found;
    return ST_OK;
}

void cluster_append_endpoints(const struct member_set *members, const Etcdserverpb__Member *except, struct buf *out)
{
    for (size_t i = 0; i < members->count; i++) {
        const Etcdserverpb__Member *m = members->list[i];
        if (m != except && !m->islearner && m->n_clienturls)
            buf_printf(out, "%s%s", buf_len(out) ? "," : "", m->clienturls[0]);
    }
}

/* raftd matches the other members by their URLs, and needs no replicas. Names may be empty, so the list has IDs instead. */
void cluster_append_peers(const struct member_set *members, const struct host *host, uint64_t id, struct buf *out)
{
    buf_printf(out, "%s=%s", host->name, host->peer_url);
    for (size_t i = 0; i < members->count; i++) {
        const Etcdserverpb__Member *m = members->list[i];
        for (size_t k = 0; m->id != id && !m->isreplica && k < m->n_peerurls; k++)
            buf_printf(out, ",%" PRIx64 "=%s", m->id, m->peerurls[k]);
    }
}

enum status cluster_add_learner(struct client *c, const struct host *host, bool is_replica, struct error *ret_error)
{
    struct buf request = {0};
    enum status st;

    wire_text(&request, PB_MEMBER_ADD_PEER_URLS, host->peer_url);
    wire_bool(&request, PB_MEMBER_ADD_IS_LEARNER, true);
    wire_bool(&request, PB_MEMBER_ADD_IS_REPLICA, is_replica);
    st = rpc_send(c, RPC_MEMBER_ADD, buf_slice(&request), ret_error);
    buf_fini(&request);
    if (st == ST_PEER_URL_EXISTS) /* an earlier attempt has succeeded after its timeout */
        return ST_OK;
    if (st == ST_TOO_MANY_LEARNERS)
        return error_set(ret_error, st,
                         "another machine has not finished joining; run raftctl join there again, or remove that learner with raftctl "
                         "member remove");
    if (st == ST_UNHEALTHY)
        return error_set(ret_error, st,
                         "too few members are running to add one safely; start the missing members or remove them (see raftctl status)");
    return st;
}

enum status cluster_move_member(struct client *c, const Etcdserverpb__Member *member, const struct host *host, struct error *ret_error)
{
    struct buf request = {0};
    enum status st;

    if (field_has_text(member->peerurls, member->n_peerurls, host->peer_url))
        return ST_OK;
    wire_uint(&request, PB_MEMBER_ID, member->id);
    wire_text(&request, PB_MEMBER_UPDATE_PEER_URLS, host->peer_url);
    st = rpc_send(c, RPC_MEMBER_UPDATE, buf_slice(&request), ret_error);
    buf_fini(&request);
    if (st == ST_PEER_URL_EXISTS)
        return error_set(ret_error, st, "another member is listed at %s; move or remove that member first", host->address);
    return st;
}
