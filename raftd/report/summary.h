/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a member's summary that its node knows. It needs no transport, so the simulator uses it too. */
#ifndef RAFTD_REPORT_SUMMARY_H
#define RAFTD_REPORT_SUMMARY_H

#include "proto/report.h"
#include "raftd/node/node.h"

/* A leader's summary lists the members that have responded to it within an election timeout. */
Raftfs__MemberSummary *summary_of_node(struct node *n, struct arena *a);

#endif
