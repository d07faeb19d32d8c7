/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the parts of the server to /metrics and the cluster report, and owns the listeners of --listen-metrics-urls. */
#ifndef RAFTD_SERVER_MONITORING_H
#define RAFTD_SERVER_MONITORING_H

#include "raftd/backup/backups.h"
#include "raftd/metrics/metrics_port.h"
#include "raftd/report/collector.h"
#include "raftd/server/certificates.h"
#include "raftd/server/client_transport.h"

struct monitoring {
    /* Set by the caller. */
    const struct client_transport *clients;
    const struct certificates *certificates;
    const struct backups *backups;

    struct process_metrics process;
    struct collector collector;
    struct metrics_port *port; /* NULL without --listen-metrics-urls */
};

/* Call it first, before the sandbox is set up. */
void monitoring_init(struct monitoring *m);
/* Begins to respond at --listen-metrics-urls. Call it once the certificates are loaded and the sandbox is set up. */
enum status monitoring_listen(struct monitoring *m, struct error *ret_error) MUST_CHECK;
/* Provides the metrics and the report to the API. Call it before the event loop first runs. */
void monitoring_start(struct monitoring *m);
/* Switches --listen-metrics-urls to the metrics and health checks of the running member. */
void monitoring_on_replayed(struct monitoring *m);
/* Call it before the client transport is closed. */
void monitoring_fini(struct monitoring *m);

#endif
