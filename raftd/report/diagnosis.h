/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether a cluster is healthy, and if not, why and what to do. Pure. raftd runs it on the summaries of its peers. raftctl runs it
 * on the Status responses of servers that have no report.
 *
 * A report and everything that it points to live in one arena.
 */
#ifndef RAFTD_REPORT_DIAGNOSIS_H
#define RAFTD_REPORT_DIAGNOSIS_H

#include "proto/arena.h"
#include "proto/report.h"

/* The thresholds are those of the Prometheus rules. */
#define REPORT_LAG_ENTRIES_MAX 10000u
#define REPORT_AVAILABLE_BYTES_MIN (256ull * 1024u * 1024u) /* or a tenth of the quota, if that is less */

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
Raftfs__Problem *report_add_problem(struct arena *a, Raftfs__ClusterReport *r, const char *code, const char *severity, const char *message,
                                    const char *remedy);

/* Completes a report that has its reporter, alarms and members: sorts the members, and sets the leader, totals, problems and health. */
void report_diagnose(struct arena *a, Raftfs__ClusterReport *r);

#endif
