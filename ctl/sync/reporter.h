/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a host's report (ctl/rollout/report.h), and renews its lease whenever the client's event loop runs.
 *
 * Two running processes never share a report. While another one has the name, this one uses NAME~SUFFIX, and its report is ephemeral.
 */
#ifndef CTL_SYNC_REPORTER_H
#define CTL_SYNC_REPORTER_H

#include "ctl/rollout/report.h"

#define REPORTER_INSTANCE_LEN 16

/* Set the first five fields, zero the others, and call reporter_identify. */
struct reporter {
    struct client *client;
    struct slice prefix, host;
    int64_t ttl_s;
    bool is_ephemeral; /* the report itself is attached to the lease */
    char instance[REPORTER_INSTANCE_LEN + 1];
    struct buf alias;  /* the name in use while another process has `host`; otherwise empty */
    int64_t alive_rev; /* the mod revision that the alive key of `host` is expected to have */
    bool has_reported;
    int64_t lease;       /* 0: none, or it may have expired; the report must be sent again */
    uint64_t cluster_id; /* of the cluster that granted the lease */
    struct loop_timer timer;
    struct grpc_request *renewal;
};

/* Derives an identity from the boot and the state directory. It survives a restart of sync, and differs between clones of a machine. */
void reporter_identify(struct reporter *r, int state_fd);
/* Writes the report and waits. It also takes the name back if that has become free. */
enum status reporter_send(struct reporter *r, const struct report *report, struct error *ret_error) MUST_CHECK;
/* Returns the name of the last report. */
struct slice reporter_name(const struct reporter *r);
/* Stops the renewals, before the client is closed. The lease is left to expire, so that a quick restart does not show as an absence. */
void reporter_stop(struct reporter *r);

#endif
