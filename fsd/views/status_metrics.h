/* SPDX-License-Identifier: Apache-2.0 */
/* The content of .status/metrics.prom: the mount's metrics, for the textfile collector of Prometheus's node exporter. */
#ifndef FSD_VIEWS_STATUS_METRICS_H
#define FSD_VIEWS_STATUS_METRICS_H

#include "fsd/fs.h"

/* is_current: a linearizable read has just succeeded, and the watch has reached its revision. */
void status_metrics_append(const struct fs *fs, bool is_current, uint64_t age_s, struct buf *out);

#endif
