/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/status_warnings.h"

#include <errno.h>
#include <string.h>

#include "common/cleanup.h"
#include "proto/problem_set.h"

#define RUN_STATUS "Run raftctl status."

static void append_line(enum problem_id id, const char *message, const char *remedy, struct buf *out)
{
    buf_printf(out, "%s %s: %s. %s\n", severity_name(problem_types[id].severity), problem_types[id].code, message, remedy);
}

/* Every local user can read the file, so it names no directory and no host. */
static void append_host_problems(const Raftfs__ClusterReport *report, struct buf *out)
{
    const struct problem_set set = problem_set_of(report);

    for (enum severity s = SEVERITY_CRITICAL; s > SEVERITY_NOTICE; s--)
        for (unsigned id = 0; id < PROBLEM_COUNT; id++) {
            const struct problem_type *type = &problem_types[id];
            if (type->scope == SCOPE_HOSTS && set.has[id][s] && !problem_is_of_missing_hosts(type->code))
                buf_printf(out, "%s %s: a directory %s %s of its hosts. " RUN_STATUS "\n", severity_name(s), type->code, type->title,
                           s > type->severity ? "all" : "some");
        }
}

void warnings_append(const Raftfs__ClusterReport *report, struct buf *out)
{
    for (size_t i = 0; i < report->n_problems; i++) {
        const Raftfs__Problem *p = report->problems[i];
        if (severity_of(p->severity) == SEVERITY_NOTICE && !report_is(p->code, problem_types[PROBLEM_LIMITED].code))
            continue;
        report_format_problem(p, ". ", out);
        buf_append_byte(out, '\n');
    }
    append_host_problems(report, out);
}

void warnings_append_failure(enum status st, struct buf *out)
{
    if (st == ST_UNKNOWN_METHOD)
        append_line(PROBLEM_LIMITED, "the store has no cluster report, which needs raftd", RUN_STATUS, out);
    else if (st == ST_NO_LEADER)
        append_line(PROBLEM_NO_QUORUM, "the mount cannot log in, which needs a quorum", RUN_STATUS, out);
    else if (status_errno(st) == EHOSTUNREACH || status_errno(st) == ETIMEDOUT)
        append_line(PROBLEM_UNREACHABLE, "no member responds to this mount", RUN_STATUS, out);
    else
        append_line(PROBLEM_NO_REPORT, status_text(st), RUN_STATUS, out);
}

void warnings_append_offline_cache(int error, struct buf *out)
{
    CLEANUP(buf_fini) struct buf message = {0};

    if (!error)
        return;
    buf_printf(&message, "this mount cannot save its offline cache: %s", strerror(error));
    append_line(PROBLEM_OFFLINE_CACHE, buf_text(&message), problem_types[PROBLEM_OFFLINE_CACHE].remedy, out);
}

void warnings_append_certificate(int64_t expiry_s, int64_t now_s, struct buf *out)
{
    CLEANUP(buf_fini) struct buf message = {0};

    if (report_check_client_certificate(expiry_s, now_s, &message))
        append_line(PROBLEM_CLIENT_CERTIFICATE, buf_text(&message), problem_types[PROBLEM_CLIENT_CERTIFICATE].remedy, out);
}
