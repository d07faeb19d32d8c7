/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Notifies waiting clients while a slow transfer between members makes progress. The node extends its own timeout for such a transfer,
 * and the report lets raftfs and raftctl extend theirs. The timer runs only while a request can still be waiting.
 */
#ifndef RAFTD_API_CORE_PROGRESS_REPORTS_H
#define RAFTD_API_CORE_PROGRESS_REPORTS_H

#include "net/event/loop.h"

struct api;

struct progress_reports {
    struct loop_timer timer;
    int64_t request_ns; /* when the last request arrived */
    int64_t checked_ns; /* when the timer was set */
};

void progress_reports_init(struct api *a);
void progress_reports_fini(struct api *a);
void progress_reports_note_request(struct api *a);

#endif
