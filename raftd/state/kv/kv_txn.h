/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies a transaction in two phases, evaluation and execution, so that a tree move (kv_move.h) can run between them. Also declares
 * what read-only transactions (kv_txn_read.c) share with writing ones.
 */
#ifndef RAFTD_STATE_KV_KV_TXN_H
#define RAFTD_STATE_KV_KV_TXN_H

#include "raftd/state/kv/kv.h"

/* The branch of every nested transaction is chosen on the state before the first write (etcd: compareToPath). */
#define KV_PATH_BYTES (TXN_PARTS_MAX / 8 + 1) /* each nested transaction counts as one part */
#define KV_PATH_MAX_TXNS (KV_PATH_BYTES * 8)

struct kv_path {
    uint8_t taken[KV_PATH_BYTES]; /* one bit per transaction, in depth-first order */
    unsigned count, next;
    bool has_patch;
    struct kv_budget budget; /* what the evaluation has left */
    uint64_t range_bytes;    /* read by its ranges during the apply */
    enum status answer;      /* ST_OK, or why no response can be built; the remaining operations then run without one */
};

static inline enum status kv_path_add(struct kv_path *path, bool succeeds)
{
    if (path->count == KV_PATH_MAX_TXNS)
        return ST_TOO_MANY_OPS;
    if (succeeds)
        path->taken[path->count / 8] |= (uint8_t)(1u << path->count % 8);
    path->count++;
    return ST_OK;
}

/* Returns the branch of the next transaction, in the order of kv_path_add. */
static inline bool kv_path_next(struct kv_path *path)
{
    unsigned at = path->next++;

    return path->taken[at / 8] >> at % 8 & 1;
}

/* Returns whether the compares of the outermost transaction hold. */
static inline bool kv_path_succeeds(const struct kv_path *path)
{
    return path->taken[0] & 1;
}

/* Evaluate the compares, then execute the chosen branches. Both fail like kv_apply_txn. */
enum status kv_txn_evaluate(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r,
                            struct kv_path *ret_path) MUST_CHECK;
enum status kv_txn_execute(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r, struct kv_path *path,
                           struct buf *out) MUST_CHECK;

/*
 * Validates the revision of a range inside a transaction. In etcd, a standalone range treats any negative revision as the newest.
 * Inside a transaction it is compared with the compacted revision, which is -1 until the first compaction.
 */
enum status kv_txn_check_rev(const struct mvcc *store, mvcc_rev rev) MUST_CHECK;

/* Field numbers of TxnResponse. */
enum { KV_TXN_HEADER = 1, KV_TXN_SUCCEEDED = 2, KV_TXN_RESPONSES = 3 };

#endif
