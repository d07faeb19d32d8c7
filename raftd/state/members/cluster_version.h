/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What all members of a cluster understand. Each program has a level, LEVEL_NOW; the one in force is part of the replicated state
 * (struct members), and nothing that a program below it does not know is written to the log, sent or applied.
 *
 * Raising it takes three steps, each of which the next one finds in the leader's table of members:
 *   1. a member publishes the highest level that its program knows, and again to each new leader, whose table may lack it: a program of
 *      level 0 drops it from every record;
 *   2. once all members have one, learners too, the leader closes its data directory to older programs and publishes that; the others
 *      do as it did (level_fn of node.h);
 *   3. once all have, it proposes COMMAND_LEVEL. That changes nothing if, since the leader looked, a member was added or published that it
 *      is not ready, or an operator asked for a way back.
 * So no program that does not know a level ever finds it in force, whenever members are replaced, stopped or killed; and what decides
 * about the entry is the same on all replicas, though their tables may differ: since they are closed all of them run newer programs.
 */
#ifndef RAFTD_STATE_MEMBERS_CLUSTER_VERSION_H
#define RAFTD_STATE_MEMBERS_CLUSTER_VERSION_H

#include "mvcc/mvcc.h"
#include "raftd/state/members/members.h"

/*
 * 0: release 0.1. No release has used 1 to 3; they behave like 0.
 * 4: release 0.2. Commands: COMMAND_LEVEL, moves, leases, compaction, users, principals and authors, and deltas in transactions.
 *    Transactions are validated as in etcd 3.7.1 (kv_writes.h). Commit times rise per key instead of over all keys (mvcc_outlast_all).
 *    Members send their version in the handshake, retry lost writes, compare clocks and run rollbacks. Segments are packed and may
 *    hold deltas.
 * 5: release 0.3. Lease owners, and shared locks that need only read permission.
 */
#define LEVEL_0_2 4u
#define LEVEL_0_3 5u
#define LEVEL_NOW LEVEL_0_3

/* Returns the store format that every program of this cluster version can read. */
static inline enum mvcc_format level_store_format(unsigned level)
{
    return level >= LEVEL_0_3 ? MVCC_FORMAT_0_3 : level >= LEVEL_0_2 ? MVCC_FORMAT_0_2 : MVCC_FORMAT_0_1;
}

/* Does an operator want it to stay as it is? */
bool version_is_held(const struct members *m);
/* Could a program below `level` still take the place of every member's? */
bool version_can_downgrade(const struct members *m, unsigned level);

#endif
