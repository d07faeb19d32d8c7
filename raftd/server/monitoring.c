/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/server/monitoring.h"

#include "common/clock.h"

static void write_backups(const struct backups *b, struct metrics *out)
{
    bool is_listing = b->has_job && !b->attempt_ns; /* the first job looks for the newest file, and sets newest_ns on its thread */

    if (!b->thread)
        return;
    metrics_gauge(out, "raftd_backup_interval_seconds", (double)b->interval_ns / NS_PER_S, "The value of --backup-interval.");
    metrics_gauge(out, "raftd_backup_failing", b->warning[0] != 0, "1 if the last backup failed, or the newest one is overdue.");
    if (!is_listing && b->newest_ns)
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

static void write_all(void *arg, struct metrics *out)
{
    const struct monitoring *m = arg;
    const struct node_owner *o = m->clients->owner;

    process_metrics_write(&m->process, out);
    member_metrics_write(o->node, o->files.wal, o->peers, &o->counters, out);
    write_backups(m->backups, out);
    write_certificates(m->certificates, out);
    api_write_watch_metrics(o->api, out);
    metrics_gauge(out, "raftd_client_connections_max", m->clients->conns_max, "The limit on client connections.");
}

void monitoring_init(struct monitoring *m)
{
    process_metrics_open(&m->process);
}

enum status monitoring_listen(struct monitoring *m, struct error *ret_error)
{
    const struct conf *conf = m->clients->owner->conf;
    struct tls_context *tls = NULL;
    enum status st;

    if (!conf->listen_metrics.count)
        return ST_OK;
    st = certificates_open_for_startup(m->certificates, conf, &tls, ret_error);
    return st == ST_OK ? metrics_port_open(&conf->listen_metrics, tls, &m->process, &m->port, ret_error) : st;
}

void monitoring_start(struct monitoring *m)
{
    api_set_metrics(m->clients->api, write_all, m);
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
    process_metrics_close(&m->process);
}
