/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What applying a write will read from the disk, so that it can be brought into memory beside the loop first (mvcc/fetch.h). Of a transaction both
 * branches count: which one it takes may depend on what is not in memory yet. A request need not have been checked.
 */
#ifndef RAFTD_NODE_COMMANDS_KV_FETCH_H
#define RAFTD_NODE_COMMANDS_KV_FETCH_H

#include "mvcc/fetch.h"
#include "raftd/node/commands/kv.h"

#define KV_PREFETCH_KEYS_MAX 65536 /* of spans, looked at for one fetch: a few milliseconds */

/* For one request or several. */
struct kv_prefetch {
    struct mvcc *store;
    bool for_change; /* what every member reads: compares, and what is overwritten or moved */
    bool for_response; /* what only the member reads that answers: ranges and prev_kv */
    bool only_spans; /* single keys are left out */
    int64_t keys_seen;
    struct mvcc_fetch *fetch; /* the result; NULL: nothing */
};

void kv_prefetch_query(struct kv_prefetch *f, struct mvcc_query q);
void kv_prefetch_put(struct kv_prefetch *f, const Etcdserverpb__PutRequest *r);
void kv_prefetch_delete(struct kv_prefetch *f, const Etcdserverpb__DeleteRangeRequest *r);
void kv_prefetch_txn(struct kv_prefetch *f, const Etcdserverpb__TxnRequest *r);

#endif
