/* SPDX-License-Identifier: Apache-2.0 */
/*
 * --listen-metrics-urls: serves /metrics, /health, /livez and /readyz, and nothing else. It has its own limit of METRICS_CONNS_MAX
 * connections, so probes get through while the client URLs are full.
 *
 * The main thread blocks while it joins, opens the store and replays the log. Until metrics_port_attach, a thread with its own event loop
 * therefore responds: the member is alive but not ready, and has only the metrics of its process.
 */
#ifndef RAFTD_METRICS_METRICS_PORT_H
#define RAFTD_METRICS_METRICS_PORT_H

#include "raftd/api/api.h"
#include "raftd/config/conf.h"
#include "raftd/metrics/process_metrics.h"

struct metrics_port;

/*
 * Listens, and starts the thread. Call it after the sandbox is set up, which threads inherit. `startup_tls` is needed for https URLs, and
 * is taken even on failure.
 */
enum status metrics_port_open(const struct conf_urls *urls, struct tls_context *startup_tls, const struct process_metrics *process,
                              struct metrics_port **ret_port, struct error *ret_error) MUST_CHECK;

/* The functions below do nothing if the port is NULL. */

/* Stops the thread, closes its connections, and serves from `loop` and `api` from now on. `tls` stays the caller's. */
void metrics_port_attach(struct metrics_port *p, struct loop *loop, struct api *api, struct tls_context *tls);
/* Sets whether the client URLs accept requests. /readyz fails while they do not. Ignored before metrics_port_attach. */
void metrics_port_set_serving(struct metrics_port *p, bool is_serving);
/* Call it before the API is freed. */
void metrics_port_close(struct metrics_port *p);

#endif
