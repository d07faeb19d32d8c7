/* SPDX-License-Identifier: Apache-2.0 */
/* Reads every record from disk once per --scrub-time, to find corruption early. */
#ifndef RAFTD_NODE_SERVICES_SCRUB_H
#define RAFTD_NODE_SERVICES_SCRUB_H

#include "common/scheduler.h"
#include "raftd/node/core/read_ahead.h"

struct scrub {
    struct task task;
    bool is_running;
    struct mvcc_hasher walk;
    struct read_ahead ahead;
};

/* Schedules the first pass, once. Each pass schedules the next. */
void scrub_on_tick(struct node *n);

#endif
