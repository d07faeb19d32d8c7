/* SPDX-License-Identifier: Apache-2.0 */
/* What raftctl needs besides proto/host_report.h to write and delete the reports of hosts. Pure. */
#ifndef CTL_ROLLOUT_HOSTS_REPORT_H
#define CTL_ROLLOUT_HOSTS_REPORT_H

#include "ctl/tree/listing.h"
#include "proto/host_report.h"

/* Parts of a report's error. The first precedes the paths of the local changes, and the second can follow them. */
#define REPORT_MODIFIED_TEXT "modified on the host: "
#define REPORT_WILL_REJECT_TEXT "; sync rejects the next revision unless you move the added files away"

/* Adds the deletion of a host's keys to a transaction. */
void report_add_deletes(struct slice prefix, struct slice host, struct buf *txn);
/* Sets the message for a denied access to the reports, with the command that grants it. Returns ST_PERMISSION_DENIED. */
enum status report_explain_denial(struct slice prefix, struct error *ret_error);

#endif
