/* SPDX-License-Identifier: Apache-2.0 */
/* The content of .status/warnings: one line for each problem of the cluster report, and nothing if the cluster is healthy. Pure. */
#ifndef FSD_VIEWS_STATUS_WARNINGS_H
#define FSD_VIEWS_STATUS_WARNINGS_H

#include "common/status.h"
#include "proto/report.h"

/* Omits notices, except the one that says that the report is limited. */
void warnings_append(const Raftfs__ClusterReport *report, struct buf *out);
/* Appends the line for a request that failed with `st`. ST_NO_LEADER stands for a login that waits for a quorum. */
void warnings_append_failure(enum status st, struct buf *out);
/* Appends a line if the mount's certificate has expired or expires soon. */
void warnings_append_certificate(int64_t expiry_s, int64_t now_s, struct buf *out);
/* Appends a line about the errno that keeps the offline cache from being saved, unless it is 0. */
void warnings_append_offline_cache(int error, struct buf *out);

#endif
