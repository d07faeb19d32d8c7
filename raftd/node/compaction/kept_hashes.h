/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the hashes of the last KEPT_HASHES_MAX compacted revisions in memory (etcd: HashKV), so that members can be compared at a
 * revision that some have already compacted.
 *
 * A hash starts when its revision is compacted, and is computed in batches. The index keeps the history that it needs until then. A
 * hash is abandoned under space pressure, and is not computed for a store larger than KEPT_HASH_STORE_BYTES_MAX. It is also abandoned
 * if the values are much larger than the store: each edit inside a long file counts as the whole file.
 */
#ifndef RAFTD_NODE_COMPACTION_KEPT_HASHES_H
#define RAFTD_NODE_COMPACTION_KEPT_HASHES_H

#include "common/limits.h"
#include "common/scheduler.h"
#include "raftd/node/core/read_ahead.h"

struct kept_hash {
    struct mvcc_hasher hasher; /* rev is 0 if the slot is free */
    mvcc_rev compact_rev;      /* the compact revision before this compaction */
    int64_t compacted_ns;
    uint64_t value_bytes_max;
    struct mvcc_hold hold; /* until the hash is complete */
};

struct kept_hashes {
    struct kept_hash list[KEPT_HASHES_MAX]; /* in any order */
    struct kept_hash *current;              /* one hash is computed at a time */
    struct read_ahead ahead;
    struct task task;
};

/* Queues the hash of a revision that was just compacted. `begun` was started before the compaction. */
void kept_hashes_add(struct node *n, const struct mvcc_hasher *begun, mvcc_rev compact_rev);
/* Returns whether an unfinished hash still needs history up to `rev`. */
bool kept_hashes_need(const struct node *n, mvcc_rev rev);
void kept_hashes_init(struct node *n);
void kept_hashes_fini(struct node *n);

#endif
