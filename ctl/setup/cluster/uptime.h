/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The fleet's uptime: the seconds during which the cluster has received reports from machines that only mount. raftctl user prune measures
 * silence by it. A signer advances it by the monotonic time for which it has seen it unchanged, so neither a wall clock nor a second signer
 * can make it run fast. It starts at 1. The calls block.
 */
#ifndef CTL_SETUP_CLUSTER_UPTIME_H
#define CTL_SETUP_CLUSTER_UPTIME_H

#include "ctl/certs/registry.h"

/* What one signer has seen. Initialize with zeros. */
struct uptime_meter {
    int64_t uptime_s;
    int64_t since_ns; /* monotonic */
};

enum status uptime_read(struct registry *r, int64_t *ret_uptime_s, struct error *ret_error) MUST_CHECK;
/* Accounts for a report, and updates m->uptime_s. */
enum status uptime_note_report(struct uptime_meter *m, struct client *c, struct error *ret_error) MUST_CHECK;

#endif
