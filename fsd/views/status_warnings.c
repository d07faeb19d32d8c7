/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/status_warnings.h"

#include <errno.h>

void warnings_append(const Raftfs__ClusterReport *report, struct buf *out)
{
    for (size_t i = 0; i < report->n_problems; i++) {
        const Raftfs__Problem *p = report->problems[i];
        if (report_is(p->severity, SEVERITY_NOTICE) && !report_is(p->code, PROBLEM_LIMITED))
            continue;
        report_format_problem(p, ". ", out);
        buf_append_byte(out, '\n');
    }
}

void warnings_append_failure(enum status st, struct buf *out)
{
    if (st == ST_UNKNOWN_METHOD)
        buf_append_text(out, "notice " PROBLEM_LIMITED ": the store has no cluster report, which needs raftd 0.3.0 or later.");
    else if (st == ST_NO_LEADER)
        buf_append_text(out, "critical no_quorum: the mount cannot log in, which needs a quorum.");
    else if (status_errno(st) == EHOSTUNREACH || status_errno(st) == ETIMEDOUT)
        buf_append_text(out, "critical unreachable: no member responds to this mount.");
    else
        buf_printf(out, "warning no_report: %s.", status_text(st));
    buf_append_text(out, " Run raftctl status.\n");
}

void warnings_append_certificate(int64_t expiry_s, int64_t now_s, struct buf *out)
{
    struct buf message = {0};

    if (report_check_client_certificate(expiry_s, now_s, &message))
        buf_printf(out, SEVERITY_WARNING " " PROBLEM_CLIENT_CERTIFICATE ": %s. " REMEDY_CLIENT_CERTIFICATE "\n", buf_text(&message));
    buf_fini(&message);
}
