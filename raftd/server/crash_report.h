/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names the log entry that raftd was applying when it aborted or got another fatal signal. Such an entry usually stops every member at
 * every start, and `raftctl snapshot salvage` needs its index and term. The process still ends with its signal, and with a core dump if
 * those are enabled.
 */
#ifndef RAFTD_SERVER_CRASH_REPORT_H
#define RAFTD_SERVER_CRASH_REPORT_H

#include "raftd/node/node.h"

/* Call it on the thread that applies entries. The arguments must stay valid until crash_report_stop. */
void crash_report_start(const struct node *n, const char *data_dir);
/* May be called without crash_report_start. */
void crash_report_stop(void);

#endif
