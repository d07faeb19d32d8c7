/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A transaction in two steps, for what is done between them (kv_move.h): what it comes to, and doing it. And what that has in common with one that
 * only reads (kv_txn_read.c).
 */
#ifndef RAFTD_NODE_COMMANDS_KV_TXN_H
#define RAFTD_NODE_COMMANDS_KV_TXN_H

#include "raftd/node/commands/kv.h"

/* Which way every transaction inside takes is decided on the state before the first change (etcd: compareToPath). */
#define KV_PATH_BYTES (TXN_PARTS_MAX / 8 + 1) /* every one inside is a part */
#define KV_PATH_MAX_TXNS (KV_PATH_BYTES * 8)

struct kv_path {
    uint8_t taken[KV_PATH_BYTES]; /* a bit a transaction, in the order of the walk */
    unsigned count, next;
    enum status answer; /* ST_OK, or why there is none: what is left is done without */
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

/* The next one's, in the same order. */
static inline bool kv_path_next(struct kv_path *path)
{
    unsigned at = path->next++;

    return path->taken[at / 8] >> at % 8 & 1;
}

/* Do the compares of the outermost one hold? */
static inline bool kv_path_succeeds(const struct kv_path *path)
{
    return path->taken[0] & 1;
}

/* Results as of kv_apply_txn. */
enum status kv_txn_evaluate(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r,
                         struct kv_path *ret_path) MUST_CHECK;
enum status kv_txn_execute(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r, struct kv_path *path,
                      struct buf *out) MUST_CHECK;

/*
 * etcd: a range alone takes every negative revision for the newest; inside a transaction it is held against the compacted
 * one, which is -1 until the first compaction.
 */
enum status kv_txn_check_rev(const struct mvcc *store, mvcc_rev rev) MUST_CHECK;

/* Field numbers of TxnResponse. */
enum { KV_TXN_HEADER = 1, KV_TXN_SUCCEEDED = 2, KV_TXN_RESPONSES = 3 };

#endif
