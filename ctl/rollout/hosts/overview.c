/* SPDX-License-Identifier: Apache-2.0 */
#include "ctl/rollout/hosts/overview.h"

#include <inttypes.h>

#include "common/array.h"
#include "common/metrics.h"
#include "common/units.h"
#include "ctl/client/table.h"
#include "ctl/tree/path.h"
#include "proto/certificates.h"

#define HEALTH_COLUMN 2
#define SIGNER_COLUMN 6
#define USER_COLUMN 9

static int64_t soak_left_s(const struct overview *o)
{
    return o->rollout && o->rollout->progress.soak_end_s > o->now_s ? o->rollout->progress.soak_end_s - o->now_s : 0;
}

static const char *label_of(const struct overview *o, const struct host *h)
{
    return report_label(&h->report, report_state(&h->report, h->is_alive, o->tree));
}

static void add_text_if(struct table *t, bool is_known, struct slice text)
{
    if (is_known)
        table_add_escaped(t, text);
    else
        table_add_unknown(t);
}

static void add_number_if(struct table *t, bool is_known, int64_t number)
{
    if (is_known)
        table_add_number(t, number);
    else
        table_add_unknown(t);
}

static void add_row(struct table *t, const struct overview *o, const struct host *h)
{
    const struct report *r = &h->report;
    const struct plan_progress p = o->rollout ? o->rollout->progress : (struct plan_progress){0};
    struct slice error = r->error.len || t->is_json ? r->error : r->health_error;

    table_add_text(t, h->name);
    table_add_text(t, slice_of_text(label_of(o, h)));
    add_text_if(t, r->health != HEALTH_UNKNOWN && h->is_alive, slice_of_text(health_name(r->health)));
    table_add_bool(t, h->is_alive);
    add_number_if(t, r->rev != 0, r->rev);
    table_add_bool(t, r->verifies);
    add_text_if(t, r->verifies && (r->signer.len || !t->is_json), r->signer.len ? r->signer : slice_of_text("(none)"));
    if (r->time_s > 0 && r->time_s <= UINT32_MAX)
        table_add_time(t, r->time_s);
    else
        table_add_unknown(t);
    table_add_escaped(t, r->dir);
    if (h->user.len)
        table_add_text(t, h->user);
    else
        table_add_unknown(t);
    add_text_if(t, error.len > 0, error);
    add_text_if(t, r->health_error.len > 0, r->health_error);
    add_number_if(t, o->rollout != NULL, p.wave);
    add_number_if(t, o->rollout != NULL, p.wave_count);
    add_number_if(t, o->rollout != NULL, soak_left_s(o));
    add_text_if(t, o->rollout != NULL, o->rollout ? o->rollout->plan.by : slice_of(NULL, 0));
}

static void append_progress(const struct overview *o, struct buf *out)
{
    const struct plan_progress *p = &o->rollout->progress;

    buf_append_byte(out, '\n');
    buf_append_slice(out, o->rollout->plan.by);
    buf_append_text(out, o->rollout->plan.is_check_only ? " is checking " : " is rolling out ");
    buf_append_slice(out, o->rollout->plan.what);
    if (p->wave)
        buf_printf(out, ": wave %" PRId64 " of %" PRId64 ", %" PRId64 " of %" PRId64 " hosts", p->wave, p->wave_count, p->admitted_count,
                   p->host_count);
    else
        buf_append_text(out, ": the hosts check the candidate");
    if (soak_left_s(o))
        buf_printf(out, ", soaking, %s left", units_format_seconds(soak_left_s(o)).text);
    if (o->rollout->is_abandoned) {
        buf_append_text(out, "\nThat publisher is gone. ");
        stored_plan_advise_abort(o->rollout, o->prefix, out);
    }
    buf_append_byte(out, '\n');
}

/* Returns whether the host is a machine whose user does not follow from its name, as in a group. */
static bool needs_user(const struct host *h)
{
    struct slice machine = h->user, name = h->name;

    if (memchr(name.data, '~', name.len))
        return h->user.len > 0;
    return slice_strip_prefix(&machine, slice_of_text(CERT_USER_BEGIN)) && !slice_equal(machine, slice_cut_at(&name, ':'));
}

/* Without health commands, signatures and such machines, the table has only the basic columns, which scripts rely on. */
void overview_table(const struct overview *o, bool is_json, struct buf *out)
{
    struct table_column columns[] = {
        {"HOST", "host", false},        {"STATE", "state", false}, {NULL, "health", false},    {NULL, "alive", false},
        {"REVISION", "revision", true}, {NULL, "verifies", false}, {NULL, "signer", false},    {"REPORTED", "reported", false},
        {"DIR", "dir", false},          {NULL, "user", false},     {"ERROR", "error", false},  {NULL, "health_error", false},
        {NULL, "wave", false},          {NULL, "waves", false},    {NULL, "soak_left", false}, {NULL, "publisher", false},
    };
    struct table t;

    for (size_t i = 0; i < o->fleet->count; i++) {
        if (o->fleet->hosts[i].report.health != HEALTH_UNKNOWN)
            columns[HEALTH_COLUMN].heading = "HEALTH";
        if (o->fleet->hosts[i].report.verifies)
            columns[SIGNER_COLUMN].heading = "SIGNER";
        if (needs_user(&o->fleet->hosts[i]))
            columns[USER_COLUMN].heading = "USER";
    }
    table_init(&t, columns, COUNT_OF(columns), is_json);
    for (size_t i = 0; i < o->fleet->count; i++)
        add_row(&t, o, &o->fleet->hosts[i]);
    table_format(&t, out);
    table_fini(&t);
    if (o->rollout && !is_json)
        append_progress(o, out);
}

void overview_metrics(const struct overview *o, struct buf *out)
{
    static const char *const labels[] = {"applied", "candidate", "pending", "rejected", "modified", "missing"};
    const struct host *hosts = o->fleet->hosts, *end = hosts + o->fleet->count;
    const struct plan_progress p = o->rollout ? o->rollout->progress : (struct plan_progress){0};
    struct metrics m = {0};

    metrics_label(&m, "path", prefix_without_slash(o->prefix));
    metrics_share_labels(&m);
    metrics_family(&m, "raftfs_rollout_hosts", METRIC_GAUGE, "Hosts that sync the directory, by state.");
    for (size_t i = 0; i < COUNT_OF(labels); i++) {
        size_t count = 0;
        for (const struct host *h = hosts; h < end; h++)
            count += strcmp(label_of(o, h), labels[i]) == 0;
        metrics_label_text(&m, "state", labels[i]);
        metrics_sample(&m, (double)count);
    }
    metrics_family(&m, "raftfs_rollout_host_healthy", METRIC_GAUGE, "Whether the health command of a running host succeeds.");
    for (const struct host *h = hosts; h < end; h++)
        if (h->is_alive && h->report.health != HEALTH_UNKNOWN) {
            metrics_label(&m, "host", h->name);
            metrics_sample(&m, h->report.health == HEALTH_OK);
        }
    metrics_gauge(&m, "raftfs_rollout_wave", (double)p.wave, "The current wave, or 0 without a rollout in waves.");
    metrics_gauge(&m, "raftfs_rollout_waves", (double)p.wave_count, "The number of waves of the rollout.");
    metrics_gauge(&m, "raftfs_rollout_admitted_hosts", (double)p.admitted_count, "Hosts in this wave and the earlier ones.");
    metrics_gauge(&m, "raftfs_rollout_soak_remaining_seconds", (double)soak_left_s(o), "Time until the soak of this wave ends.");
    buf_append_slice(out, buf_slice(&m.text));
    metrics_fini(&m);
}
