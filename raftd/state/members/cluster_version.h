/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cluster version, called `level` in code and formats. It is part of the replicated state (struct members). Each program supports
 * versions up to its LEVEL_NOW. No feature of a higher version than the cluster's is logged, sent or applied.
 *
 * A program only replays the versions below LEVEL_MIN. It marks its data directory for LEVEL_MIN when it opens it, refuses older peers, and
 * proposes that version as soon as it has published itself (version_upgrade.c). Writes wait for that entry. A command of a later version
 * will need such a wait too, because a new cluster passes through LEVEL_MIN.
 *
 * An upgrade beyond LEVEL_MIN has three steps. Each waits until the leader's member table shows the previous one:
 *   1. Each member publishes the highest version that it supports. It repeats that for each new leader, whose table may lack it.
 *   2. Once all members support a version, including learners, the leader locks older programs out of its data directory (level_fn in
 *      node.h) and publishes that it is ready. The other members follow.
 *   3. Once all are ready, the leader proposes COMMAND_LEVEL. The entry has no effect if, since the leader checked, a member was added
 *      or published that it is not ready, or an operator enabled a downgrade.
 * So no program ever meets a cluster version that it does not support, whenever members are replaced, stopped or killed. The member
 * tables may differ, but all replicas decide alike on the entry, because all of them run newer programs by then.
 * Each member then publishes its attributes once more, which makes the tables equal.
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
 * 5: release 0.3. Lease owners, shared locks that need only read permission, and replicas.
 *    Staged commits, the permissions of their keys, and values of the full 15 MiB.
 * 6: release 0.4. A limit on what one command writes, and the rules for reserved keys.
 * 7: release 0.5. Range deletes skip the certificate records, and a change of users ends only the logins that it concerns.
 *    Commands can carry ceilings for the growth of the index.
 * 8: release 0.6. Every write of a command passes one check of size, reserved keys, authority and lease.
 * 9: release 0.7. A key's time returns to the clock if it is far ahead (mvcc_correct_future_times).
 * 10: release 0.8. The key of a directory's records needs no lease, and its endless lease ends when the key is deleted.
 */
#define LEVEL_0_2 4u
#define LEVEL_0_3 5u
#define LEVEL_0_4 6u
#define LEVEL_0_5 7u
#define LEVEL_0_6 8u
#define LEVEL_0_7 9u
#define LEVEL_0_8 10u
#define LEVEL_MIN LEVEL_0_8
#define LEVEL_NOW LEVEL_0_8

/* Returns whether this program opens a data directory or a backup of that version. The simulator replaces it to pretend a later one. */
bool version_is_supported(unsigned level);

/* Returns whether an operator holds the cluster version at its current value. */
static inline bool version_is_held(const struct members *m)
{
    return m->hold.is_on && m->hold.level >= m->level;
}

/* Returns whether every member can still be downgraded to a program below `level`. */
static inline bool version_can_downgrade(const struct members *m, unsigned level)
{
    bool has = m->level < level;

    for (unsigned i = 0; i < m->count; i++)
        has = has && m->list[i].level_min < level;
    return has;
}

#endif
