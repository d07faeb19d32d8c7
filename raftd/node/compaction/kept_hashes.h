/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Of what a compacted revision saw its hash stays, in memory, for the last KEPT_HASHES_MAX compactions since the start (etcd: HashKV). So members can be
 * laid side by side at one revision although some of them have compacted it already.
 *
 * A hash is begun when its revision is compacted and made in slices; until it is there the index keeps what it needs. Space comes first: when history has
 * to give way it is let go, and no hash is made of a store above KEPT_HASH_STORE_BYTES_MAX. Nor of one whose values are much more than it stores:
 * each line that was appended to a long file counts as the whole file.
 */
#ifndef RAFTD_NODE_COMPACTION_KEPT_HASHES_H
#define RAFTD_NODE_COMPACTION_KEPT_HASHES_H

#include "common/limits.h"
#include "common/scheduler.h"
#include "raftd/node/core/read_ahead.h"

struct kept_hash {
    struct mvcc_hasher hasher; /* rev 0: none */
    mvcc_rev compact_rev;      /* up to where had been compacted before */
    int64_t compacted_ns;
    uint64_t value_bytes_max;
    struct mvcc_hold hold; /* until it is made */
};

struct kept_hashes {
    struct kept_hash list[KEPT_HASHES_MAX]; /* in any order */
    struct kept_hash *being_made;           /* the others wait */
    struct read_ahead ahead;
    struct task task;
};

/* That revision is compacted now. The hash was begun before. */
void kept_hashes_add(struct node *n, const struct mvcc_hasher *begun, mvcc_rev compact_rev);
/* What a compaction up to `rev` has left is still needed for one. */
bool kept_hashes_need(const struct node *n, mvcc_rev rev);
void kept_hashes_init(struct node *n);
void kept_hashes_fini(struct node *n);

#endif
