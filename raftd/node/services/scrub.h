/* SPDX-License-Identifier: Apache-2.0 */
/* Reads every record from disk once per --scrub-time, to find corruption early. */
#ifndef RAFTD_NODE_SERVICES_SCRUB_H
#define RAFTD_NODE_SERVICES_SCRUB_H

#include "raftd/node/core/read_ahead.h"

struct scrub {
    int64_t next_ns;
    bool is_running;
    struct mvcc_hasher walk;
    struct read_ahead ahead;
};

int64_t scrub_on_tick(struct node *n);

#endif
