/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/status/limited.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/cleanup.h"
#include "ctl/client/rpc.h"
#include "fskeys/request.h"
#include "proto/rpc.pb-c.h"
#include "raftd/report/diagnosis.h"

bool endpoint_accepts(const struct client_conf *conf)
{
    struct client_conf anonymous = *conf;
    CLEANUP(client_close) struct client c = {0};
    struct error ignored = {0};

    anonymous.user = anonymous.password = anonymous.token = "";
    return client_open(&c, &anonymous, &ignored) == ST_OK && client_await_connection(&c, conf->connect_timeout_ns);
}

/* ---- from a Status response to a summary ---- */

static Raftfs__MemberReport *find_member(struct arena *a, const Raftfs__ClusterReport *r, uint64_t id)
{
    return report_find_member(r, report_id(a, id));
}

static const char *find_alarm_type(const char *text)
{
    if (strstr(text, "alarm:NOSPACE"))
        return "NOSPACE";
    return strstr(text, "alarm:CORRUPT") ? "CORRUPT" : NULL;
}

/* Every member lists all alarms, as "memberID:DECIMAL alarm:TYPE". Returns false for any other text. */
static bool take_alarm(struct arena *a, Raftfs__ClusterReport *r, const char *text)
{
    const char *type = find_alarm_type(text);
    const char *id = strstr(text, "memberID:");
    Raftfs__MemberReport *m = id ? find_member(a, r, strtoull(id + strlen("memberID:"), NULL, 10)) : NULL;
    char ***list = m ? &m->alarms : &r->alarms;
    size_t *count = m ? &m->n_alarms : &r->n_alarms;

    if (type && !report_has_text(*list, *count, type))
        report_append_text(a, list, count, type);
    return type;
}

static Raftfs__MemberSummary *summarize(struct arena *a, Raftfs__ClusterReport *r, const Etcdserverpb__StatusResponse *status)
{
    Raftfs__MemberSummary *s = report_new_summary(a);
    char version[64];

    snprintf(version, sizeof version, "API %s", status->version);
    s->version = report_text(a, version);
    s->leader = report_id(a, status->leader);
    s->term = status->raftterm;
    s->commit_index = status->raftindex;
    s->applied_index = status->raftappliedindex;
    s->revision = status->header ? status->header->revision : 0;
    s->store_bytes = status->dbsize > 0 ? (uint64_t)status->dbsize : 0;
    s->quota_bytes = status->dbsizequota > 0 ? (uint64_t)status->dbsizequota : 0;
    if (s->quota_bytes) {
        s->available_case = RAFTFS__MEMBER_SUMMARY__AVAILABLE_AVAILABLE_BYTES;
        s->available_bytes = s->quota_bytes > s->store_bytes ? s->quota_bytes - s->store_bytes : 0;
    }
    for (size_t i = 0; i < status->n_errors; i++) {
        char *text = status->errors[i];
        if (!take_alarm(a, r, text) && !report_is(text, status_text(ST_NO_LEADER)))
            report_append_text(a, &s->errors, &s->n_errors, text);
    }
    return s;
}

/* ---- querying the members ---- */

static enum status query_member(struct client *c, struct arena *a, Raftfs__ClusterReport *r, Raftfs__MemberReport *m,
                                struct error *ret_error)
{
    const Etcdserverpb__StatusResponse *status = NULL;

    RETURN_IF_ERROR(rpc_call(c, RPC_STATUS, slice_of(NULL, 0), a, &status, ret_error));
    if (!status->header || find_member(a, r, status->header->member_id) != m) /* the URL may lead to another member */
        return ST_OK;
    m->state = report_text(a, STATE_UP);
    m->summary = summarize(a, r, status);
    return ST_OK;
}

/* A loopback address that a remote member advertises would lead to this machine instead. */
static bool is_usable(const struct client *c, const char *text)
{
    const struct url *first = &c->endpoints[c->connected];
    struct error ignored;
    struct url url;

    return url_parse(text, &url, &ignored) == ST_OK && (url.tls || !first->tls) && (url_is_local(first) || !url_is_local(&url));
}

static void visit_member(const struct client *c, struct arena *a, Raftfs__ClusterReport *r, Raftfs__MemberReport *m)
{
    for (size_t i = 0; i < m->n_client_urls && !m->summary; i++) {
        struct client_conf conf = *c->conf;
        struct client other;
        struct error ignored = {0};
        bool accepts;
        conf.endpoints = m->client_urls[i];
        if (!is_usable(c, conf.endpoints))
            continue;
        accepts = endpoint_accepts(&conf);
        m->state = report_text(a, accepts ? STATE_UNKNOWN : STATE_UNREACHABLE);
        if (!accepts)
            continue;
        if (client_open(&other, &conf, &ignored) == ST_OK)
            (void)query_member(&other, a, r, m, &ignored);
        client_close(&other);
    }
}

static void add_members(struct arena *a, Raftfs__ClusterReport *r, const Etcdserverpb__MemberListResponse *list)
{
    for (size_t i = 0; i < list->n_members; i++) {
        const Etcdserverpb__Member *listed = list->members[i];
        Raftfs__MemberReport *m =
            report_add_member(a, r, listed->id, listed->name, listed->islearner ? ROLE_LEARNER : ROLE_FOLLOWER, STATE_UNKNOWN);
        m->peer_urls = listed->peerurls;
        m->n_peer_urls = listed->n_peerurls;
        m->client_urls = listed->clienturls;
        m->n_client_urls = listed->n_clienturls;
    }
}

enum status limited_report(struct client *c, struct arena *a, Raftfs__ClusterReport **ret_report, struct error *ret_error)
{
    Raftfs__ClusterReport *r = report_new(a, clock_wall_ns() / NS_PER_S);
    const Etcdserverpb__MemberListResponse *list = NULL;
    Raftfs__MemberReport *reporter;

    RETURN_IF_ERROR(rpc_call(c, RPC_MEMBERS, slice_of(NULL, 0), a, &list, ret_error));
    add_members(a, r, list);
    reporter = list->header ? find_member(a, r, list->header->member_id) : NULL;
    if (!reporter)
        return error_set(ret_error, ST_MEMBER_NOT_FOUND, "the endpoint is not in its own member list; give the client URL of a member");
    RETURN_IF_ERROR(query_member(c, a, r, reporter, ret_error));
    for (size_t i = 0; i < r->n_members; i++)
        visit_member(c, a, r, r->members[i]);
    r->cluster_id = report_id(a, list->header->cluster_id);
    r->reporter = reporter->id;
    r->is_limited = true;
    report_diagnose(a, r);
    *ret_report = r;
    return ST_OK;
}
