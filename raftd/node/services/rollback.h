/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rolls back changes that were not confirmed in time (proto/pending.h). The leader scans for expired pending keys, and proposes the
 * transaction stored in the value. That ordinary transaction is guarded by the key. So it runs at most once, even if several members
 * propose it, and never after a confirmation. A staged rollback is proposed as a commit with the same guard.
 *
 * The timeout counts from the key's commit time by the majority's clock, so it keeps running across leader changes and downtime.
 *
 * Keys are handled one at a time. If a transaction leaves its directory or would fail, only the key is deleted, so that it cannot
 * block the others.
 */
#ifndef RAFTD_NODE_SERVICES_ROLLBACK_H
#define RAFTD_NODE_SERVICES_ROLLBACK_H

#include <stdbool.h>
#include <stdint.h>

#include "mvcc/mvcc.h"

struct node;

struct rollback {
    int64_t next_ns;       /* the time of the next scan */
    bool is_in_flight;     /* a proposal is in flight */
    struct buf key;        /* the pending key of the last proposal */
    mvcc_rev rev;          /* the mod revision of that key */
    enum status rejection; /* why that proposal was rejected, or ST_OK */
};

void rollback_fini(struct node *n);
/* Returns when to call it again. */
int64_t rollback_on_tick(struct node *n);

#endif
