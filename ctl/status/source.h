/* SPDX-License-Identifier: Apache-2.0 */
/* Gets the cluster report for raftctl status, also without a quorum and from servers that have no such call. */
#ifndef CTL_STATUS_SOURCE_H
#define CTL_STATUS_SOURCE_H

#include "ctl/client/client.h"
#include "ctl/status/survey.h"
#include "proto/report.h"

/* Set `conf` and zero the rest. The connection stays open between reports. */
struct report_source {
    struct client_conf conf;
    /* private */
    struct client client;
    struct survey survey;
    bool is_open;
    bool sends_password; /* the login failed for lack of a quorum, so each request carries the password */
};

/*
 * Returns a report in the arena, whose problems include those of the hosts. If no member gives one, the report has a single problem that
 * says why. Fails only with ST_NOT_UNDERSTOOD, for invalid options.
 */
enum status report_source_fetch(struct report_source *s, struct arena *a, Raftfs__ClusterReport **ret_report,
                                struct error *ret_error) MUST_CHECK;
void report_source_close(struct report_source *s);

#endif
