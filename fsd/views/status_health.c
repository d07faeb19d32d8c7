/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/views/status_health.h"

#include <errno.h>

#include "common/escape.h"

/* Prefers an alarm, which stops writes, to the member's other complaints. Returns NULL if there is nothing to report. */
static const char *member_error(const Etcdserverpb__StatusResponse *status)
{
    const char *other = NULL;

    for (size_t i = 0; status && i < status->n_errors; i++) {
        const char *text = status->errors[i];
        if (strncmp(text, "memberID:", strlen("memberID:")) == 0 || strncmp(text, "alarm:", strlen("alarm:")) == 0)
            return text;
        if (!other && strcmp(text, status_text(ST_NO_LEADER)) != 0) /* the read that followed has found a leader */
            other = text;
    }
    return other;
}

static bool is_learner(const struct health_facts *f)
{
    if (f->request == ST_NOT_FOR_LEARNER || f->login == ST_NOT_FOR_LEARNER)
        return true;
    return f->status && f->status->islearner && !f->status->isreplica;
}

static const char *failure_cause(const struct health_facts *f)
{
    int error = status_errno(f->request);

    if (is_learner(f))
        return "learner";
    if (f->is_login_refused)
        return "not authenticated";
    if (f->is_login_pending)
        return "no quorum"; /* authentication needs one */
    if (error == EACCES || f->request == ST_AUTH_OLD_REVISION)
        return "not authenticated";
    if (f->request == ST_TOO_MANY_REQUESTS)
        return "overloaded";
    if (f->request == ST_CORRUPT_CLUSTER || f->request == ST_DAMAGED_HERE || f->request == ST_CORRUPT)
        return member_error(f->status) ? member_error(f->status) : status_text(f->request);
    if (error == ETIMEDOUT)
        return f->is_responding ? "no quorum" : "unreachable";
    return error == EHOSTUNREACH ? "unreachable" : status_text(f->request);
}

static const char *cause(const struct health_facts *f)
{
    bool is_all_denied = f->request == ST_PERMISSION_DENIED && !f->status && !f->is_user_found;

    if (f->request != ST_OK && f->request != ST_PERMISSION_DENIED)
        return failure_cause(f);
    if (f->is_user_unknown)
        return "unknown user";
    if (f->has_no_permission || is_all_denied)
        return "permission denied";
    if (member_error(f->status))
        return member_error(f->status);
    return f->is_behind ? "behind" : "ok";
}

void health_append(const struct health_facts *f, struct buf *out)
{
    escape_name(slice_of_text(f->is_connected ? cause(f) : "unreachable"), out);
    if (!f->is_connected && f->has_tls_failure) { /* the member is up, and a certificate is the cause */
        buf_append_text(out, ": ");
        escape_name(slice_of_text(f->connect_failures), out);
    }
    buf_append_byte(out, '\n');
}
