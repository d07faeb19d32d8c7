/* SPDX-License-Identifier: Apache-2.0 */
/* What raftctl needs besides proto/host_report.h to write and delete the reports of hosts. Pure. */
#ifndef CTL_ROLLOUT_HOSTS_REPORT_H
#define CTL_ROLLOUT_HOSTS_REPORT_H

#include "ctl/tree/listing.h"
#include "proto/host_report.h"

/* Adds the deletion of a host's keys to a transaction. */
void report_add_deletes(struct slice prefix, struct slice host, struct buf *txn);
/* Sets the message for a denied access to the reports, with the command that grants it. Returns ST_PERMISSION_DENIED. */
enum status report_explain_denial(struct slice prefix, struct error *ret_error);

#endif
