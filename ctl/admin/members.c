/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/admin/members.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "common/clock.h"
#include "ctl/client/retry.h"
#include "ctl/client/rpc.h"
#include "fskeys/request.h"
#include "proto/field_numbers.h"
#include "proto/wire.h"

#define ID_DIGITS_MAX 16
#define SETTLE_S 6u /* the cluster counts a member as running only when it has been connected for 5 s */

static int compare_members(const void *a, const void *b)
{
    const Etcdserverpb__Member *x = *(Etcdserverpb__Member *const *)a, *y = *(Etcdserverpb__Member *const *)b;
    int order = strcmp(x->name, y->name);

    return order ? order : (x->id > y->id) - (x->id < y->id);
}

enum status member_set_read(struct member_set *m, struct client *c, bool is_linearizable, struct error *ret_error)
{
    const Etcdserverpb__MemberListResponse *members = NULL;
    const Etcdserverpb__StatusResponse *status = NULL;
    CLEANUP(buf_fini) struct buf request = {0};

    *m = (struct member_set){0};
    arena_init(&m->arena);
    wire_bool(&request, PB_MEMBER_LIST_LINEARIZABLE, is_linearizable);
    RETURN_IF_ERROR(rpc_call(c, RPC_MEMBERS, buf_slice(&request), &m->arena, &members, ret_error));
    RETURN_IF_ERROR(rpc_call(c, RPC_STATUS, slice_of(NULL, 0), &m->arena, &status, ret_error));
    m->list = members->members;
    m->count = members->n_members;
    m->leader_id = status->leader;
    m->connected_id = status->header ? status->header->member_id : 0;
    if (m->count)
        qsort(m->list, m->count, sizeof(Etcdserverpb__Member *), compare_members);
    return ST_OK;
}

void member_set_fini(struct member_set *m)
{
    arena_fini(&m->arena);
}

static bool is_named(const Etcdserverpb__Member *member, const char *text)
{
    size_t len = strlen(text);
    bool is_id = len <= ID_DIGITS_MAX && strspn(text, "0123456789abcdefABCDEF") == len;

    return len && (strcmp(member->name, text) == 0 || (is_id && strtoull(text, NULL, 16) == member->id));
}

enum status member_set_find(const struct member_set *m, const char *name_or_id, const Etcdserverpb__Member **ret_member,
                            struct error *ret_error)
{
    const Etcdserverpb__Member *found = NULL;

    for (size_t i = 0; i < m->count; i++) {
        if (!is_named(m->list[i], name_or_id))
            continue;
        if (found)
            return error_set(ret_error, ST_BAD_ARGUMENT, "several members are named \"%s\"; give an ID from raftctl member list",
                             name_or_id);
        found = m->list[i];
    }
    if (!found)
        return error_set(ret_error, ST_MEMBER_NOT_FOUND, "no member has the name or ID \"%s\"; see raftctl member list", name_or_id);
    *ret_member = found;
    return ST_OK;
}

static enum status send_id(struct client *c, enum rpc_method method, uint64_t id, struct error *ret_error)
{
    CLEANUP(buf_fini) struct buf request = {0};

    wire_uint(&request, PB_MEMBER_ID, id);
    return rpc_send(c, method, buf_slice(&request), ret_error);
}

enum status member_remove(const struct member_set *m, struct client *c, const Etcdserverpb__Member *member, struct error *ret_error)
{
    size_t other_voters = 0;
    enum status st;

    for (size_t i = 0; i < m->count; i++)
        other_voters += m->list[i] != member && !m->list[i]->islearner;
    if (!other_voters)
        return error_set(ret_error, ST_BAD_ARGUMENT, "member %" PRIx64 " is the only voter and cannot be removed", member->id);
    for (unsigned retries = 0;; retries++) {
        st = send_id(c, RPC_MEMBER_REMOVE, member->id, ret_error);
        if (st != ST_UNHEALTHY || retries == SETTLE_S)
            break;
        retry_pause(c->loop, NS_PER_S);
    }
    if (st == ST_UNHEALTHY || st == ST_NOT_ENOUGH_STARTED)
        return error_set(ret_error, st,
                         "%s: without member %" PRIx64 " too few voters would be running; start or remove the failed members first",
                         status_text(st), member->id);
    return st;
}

/* Credentials that were given for TLS are never sent without it. */
static void list_client_urls(const Etcdserverpb__Member *member, const struct client *c, struct buf *out)
{
    for (size_t i = 0; i < member->n_clienturls; i++) {
        struct error ignored;
        struct url url;
        if (url_parse(member->clienturls[i], &url, &ignored) == ST_OK && (url.tls || !c->endpoints[c->connected].tls))
            buf_printf(out, "%s,", member->clienturls[i]);
    }
}

enum status voter_client_open(struct voter_client *v, const struct member_set *m, const struct client *c, uint64_t id,
                              struct error *ret_error)
{
    for (size_t i = 0; i < m->count; i++)
        if (id ? m->list[i]->id == id : !m->list[i]->islearner && m->list[i]->id != m->connected_id)
            list_client_urls(m->list[i], c, &v->urls);
    if (!buf_len(&v->urls))
        return error_set(ret_error, ST_UNREACHABLE, "it advertises no suitable client URL");
    buf_append_slice(&v->user, c->user);
    buf_append_slice(&v->password, c->password);
    v->conf = *c->conf;
    v->conf.endpoints = buf_text(&v->urls);
    if (c->password.len) { /* it may have been typed at a prompt */
        v->conf.user = buf_text(&v->user);
        v->conf.password = buf_text(&v->password);
    }
    return client_open(&v->client, &v->conf, ret_error);
}

void voter_client_close(struct voter_client *v)
{
    client_close(&v->client);
    buf_fini(&v->urls);
    buf_fini(&v->user);
    buf_fini(&v->password);
}

static enum status transfer_at_leader(const struct member_set *m, const struct client *c, uint64_t to, struct error *ret_error)
{
    CLEANUP(voter_client_close) struct voter_client leader = {0};
    struct error inner;
    enum status st = voter_client_open(&leader, m, c, m->leader_id, &inner);

    if (st == ST_OK)
        st = send_id(&leader.client, RPC_MOVE_LEADER, to, &inner);
    if (st == ST_OK)
        return ST_OK;
    if (!leader.client.channel || !grpc_channel_is_connected(leader.client.channel))
        return error_set(ret_error, st, "cannot reach the leader; give its client URL in --endpoints: %s", inner.text);
    *ret_error = inner;
    return st;
}

enum status member_transfer(const struct member_set *m, struct client *c, const Etcdserverpb__Member *to, struct error *ret_error)
{
    enum status st;

    if (to->islearner)
        return error_set(ret_error, ST_BAD_TRANSFEREE, "member %" PRIx64 " does not vote and cannot lead; choose a voter", to->id);
    if (!m->leader_id)
        return error_set(ret_error, ST_NO_LEADER, "the cluster has no leader; retry after the election");
    if (to->id == m->leader_id)
        return ST_OK;
    if (m->connected_id == m->leader_id)
        st = send_id(c, RPC_MOVE_LEADER, to->id, ret_error);
    else
        st = transfer_at_leader(m, c, to->id, ret_error);
    if (st == ST_TIMEOUT_TRANSFER)
        return error_set(ret_error, st, "%s: member %" PRIx64 " did not take over; check with raftctl status that it is up and has no lag",
                         status_text(st), to->id);
    return st;
}
