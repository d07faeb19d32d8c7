/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rolls back changes that were not confirmed in time (proto/pending.h). The leader scans for expired pending keys, and proposes the
 * transaction stored in the value. That ordinary transaction is guarded by the key. So it runs at most once, even if several members
 * propose it, and never after a confirmation. A staged rollback is proposed as a commit with the same guard.
 *
 * The timeout counts from the key's commit time by the majority's clock, so it keeps running across leader changes and downtime.
 *
 * Keys are handled one at a time. Users take turns, each with its most overdue key, and the leader pauses after a rollback as a client
 * does after a heavy write (node_pause_ns). If a rollback is invalid or is rejected, only its key and its chunks are deleted.
 * raftd/state/auth/rollback_rules.h says what a rollback may do.
 */
#ifndef RAFTD_NODE_SERVICES_ROLLBACK_H
#define RAFTD_NODE_SERVICES_ROLLBACK_H

#include <stdbool.h>
#include <stdint.h>

#include "mvcc/mvcc.h"
#include "raftd/node/services/rollback_leases.h"

struct node;

/* What to propose for a key. A rejection leads to the next one. */
enum rollback_attempt {
    ROLLBACK_RUN,
    ROLLBACK_DISCARD_CHUNKS,
    ROLLBACK_DELETE_KEY,
    ROLLBACK_DELETE_LONG_KEY, /* without a guard, if a command cannot hold the key twice; no rollback can run under such a key */
};

struct due_rollback {
    struct buf key;      /* empty: none is due */
    mvcc_rev rev;        /* the mod revision of that key */
    uint64_t user;       /* the ID of its author; 0 for all clients that are not users */
    int64_t deadline_ns; /* by the wall clock */
    enum rollback_attempt attempt;
    const char *why; /* it cannot run; NULL for ROLLBACK_RUN, and once that has been reported */
    /* Expiring files: */
    struct rollback_leases leases; /* of the last proposal */
    unsigned lease_failures;       /* of such proposals */
    bool is_prelude;               /* the last proposal has only the expiring files of a staged rollback, and leaves the key */
    bool is_prelude_done;
};

struct rollback {
    int64_t next_ns;   /* the time of the next scan */
    bool is_in_flight; /* a proposal for `due` */
    struct due_rollback due;
    uint64_t scanned_changes;  /* state.pending_changes at the last scan */
    int64_t first_deadline_ns; /* the earliest one that it found, by the wall clock */
    uint64_t last_user;        /* whose turn was last */
    int64_t work_ns;           /* spent on finding, checking and applying `due`; the applier adds its part */
};

/* Returns when to call it again. */
int64_t rollback_on_tick(struct node *n);

#endif
