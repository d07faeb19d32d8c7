/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What was published until further notice is taken back in time (proto/pending.h). The leader looks for keys whose time is over, and proposes the
 * transaction in their value as one of its own. For the log it is a transaction like any other, and it only holds while its key is there: so it is
 * done once, whichever members had the same idea, and not after a confirmation.
 *
 * The time counts from when the key was written, by the clock that most members agree on: it goes on while leaders change and members are down.
 *
 * One key after the other. Where the transaction reaches beyond its directory, or would be refused, only the key goes: nobody waits behind it for ever.
 */
#ifndef RAFTD_NODE_SERVICES_ROLLBACK_H
#define RAFTD_NODE_SERVICES_ROLLBACK_H

#include <stdbool.h>
#include <stdint.h>

#include "mvcc/mvcc.h"

struct node;

struct rollback {
    int64_t next_ns;   /* of the next look */
    bool is_under_way; /* one at a time */
    mvcc_rev rev;      /* that it takes back */
};

/* Returns when it wants to be called next. */
int64_t rollback_on_tick(struct node *n);

#endif
