/* SPDX-License-Identifier: Apache-2.0 */
/* The member list is read linearizably, so a member that was removed or cut off cannot bring back an old one. */
#include "ctl/setup/agent/member_link.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "common/log.h"
#include "ctl/client/rpc.h"
#include "ctl/setup/cluster/cluster.h"
#include "ctl/setup/machine/client_config.h"
#include "ctl/setup/machine/credentials.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define REMOTE_PROBE_NS (60 * NS_PER_S) /* the keep-alive of a machine without a member; a cluster may have thousands */
#define URL_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:/[]" /* root's shell may source the file */

/* ---- reading the members ---- */

void member_link_close(struct member_link *r)
{
    client_close(&r->client);
    r->client = (struct client){0};
}

bool member_link_is_connected(const struct member_link *r)
{
    return r->client.channel && grpc_channel_is_connected(r->client.channel);
}

/* Fails at once if the member refuses the connection, whereas a request would wait until its timeout. */
static enum status connect_to(struct member_link *r, const char *url, struct error *ret_error)
{
    if (member_link_is_connected(r) && strcmp(url, r->url) == 0)
        return ST_OK;
    member_link_close(r);
    snprintf(r->url, sizeof r->url, "%s", url);
    r->conf = cluster_client_conf(r->url, false);
    r->conf.allows_expired = true;
    r->conf.counts_silence = true; /* a member that receives a backlog is not stalled */
    r->conf.idle_probe_ns = r->local.is_configured ? 0 : REMOTE_PROBE_NS;
    RETURN_IF_ERROR(client_open(&r->client, &r->conf, ret_error));
    if (!client_await_connection(&r->client, r->conf.timeout_ns))
        return client_explain(&r->client, ST_UNREACHABLE, slice_of(NULL, 0), ret_error);
    return ST_OK;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp((*(Etcdserverpb__Member *const *)a)->name, (*(Etcdserverpb__Member *const *)b)->name);
}

/* Unlike member_set_read, it sends only a request that an expired certificate allows. The caller has initialized the arena. */
static enum status request_members(struct member_link *r, const char *url, struct member_set *members, struct error *ret_error)
{
    const Etcdserverpb__MemberListResponse *response = NULL;
    CLEANUP(buf_fini) struct buf request = {0};

    wire_bool(&request, PB_MEMBER_LIST_LINEARIZABLE, true);
    RETURN_IF_ERROR(connect_to(r, url, ret_error));
    RETURN_IF_ERROR(rpc_call(&r->client, RPC_MEMBERS, buf_slice(&request), &members->arena, &response, ret_error));
    members->list = response->members;
    members->count = response->n_members;
    members->connected_id = response->header ? response->header->member_id : 0;
    if (members->count)
        qsort(members->list, members->count, sizeof(Etcdserverpb__Member *), compare_names);
    return ST_OK;
}

static enum status read_members(struct member_link *r, const struct url *endpoint, struct member_set *members, struct error *ret_error)
{
    char url[sizeof r->url];
    enum status st;

    url_format(endpoint, url, sizeof url);
    st = request_members(r, url, members, ret_error);
    if (strcmp(url, HOST_LOCAL_URL) == 0)
        r->is_local_stalled = st != ST_OK && member_link_is_connected(r);
    if (st != ST_OK)
        member_link_close(r);
    return st;
}

/* The agent of a voter cannot read MACHINE_SERVER_DIR, and takes the member's name from the mount's certificate. */
static enum status read_local_member(struct member_link *r, struct error *ret_error)
{
    struct identity id;

    RETURN_IF_ERROR(member_config_read(&r->local, ret_error));
    if (r->local.is_configured || !credentials_read_identity(&id) || id.role != ROLE_VOTER)
        return ST_OK;
    r->local.is_configured = true;
    return host_parse(id.machine, NULL, &r->local.host, ret_error);
}

/* ---- choosing the endpoints ---- */

static void add_url(struct machine_endpoints *e, const char *text)
{
    struct error ignored;
    struct url url;

    if (!text[strspn(text, URL_CHARACTERS)] && url_parse(text, &url, &ignored) == ST_OK && url.tls && !url.is_unix)
        machine_endpoints_add(e, &url);
}

static bool is_local(const struct member_link *r, const struct member_set *members, const Etcdserverpb__Member *m)
{
    if (strcmp(r->url, HOST_LOCAL_URL) == 0) /* while it moves, its configuration and the list have different addresses */
        return m->id == members->connected_id;
    if (*m->name)
        return r->local.is_configured && strcmp(m->name, r->local.host.name) == 0;
    return r->local.is_configured && m->n_peerurls && strcmp(m->peerurls[0], r->local.host.peer_url) == 0;
}

/*
 * The order is: the local member, the one that has responded, the other voters, and learners, which are about to become voters. A
 * stalled local member comes last. A stopped one stays first, because a refused connection costs no time.
 */
enum rank { RANK_LOCAL, RANK_RESPONDER, RANK_VOTER, RANK_LEARNER, RANK_STALLED, RANK_UNUSED };

static enum rank rank_member(const struct member_link *r, const struct member_set *members, const Etcdserverpb__Member *m)
{
    if (is_local(r, members, m))
        return r->is_local_stalled ? RANK_STALLED : RANK_LOCAL;
    if (m->isreplica || !m->n_clienturls)
        return RANK_UNUSED;
    if (m->islearner)
        return RANK_LEARNER;
    return m->id == members->connected_id ? RANK_RESPONDER : RANK_VOTER;
}

static void choose_endpoints(const struct member_link *r, const struct member_set *members, struct machine_endpoints *chosen)
{
    for (enum rank rank = RANK_LOCAL; rank < RANK_UNUSED; rank++)
        for (size_t i = 0; i < members->count; i++) {
            const Etcdserverpb__Member *m = members->list[i];
            if (rank_member(r, members, m) == rank)
                add_url(chosen, is_local(r, members, m) ? HOST_LOCAL_URL : m->clienturls[0]);
        }
    if (!url_is_local(&r->client.endpoints[0]) || !chosen->count) /* the advertised URLs may be out of this machine's reach */
        add_url(chosen, r->url);
}

/* A request to that member would only wait for its timeout. */
static void postpone_current(struct member_link *r, struct machine_endpoints *candidates)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < candidates->count; i++) {
        char url[sizeof r->url];
        url_format(&candidates->list[i], url, sizeof url);
        if (strcmp(url, r->url) != 0)
            candidates->list[kept++] = candidates->list[i];
    }
    candidates->count = kept;
    add_url(candidates, r->url);
    r->is_local_stalled |= strcmp(r->url, HOST_LOCAL_URL) == 0;
    r->has_lost_leader = false;
}

static enum status find_endpoints(struct member_link *r, const struct machine_endpoints *stored, struct machine_endpoints *chosen,
                                  struct error *ret_error)
{
    struct machine_endpoints candidates = {0};
    CLEANUP(member_set_fini) struct member_set members = {0};
    enum status st = ST_UNREACHABLE;

    arena_init(&members.arena);
    if (r->hint || (r->local.is_configured && client_config_is_managed()))
        add_url(&candidates, r->hint ? r->hint : HOST_LOCAL_URL);
    for (unsigned i = 0; !r->hint && i < stored->count; i++)
        machine_endpoints_add(&candidates, &stored->list[i]);
    if (r->has_lost_leader)
        postpone_current(r, &candidates);
    for (unsigned i = 0; st != ST_OK && i < candidates.count; i++)
        st = read_members(r, &candidates.list[i], &members, ret_error);
    if (st != ST_OK && !r->hint) {
        struct error cause = *ret_error;
        return error_set(ret_error, st, "cannot list the members (if all have new addresses, run raftctl endpoints ADDRESS): %s",
                         cause.text);
    }
    RETURN_IF_ERROR(st);
    choose_endpoints(r, &members, chosen);
    return ST_OK;
}

/* ---- storing the endpoints ---- */

enum status member_link_refresh(struct member_link *r, enum endpoints_mode mode, struct error *ret_error)
{
    struct machine_endpoints stored, chosen = {0};
    bool is_managed, has_changed;

    RETURN_IF_ERROR(machine_endpoints_read(&stored, ret_error));
    is_managed = client_config_is_managed();
    if (!is_managed && mode == ENDPOINTS_COMMAND)
        return error_set(ret_error, ST_BAD_ARGUMENT,
                         CLIENT_DEFAULTS_FILE " is maintained by hand; to have it updated, add the line \"# Written by raftctl\"");
    RETURN_IF_ERROR(read_local_member(r, ret_error));
    RETURN_IF_ERROR(find_endpoints(r, &stored, &chosen, ret_error));
    machine_endpoints_format(chosen.list, chosen.count, &r->listed);
    if (!is_managed || mode == ENDPOINTS_CONNECT)
        return ST_OK;
    has_changed = !machine_endpoints_equal(&stored, &chosen);
    if (has_changed)
        RETURN_IF_ERROR(client_config_set_endpoints(&stored, buf_text(&r->listed), ret_error));
    if (mode == ENDPOINTS_COMMAND)
        puts(buf_text(&r->listed));
    else if (has_changed)
        log_notice("agent.endpoints_updated", "updated the endpoints: %s", buf_text(&r->listed));
    return ST_OK;
}

bool member_link_uses_fallback(const struct member_link *r)
{
    return r->local.is_configured && strcmp(r->url, HOST_LOCAL_URL) != 0 && client_config_is_managed();
}
