/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/monitoring.h"

#include "common/cleanup.h"
#include "common/clock.h"
#include "raftd/state/members/machines.h"

/* Returns 0 if there is no backup. */
static int64_t newest_backup_ns(const struct backups *b)
{
    bool is_listing = b->has_job && !b->attempt_ns; /* the first job looks for the newest file, and sets newest_ns on its thread */

    return is_listing ? 0 : b->newest_ns;
}

/* ---- metrics ---- */

static void write_backups(const struct backups *b, struct metrics *out)
{
    if (!b->thread)
        return;
    metrics_gauge(out, "raftd_backup_interval_seconds", (double)b->interval_ns / NS_PER_S, "The value of --backup-interval.");
    metrics_gauge(out, "raftd_backup_failing", b->warning[0] != 0, "1 if the last backup failed, or the newest one is overdue.");
    if (newest_backup_ns(b))
        metrics_gauge(out, "raftd_backup_last_success_timestamp_seconds", (double)b->newest_ns / NS_PER_S,
                      "When the newest complete backup began, in Unix time.");
}

static void write_expiry(const struct tls_context *context, const char *use, struct metrics *out)
{
    int64_t own_s = 0, ca_s = 0;

    if (context)
        tls_context_get_expiry(context, &own_s, &ca_s);
    for (unsigned is_ca = 0; is_ca < 2; is_ca++) {
        int64_t end_s = is_ca ? ca_s : own_s;
        if (!end_s)
            continue;
        metrics_label_text(out, "file", is_ca ? "ca" : "cert");
        metrics_label_text(out, "use", use);
        metrics_sample(out, (double)end_s);
    }
}

static void write_certificates(const struct certificates *c, struct metrics *out)
{
    metrics_family(out, "raftd_certificate_expiry_timestamp_seconds", METRIC_GAUGE, "When a certificate in use expires, in Unix time.");
    write_expiry(c->clients, "client", out);
    write_expiry(c->peers, "peer", out);
    write_expiry(c->peer_dialer, "peer-client", out);
}

static void count_overdue(void *arg, const char *name, const Raftfs__MachineRecord *record)
{
    unsigned *count = arg;

    (void)name;
    *count += machine_is_overdue(record, clock_wall_ns() / NS_PER_S);
}

static void write_renewals(struct node *n, struct metrics *out)
{
    unsigned count = 0;

    if (node_refuses_reads(n))
        return;
    machines_for_each(node_store(n), count_overdue, &count);
    metrics_gauge(out, "raftd_certificate_renewals_failing", count, "Machines of the cluster whose certificates are overdue for renewal.");
}

static void write_all(void *arg, struct metrics *out)
{
    const struct monitoring *m = arg;
    const struct node_owner *o = m->clients->owner;

    process_metrics_write(&m->process, out);
    member_metrics_write(o->node, o->files.wal, o->peers, &o->counters, out);
    metrics_family(out, "etcd_disk_backend_commit_duration_seconds", METRIC_HISTOGRAM, "Latency of flushing one batch to a segment.");
    metrics_histogram(out, &o->work.flush_batches, &histogram_disk_scale);
    write_backups(m->backups, out);
    write_certificates(m->certificates, out);
    write_renewals(o->node, out);
    api_write_watch_metrics(o->api, out);
    memory_guard_write_metrics(&m->clients->guard, out);
    metrics_gauge(out, "raftd_client_connections_max", m->clients->conns_max, "The limit on client connections.");
}

/* ---- the cluster report ---- */

static void note_expiry(const struct tls_context *context, int64_t *earliest_s)
{
    int64_t ends_s[2] = {0};

    if (context)
        tls_context_get_expiry(context, &ends_s[0], &ends_s[1]);
    for (unsigned i = 0; i < 2; i++)
        if (ends_s[i] && (!*earliest_s || ends_s[i] < *earliest_s))
            *earliest_s = ends_s[i];
}

static void summarize(void *arg, struct arena *a, Raftfs__MemberSummary *s)
{
    const struct monitoring *m = arg;
    const struct node_owner *o = m->clients->owner;
    CLEANUP(buf_fini) struct buf error = {0};

    s->quota_bytes = o->conf->flags.quota_bytes > 0 ? (uint64_t)o->conf->flags.quota_bytes : 0;
    s->start_time = m->process.started_ns / NS_PER_S;
    s->is_disk_stalled = o->counters.is_disk_stalled;
    s->forces_new_cluster = o->conf->flags.force_new_cluster;
    s->lacks_signer = api_lacks_signer(o->api);
    s->has_backups = m->backups->thread != NULL;
    s->last_backup_time = newest_backup_ns(m->backups) / NS_PER_S;
    s->backup_error = report_text(a, m->backups->warning);
    note_expiry(m->certificates->clients, &s->certificate_expiry_time);
    note_expiry(m->certificates->peers, &s->certificate_expiry_time);
    note_expiry(m->certificates->peer_dialer, &s->certificate_expiry_time);
    if (api_describe_errors(o->api, &error))
        report_append_text(a, &s->errors, &s->n_errors, buf_text(&error));
}

static void on_report(void *arg, Raftfs__ClusterReport *report)
{
    const struct monitoring *m = arg;

    api_on_report(m->clients->api, report);
}

static void on_report_requested(void *arg)
{
    struct monitoring *m = arg;

    collector_request(&m->collector, on_report, m);
}

/* ---- lifetime ---- */

void monitoring_init(struct monitoring *m)
{
    process_metrics_open(&m->process);
}

enum status monitoring_listen(struct monitoring *m, struct error *ret_error)
{
    const struct conf *conf = m->clients->owner->conf;
    struct tls_context *tls = NULL;

    if (!conf->listen_metrics.count)
        return ST_OK;
    RETURN_IF_ERROR(certificates_open_for_startup(m->certificates, conf, &tls, ret_error));
    return metrics_port_open(&conf->listen_metrics, tls, &m->process, &m->port, ret_error);
}

void monitoring_start(struct monitoring *m)
{
    const struct node_owner *o = m->clients->owner;

    api_set_metrics(m->clients->api, write_all, m);
    m->collector = (struct collector){.loop = o->loop, .node = o->node, .peers = o->peers, .summarize_fn = summarize, .arg = m};
    collector_init(&m->collector);
    api_set_reporter(m->clients->api, on_report_requested, m);
}

void monitoring_on_replayed(struct monitoring *m)
{
    const struct node_owner *o = m->clients->owner;

    metrics_port_attach(m->port, o->loop, o->api, m->certificates->clients);
}

void monitoring_fini(struct monitoring *m)
{
    metrics_port_close(m->port);
    m->port = NULL;
    collector_fini(&m->collector);
    process_metrics_close(&m->process);
}
