/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a host's report (ctl/rollout/report.h), and renews its lease whenever the client's event loop runs. */
#ifndef CTL_SYNC_REPORTER_H
#define CTL_SYNC_REPORTER_H

#include "ctl/rollout/report.h"

/* Set the first five fields, and zero the others. */
struct reporter {
    struct client *client;
    struct slice prefix, host;
    int64_t ttl_s;
    bool is_ephemeral;   /* the report itself is attached to the lease */
    int64_t lease;       /* 0: none, or it may have expired; the report must be sent again */
    uint64_t cluster_id; /* of the cluster that granted the lease */
    struct loop_timer timer;
    struct grpc_request *renewal;
};

/* Writes the report and waits. *ret_is_name_shared is true if another process has reported under this name since the last call. */
enum status reporter_send(struct reporter *r, const struct report *report, bool *ret_is_name_shared, struct error *ret_error) MUST_CHECK;
/* Stops the renewals, before the client is closed. The lease is left to expire, so that a quick restart does not show as an absence. */
void reporter_stop(struct reporter *r);

#endif
