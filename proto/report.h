/* SPDX-License-Identifier: Apache-2.0 */
/* The values of the enumerated strings in the cluster report (report.proto), and the text form of a problem. */
#ifndef PROTO_REPORT_H
#define PROTO_REPORT_H

#include <stdbool.h>
#include <string.h>

#include "common/buf.h"
#include "common/clock.h"
#include "proto/report.pb-c.h"

/* A member waits for its peers for one election timeout, but not longer than this. */
#define REPORT_WAIT_NS_MAX (2 * NS_PER_S)
#define REPORT_CERTIFICATE_DAYS_MIN 14

#define HEALTH_OK "ok"
#define HEALTH_UNKNOWN "unknown"
#define SEVERITY_NOTICE "notice"
#define SEVERITY_WARNING "warning"   /* also a health */
#define SEVERITY_CRITICAL "critical" /* also a health */

#define ROLE_LEADER "leader"
#define ROLE_FOLLOWER "follower"
#define ROLE_LEARNER "learner"
#define ROLE_REPLICA "replica"

#define STATE_UP "up"
#define STATE_UNREACHABLE "unreachable"   /* there is no connection to it */
#define STATE_UNRESPONSIVE "unresponsive" /* there is a connection, but it did not respond in time */
#define STATE_UNSTARTED "unstarted"       /* it was added, and has never run */
#define STATE_UNKNOWN "unknown"           /* the reporter has no way to check it */

#define PROBLEM_LIMITED "limited"
/* The members cannot see this problem: a client adds it to the report. */
#define PROBLEM_CLIENT_CERTIFICATE "client_certificate"
#define REMEDY_CLIENT_CERTIFICATE "On a voter, run raftctl renew. Elsewhere, join with a new invitation, or install a new certificate."

static inline bool report_is(const char *field, const char *value)
{
    return strcmp(field, value) == 0;
}

/* Returns the member's name, or its ID before its first start. */
static inline const char *report_member_name(const Raftfs__MemberReport *m)
{
    return *m->name ? m->name : m->id;
}

bool report_has_text(char *const *list, size_t count, const char *text);
/* If the client's certificate has expired or expires soon, appends the message and returns true. expiry_s is 0 if there is none. */
bool report_check_client_certificate(int64_t expiry_s, int64_t now_s, struct buf *out);
/* Appends a field of a report, safe for a terminal. */
void report_append_escaped(const char *text, struct buf *out);
/* Appends "SEVERITY CODE: MESSAGE", the separator and the remedy. */
void report_format_problem(const Raftfs__Problem *p, const char *separator, struct buf *out);

#endif
