/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Once per --scrub-time, reads the store from disk to find corruption early. It then replaces what only a start would read: a new
 * checkpoint takes the place of the log's files and of the saved leases.
 */
#ifndef RAFTD_NODE_SERVICES_SCRUB_H
#define RAFTD_NODE_SERVICES_SCRUB_H

#include "common/scheduler.h"
#include "mvcc/store/scrub.h"
#include "raftd/node/core/read_ahead.h"

struct scrub {
    struct task task;
    bool is_running;
    struct mvcc_scrub walk;
    struct read_ahead ahead;
};

/* Schedules the first pass, once. Each pass schedules the next. */
void scrub_on_tick(struct node *n);

#endif
