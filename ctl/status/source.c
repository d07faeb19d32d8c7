/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/status/source.h"

#include <errno.h>

#include "common/cleanup.h"
#include "common/secret.h"
#include "ctl/client/rpc.h"
#include "ctl/status/limited.h"
#include "fskeys/request.h"
#include "proto/field_numbers.h"
#include "proto/fields.h"
#include "proto/wire.h"
#include "raftd/report/diagnosis.h"
#include "raftd/report/hosts.h"

#define URL_TEXT_BYTES 320u
#define CREDENTIALS_OVERHEAD_BYTES 32u

void report_source_close(struct report_source *s)
{
    client_close(&s->client);
    survey_fini(&s->survey);
    s->client = (struct client){0};
    s->is_open = s->sends_password = false;
}

static enum status open_source(struct report_source *s, int64_t login_timeout_ns, struct error *ret_error)
{
    int64_t timeout_ns = s->conf.timeout_ns;
    enum status st;

    report_source_close(s);
    s->conf.counts_silence = false; /* the report must not wait for the transfers between members */
    s->conf.timeout_ns = login_timeout_ns < timeout_ns ? login_timeout_ns : timeout_ns;
    st = client_open(&s->client, &s->conf, ret_error);
    s->conf.timeout_ns = timeout_ns;
    if (!*s->conf.password && s->client.password.len && !strchr(s->conf.user, ':'))
        s->conf.password = (const char *)s->client.password.data; /* prompt only once */
    s->is_open = st == ST_OK;
    return st;
}

/* The login gets little time, because the report does not depend on it. */
static enum status open_without_quorum(struct report_source *s, struct error *ret_error)
{
    enum status st = open_source(s, s->conf.connect_timeout_ns, ret_error);

    if (st == ST_OK || !s->client.user.len || !status_has_rule(st, RETRY_LATER | RETRY_AFTER_JOIN))
        return st;
    s->is_open = s->sends_password = true;
    return ST_OK;
}

static enum status call_report(struct report_source *s, struct arena *a, Raftfs__ClusterReport **ret_report, struct error *ret_error)
{
    CLEANUP(secret_fini) struct buf request = {0};
    Raftfs__ClusterReport *report = NULL;
    enum status st;

    if (s->sends_password) {
        buf_reserve(&request, s->client.user.len + s->client.password.len + CREDENTIALS_OVERHEAD_BYTES); /* never reallocated */
        wire_bytes(&request, PB_AUTHENTICATE_NAME, s->client.user);
        wire_bytes(&request, PB_AUTHENTICATE_PASSWORD, s->client.password);
    }
    st = rpc_call(&s->client, RPC_REPORT, buf_slice(&request), a, &report, ret_error);
    if (st == ST_PERMISSION_DENIED) /* every user may get the report */
        error_set(ret_error, st, "permission denied: the name in the certificate is not a user; create it with raftctl user add");
    *ret_report = report;
    return st;
}

static enum status fetch(struct report_source *s, struct arena *a, Raftfs__ClusterReport **ret_report, struct error *ret_error)
{
    enum status st = s->is_open ? ST_OK : open_without_quorum(s, ret_error);

    if (st == ST_OK)
        st = call_report(s, a, ret_report, ret_error);
    if (st != ST_UNKNOWN_METHOD)
        return st;
    if (s->sends_password)
        RETURN_IF_ERROR(open_source(s, s->conf.timeout_ns, ret_error));
    return limited_report(&s->client, a, ret_report, ret_error);
}

/* Adds the hosts to a report that lacks them. The reads get little time, and are skipped when they would fail, to avoid a delay. */
static void check_hosts(struct report_source *s, struct arena *a, Raftfs__ClusterReport *r)
{
    int64_t timeout_ns = s->conf.timeout_ns;
    const Raftfs__MemberReport *reporter = report_find_member(r, r->reporter);
    struct error error = {0};

    if (*r->overall_health || !r->has_quorum || severity_of(r->health) == SEVERITY_CRITICAL || s->sends_password ||
        (reporter && report_is(reporter->role, ROLE_LEARNER)))
        return;
    s->conf.timeout_ns = s->conf.connect_timeout_ns < timeout_ns ? s->conf.connect_timeout_ns : timeout_ns;
    if (survey_update(&s->survey, &s->client, &error) != ST_OK)
        report_add_problem(a, r, PROBLEM_HOSTS_UNKNOWN, error.text);
    s->conf.timeout_ns = timeout_ns;
    r->directories = arena_alloc(a, (s->survey.count + 1) * sizeof(Raftfs__DirectoryReport *));
    for (r->n_directories = 0; r->n_directories < s->survey.count; r->n_directories++)
        r->directories[r->n_directories] = directory_copy(a, s->survey.directories[r->n_directories]);
}

/* raftd keeps the problems of hosts apart, so that clients do not take them for the cluster's. raftctl prints one list. */
static void list_host_problems(struct arena *a, Raftfs__ClusterReport *r)
{
    Raftfs__Problem **list = NULL;
    size_t count = 0;

    for (size_t i = 0; i < r->n_directories; i++)
        for (size_t j = 0; j < r->directories[i]->n_problems; j++) {
            list = field_grow(a, list, count);
            list[count++] = r->directories[i]->problems[j];
        }
    report_merge_problems(a, &r->problems, &r->n_problems, list, count);
}

/* After a restore, another endpoint may lead to a healthy cluster that does not know the first reporter. */
static bool supersedes(const Raftfs__ClusterReport *other, const Raftfs__ClusterReport *first)
{
    return other->has_quorum && report_is(other->cluster_id, first->cluster_id) && report_find_member(other, first->reporter);
}

/* A member without a quorum may only be cut off. Prefers the report of another endpoint that has a quorum. */
static void try_other_endpoints(const struct report_source *s, struct arena *a, Raftfs__ClusterReport **report)
{
    for (unsigned i = 0; i < s->client.endpoint_count && !(*report)->has_quorum; i++) {
        char url[URL_TEXT_BYTES];
        struct report_source other = {.conf = s->conf};
        Raftfs__ClusterReport *better = NULL;
        struct error ignored = {0};
        url_format(&s->client.endpoints[i], url, sizeof url);
        other.conf.endpoints = url;
        if (i != s->client.connected && endpoint_accepts(&other.conf) && fetch(&other, a, &better, &ignored) == ST_OK &&
            supersedes(better, *report)) {
            check_hosts(&other, a, better);
            *report = better;
        }
        report_source_close(&other);
    }
}

static Raftfs__ClusterReport *report_failure(const struct report_source *s, struct arena *a, const char *why)
{
    Raftfs__ClusterReport *r = report_new(a, clock_wall_ns() / NS_PER_S);

    if (s->client.channel && !grpc_channel_is_connected(s->client.channel)) {
        report_add_problem(a, r, PROBLEM_UNREACHABLE, why);
    } else if (s->client.quorum == QUORUM_LOST) {
        report_add_problem(a, r, PROBLEM_NO_QUORUM, why);
    } else {
        r->health = report_text(a, REPORT_HEALTH_UNKNOWN);
        report_add_problem(a, r, PROBLEM_NO_REPORT, why);
    }
    return r;
}

static void check_own_certificate(const struct client *c, struct arena *a, Raftfs__ClusterReport *r)
{
    int64_t expiry_s = c->channel ? grpc_channel_certificate_expiry_s(c->channel) : 0;
    CLEANUP(buf_fini) struct buf message = {0};

    if (!report_is_usual_expiry(r, expiry_s) && report_check_client_certificate(expiry_s, clock_wall_ns() / NS_PER_S, &message))
        report_add_problem(a, r, PROBLEM_CLIENT_CERTIFICATE, buf_text(&message));
}

enum status report_source_fetch(struct report_source *s, struct arena *a, Raftfs__ClusterReport **ret_report, struct error *ret_error)
{
    Raftfs__ClusterReport *report = NULL;
    struct error error = {0};
    bool was_open = s->is_open;
    enum status st;

    if (was_open)
        loop_run_once(s->client.loop, 0); /* updates the loop's clock, from which deadlines count */
    st = fetch(s, a, &report, &error);
    if (st != ST_OK && was_open) { /* the member may have stopped meanwhile, or the token may have expired */
        report_source_close(s);
        st = fetch(s, a, &report, &error);
    }
    if (st == ST_NOT_UNDERSTOOD)
        return error_set(ret_error, st, "%s", error.text);
    if (st == ST_OK) {
        check_hosts(s, a, report);
        try_other_endpoints(s, a, &report);
    }
    *ret_report = st == ST_OK ? report : report_failure(s, a, error.text);
    check_own_certificate(&s->client, a, *ret_report);
    list_host_problems(a, *ret_report);
    report_set_overall_health(a, *ret_report);
    if (st != ST_OK || (s->sends_password && report->has_quorum))
        report_source_close(s);
    return ST_OK;
}
