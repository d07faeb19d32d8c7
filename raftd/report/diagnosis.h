/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether a cluster is healthy, and if not, why and what to do. Pure. raftd runs it on the summaries of its peers. raftctl runs it
 * on the Status responses of servers that have no report.
 */
#ifndef RAFTD_REPORT_DIAGNOSIS_H
#define RAFTD_REPORT_DIAGNOSIS_H

#include "proto/certificates.pb-c.h"
#include "proto/report.h"

/* The thresholds are those of the Prometheus rules. */
#define REPORT_LAG_ENTRIES_MAX 10000u
#define REPORT_AVAILABLE_BYTES_MIN (256ull * 1024u * 1024u) /* or a tenth of the quota, if that is less */

#define REPORT_CLOCK_SKEW_S_MAX 300

static inline bool machine_is_overdue(const Raftfs__MachineRecord *record, int64_t now_s)
{
    return record->overdue_s && now_s > record->overdue_s;
}

/* Adds a machine to the totals of a report that has all its members, and lists the machine if it has a problem. */
void report_check_machine(struct arena *a, Raftfs__ClusterReport *r, const char *name, const Raftfs__MachineRecord *record,
                          uint32_t removed_digest);
/* Completes a report that has its reporter, alarms and members: sorts the members, and sets the leader, totals, problems and health. */
void report_diagnose(struct arena *a, Raftfs__ClusterReport *r);

#endif
