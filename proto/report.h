/* SPDX-License-Identifier: Apache-2.0 */
/* Builds, searches and formats the cluster report (report.proto). A report and everything that it points to live in one arena. Pure. */
#ifndef PROTO_REPORT_H
#define PROTO_REPORT_H

#include <stdbool.h>
#include <string.h>

#include "common/buf.h"
#include "common/clock.h"
#include "proto/arena.h"
#include "proto/problems.h"
#include "proto/report.pb-c.h"

/* A member waits for its peers for one election timeout, but not longer than this. */
#define REPORT_WAIT_NS_MAX (2 * NS_PER_S)
#define REPORT_AGE_NS_MAX (300 * NS_PER_S)              /* an earlier result stands in for a late one, up to this age */
#define REPORT_CERTIFICATE_WARNING_S (14 * 24 * 3600LL) /* before a certificate expires */

#define REPORT_HEALTH_UNKNOWN "unknown" /* any other health is the name of a severity */

#define ROLE_LEADER "leader"
#define ROLE_FOLLOWER "follower"
#define ROLE_LEARNER "learner"
#define ROLE_REPLICA "replica"

#define STATE_UP "up"
#define STATE_UNREACHABLE "unreachable"   /* there is no connection to it */
#define STATE_UNRESPONSIVE "unresponsive" /* there is a connection, but it did not respond in time */
#define STATE_UNSTARTED "unstarted"       /* it was added, and has never run */
#define STATE_UNKNOWN "unknown"           /* the reporter has no way to check it */

/* ---- building a report ---- */

/* Copies a string into the arena. */
char *report_text(struct arena *a, const char *text);
/* Formats a member or cluster ID. 0 becomes the empty string. */
char *report_id(struct arena *a, uint64_t id);
/* Appends a copy of `text` to a repeated field. */
void report_append_text(struct arena *a, char ***list, size_t *count, const char *text);

/* Returns an empty report. `now_s` is Unix time. */
Raftfs__ClusterReport *report_new(struct arena *a, int64_t now_s);
/* Adds a member. Its role is ROLE_FOLLOWER for any voter, and its state is what the reporter has observed. */
Raftfs__MemberReport *report_add_member(struct arena *a, Raftfs__ClusterReport *r, uint64_t id, const char *name, const char *role,
                                        const char *state);
Raftfs__MemberSummary *report_new_summary(struct arena *a);
/* Returns a problem with the severity and the remedy of its type. */
Raftfs__Problem *report_new_problem(struct arena *a, enum problem_id id, const char *message);
/* Adds problems to a list, and keeps the worst first. The list may be part of a decoded message. */
void report_merge_problems(struct arena *a, Raftfs__Problem ***list, size_t *count, Raftfs__Problem *const *added, size_t added_count);
/* Adds a problem whose message is its title and the detail, and updates the health. */
Raftfs__Problem *report_add_problem(struct arena *a, Raftfs__ClusterReport *r, enum problem_id id, const char *detail);
/* Lowers a health to the given severity. A notice changes nothing, and an unknown health stays unknown unless the severity is critical. */
void report_worsen(struct arena *a, char **health, enum severity severity);
/* Sets overall_health from the health of the cluster and of the report's directories. */
void report_set_overall_health(struct arena *a, Raftfs__ClusterReport *r);

/* ---- reading a report ---- */

static inline bool report_is(const char *field, const char *value)
{
    return strcmp(field, value) == 0;
}

/* Returns the member's name, or its ID before its first start. */
static inline const char *report_member_name(const Raftfs__MemberReport *m)
{
    return *m->name ? m->name : m->id;
}

/* Returns whether a certificate lasts as long as those that are renewed on time. With short lifetimes, a near expiry is normal. */
static inline bool report_is_usual_expiry(const Raftfs__ClusterReport *r, int64_t expiry_s)
{
    return r->renewed_expiry_time && expiry_s >= r->renewed_expiry_time;
}

/* Returns the severity of the directory's worst problem. */
enum severity report_directory_severity(const Raftfs__DirectoryReport *d);
/* Returns NULL if no member has this ID. */
Raftfs__MemberReport *report_find_member(const Raftfs__ClusterReport *r, const char *id);
bool report_has_text(char *const *list, size_t count, const char *text);
/* If the client's certificate has expired or expires soon, appends the message and returns true. expiry_s is 0 if there is none. */
bool report_check_client_certificate(int64_t expiry_s, int64_t now_s, struct buf *out);
/* Appends a field of a report, safe for a terminal. */
void report_append_escaped(const char *text, struct buf *out);
/* Appends "SEVERITY CODE: MESSAGE", the separator and the remedy. */
void report_format_problem(const Raftfs__Problem *p, const char *separator, struct buf *out);

#endif
