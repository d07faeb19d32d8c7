/* SPDX-License-Identifier: Apache-2.0 */
/* Which problems a cluster report has, without the names of members, directories and hosts. Pure. */
#ifndef PROTO_PROBLEM_SET_H
#define PROTO_PROBLEM_SET_H

#include "common/metrics.h"
#include "proto/problems.h"
#include "proto/report.pb-c.h"

struct problem_set {
    bool has[PROBLEM_COUNT][SEVERITY_COUNT];
};

/* Includes the problems of the report's directories. Leaves out the codes that this release does not know. */
struct problem_set problem_set_of(const Raftfs__ClusterReport *r);
/* Writes raftd_problem, with one series for each code and severity that a member can report. With NULL, it writes no series. */
void problem_set_write_metrics(const struct problem_set *set, struct metrics *out);

#endif
