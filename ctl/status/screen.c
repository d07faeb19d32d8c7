/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/status/screen.h"

#include <ctype.h>
#include <inttypes.h>

#include "common/array.h"
#include "common/escape.h"
#include "common/units.h"
#include "ctl/client/table.h"

#define REPLICA_ROWS_MAX 4u
#define PENDING_ROWS_MAX 3u
#define HOST_PROBLEMS_MAX 5u
#define LABEL "%-14s"

static void append_member_name(const Raftfs__ClusterReport *r, const char *id, struct buf *out)
{
    const Raftfs__MemberReport *m = report_find_member(r, id);

    if (m)
        escape_name(slice_of_text(report_member_name(m)), out);
}

/* Subtracts times from a server, which may have any value. */
static int64_t seconds_between(int64_t from_s, int64_t to_s)
{
    return from_s >= 0 && to_s > from_s ? to_s - from_s : 0;
}

/* ---- the verdict and the problems ---- */

static void append_health(const char *health, struct buf *out)
{
    for (const char *c = health; isalpha((unsigned char)*c); c++)
        buf_append_byte(out, (uint8_t)toupper((unsigned char)*c));
}

static enum severity severity_of_hosts(const Raftfs__ClusterReport *r, bool counts_missing)
{
    for (size_t i = 0; i < r->n_problems; i++) /* the worst come first */
        if (*r->problems[i]->path && (counts_missing || !problem_is_of_missing_hosts(r->problems[i]->code)))
            return severity_of(r->problems[i]->severity);
    return SEVERITY_OK;
}

static void append_verdict(const Raftfs__ClusterReport *r, bool counts_missing, struct buf *out)
{
    enum severity hosts = severity_of_hosts(r, counts_missing);

    if (hosts > SEVERITY_NOTICE && hosts > severity_of(r->health)) {
        append_health(severity_name(hosts), out);
        buf_append_text(out, " on hosts; cluster ");
    }
    append_health(r->health, out);
    if (!r->n_members) {
        buf_append_text(out, ": no member returned a report\n");
        return;
    }
    buf_printf(out, ": %u of %u voters up, ", r->voters_up, r->voters);
    if (r->has_quorum) {
        buf_append_text(out, "leader ");
        append_member_name(r, r->leader, out);
        buf_printf(out, ", survives %u more failure%s\n", r->failures_tolerated, r->failures_tolerated == 1 ? "" : "s");
    } else {
        buf_append_text(out, r->voters_up > r->voters / 2 && !*r->leader ? "no leader\n" : "no quorum\n");
    }
}

static void append_problems(const Raftfs__ClusterReport *r, bool shows_all, struct buf *out)
{
    size_t host_problems = 0;

    if (r->n_problems)
        buf_append_byte(out, '\n');
    for (size_t i = 0; i < r->n_problems; i++) {
        if (!shows_all && *r->problems[i]->path && ++host_problems > HOST_PROBLEMS_MAX)
            continue;
        report_format_problem(r->problems[i], "\n    ", out);
        buf_append_byte(out, '\n');
    }
    if (host_problems > HOST_PROBLEMS_MAX)
        buf_printf(out, "and %zu more about hosts; --all lists them\n", host_problems - HOST_PROBLEMS_MAX);
    if (r->omitted_directories && r->n_directories && r->directories[r->n_directories - 1]->n_problems)
        buf_printf(out, "%u more directories do not fit into the report, and may have problems too\n", r->omitted_directories);
}

/* ---- the members ---- */

static bool is_replica(const Raftfs__MemberReport *m)
{
    return report_is(m->role, ROLE_REPLICA);
}

static const char *address_of(const Raftfs__MemberReport *m)
{
    const char *url = m->n_client_urls ? m->client_urls[0] : "-", *scheme_end = strstr(url, "://");

    return scheme_end ? scheme_end + strlen("://") : url;
}

static void add_row(struct table *t, const Raftfs__ClusterReport *r, const Raftfs__MemberReport *m)
{
    const Raftfs__MemberSummary *s = m->summary;

    table_add_text(t, slice_of_text(report_member_name(m)));
    table_add_text(t, slice_of_text(address_of(m)));
    table_add_text(t, slice_of_text(m->is_tiebreaker && report_is(m->role, ROLE_FOLLOWER) ? "tiebreaker" : m->role));
    table_add_text(t, slice_of_text(m->state));
    table_add_text(t, slice_of_text(s ? s->version : "-"));
    if (s || m->lag)
        table_add_number(t, (int64_t)m->lag);
    else
        table_add_unknown(t);
    table_add_text(t, slice_of_text(s ? units_format_size(s->store_bytes).text : "-"));
    table_add_text(t, slice_of_text(s && s->available_case ? units_format_size(s->available_bytes).text : "-"));
    table_add_text(t, slice_of_text(s && s->start_time ? units_format_seconds(seconds_between(s->start_time, r->time)).text : "-"));
}

struct replica_totals {
    unsigned count, up_count;
    uint64_t lag_max;
};

static struct replica_totals count_replicas(const Raftfs__ClusterReport *r)
{
    struct replica_totals totals = {0};

    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberReport *m = r->members[i];
        if (!is_replica(m))
            continue;
        totals.count++;
        totals.up_count += report_is(m->state, STATE_UP);
        if (m->lag > totals.lag_max)
            totals.lag_max = m->lag;
    }
    return totals;
}

/* Of many replicas, only the first few with a problem get a row. */
static void append_members(const Raftfs__ClusterReport *r, bool shows_all, struct buf *out)
{
    static const struct table_column columns[] = {
        {"NAME", NULL, false}, {"ADDRESS", NULL, false}, {"ROLE", NULL, false}, {"STATE", NULL, false}, {"VERSION", NULL, false},
        {"LAG", NULL, true},   {"SIZE", NULL, true},     {"FREE", NULL, true},  {"UPTIME", NULL, true},
    };
    struct replica_totals replicas = count_replicas(r);
    bool is_folded = !shows_all && replicas.count > REPLICA_ROWS_MAX;
    unsigned replica_rows = 0;
    struct table t;

    table_init(&t, columns, COUNT_OF(columns), false);
    for (size_t i = 0; i < r->n_members; i++) {
        const Raftfs__MemberReport *m = r->members[i];
        if (is_folded && is_replica(m) && (replica_rows == REPLICA_ROWS_MAX || severity_of(m->severity) < SEVERITY_WARNING))
            continue;
        replica_rows += is_replica(m);
        add_row(&t, r, m);
    }
    buf_append_byte(out, '\n');
    table_format(&t, out);
    table_fini(&t);
    buf_append_byte(out, '\n');
    if (replicas.count)
        buf_printf(out, LABEL "%u of %u up, largest lag %" PRIu64 "%s\n", "Replicas", replicas.up_count, replicas.count, replicas.lag_max,
                   is_folded ? "; --all lists them" : "");
}

/* ---- the cluster's other facts ---- */

static bool has_alarm(const Raftfs__ClusterReport *r, const char *type)
{
    bool has = report_has_text(r->alarms, r->n_alarms, type);

    for (size_t i = 0; i < r->n_members; i++)
        has |= report_has_text(r->members[i]->alarms, r->members[i]->n_alarms, type);
    return has;
}

static const char *list_alarms(const Raftfs__ClusterReport *r)
{
    bool is_corrupt = has_alarm(r, "CORRUPT");

    if (has_alarm(r, "NOSPACE"))
        return is_corrupt ? "NOSPACE, CORRUPT" : "NOSPACE";
    return is_corrupt ? "CORRUPT" : "none";
}

static void append_pending(const Raftfs__ClusterReport *r, bool shows_all, struct buf *out)
{
    size_t count = shows_all || r->n_pending <= PENDING_ROWS_MAX ? r->n_pending : PENDING_ROWS_MAX;

    if (!count)
        buf_printf(out, LABEL "%s\n", "Unconfirmed", r->is_limited ? "unknown" : "none");
    for (size_t i = 0; i < count; i++) {
        const Raftfs__PendingPublication *p = r->pending[i];
        buf_printf(out, LABEL, i ? "" : "Unconfirmed");
        report_append_escaped(p->path, out);
        buf_printf(out, " (revision %" PRId64 ") rolls back ", p->revision);
        if (p->rollback_time > r->time)
            buf_printf(out, "in %s", units_format_seconds(seconds_between(r->time, p->rollback_time)).text);
        else
            buf_append_text(out, "as soon as possible");
        buf_append_text(out, "; raftctl confirm keeps it\n");
    }
    if (count < r->n_pending)
        buf_printf(out, LABEL "and %zu more; --all lists them\n", "", r->n_pending - count);
}

static void append_facts(const Raftfs__ClusterReport *r, struct buf *out)
{
    bool is_complete = !r->is_limited;

    for (size_t i = 0; i < r->n_members; i++)
        is_complete &= r->members[i]->summary || is_replica(r->members[i]);
    buf_printf(out, LABEL, "Cluster");
    report_append_escaped(r->cluster_id, out);
    buf_printf(out, ", revision %" PRId64 ", term %" PRIu64 ", reported by ", r->revision, r->term);
    append_member_name(r, r->reporter, out);
    buf_printf(out, "\n" LABEL "%s\n", "Alarms", list_alarms(r));
    if (r->last_backup_time)
        buf_printf(out, LABEL "%s ago\n", "Last backup", units_format_seconds(seconds_between(r->last_backup_time, r->time)).text);
    else
        buf_printf(out, LABEL "%s\n", "Last backup", is_complete ? "none" : "unknown");
    if (r->certificate_expiry_time > r->time)
        buf_printf(out, LABEL "the first expires in %s\n", "Certificates",
                   units_format_seconds(seconds_between(r->time, r->certificate_expiry_time)).text);
    else if (r->certificate_expiry_time)
        buf_printf(out, LABEL "expired\n", "Certificates");
    else
        buf_printf(out, LABEL "%s\n", "Certificates", r->is_limited ? "unknown" : "none");
}

void screen_format(const Raftfs__ClusterReport *r, bool shows_all, bool counts_missing, struct buf *out)
{
    append_verdict(r, counts_missing, out);
    append_problems(r, shows_all, out);
    if (!r->n_members)
        return;
    append_members(r, shows_all, out);
    append_facts(r, out);
    append_pending(r, shows_all, out);
}
