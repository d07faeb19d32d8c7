/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Collects what a write will read from disk when it is applied, so that a worker thread can prefetch it (mvcc/store/prefetch.h). Both branches
 * of a transaction are included, because the choice may depend on data that is not in memory yet. The request need not be validated.
 */
#ifndef RAFTD_STATE_KV_KV_PREFETCH_H
#define RAFTD_STATE_KV_KV_PREFETCH_H

#include "mvcc/store/prefetch.h"
#include "raftd/state/kv/kv.h"

#define KV_PREFETCH_KEYS_MAX 65536 /* range keys visited per prefetch, which takes a few milliseconds */

/* Accumulates the reads of one or more requests. */
struct kv_prefetch {
    struct mvcc *store;
    bool for_change;   /* include what every member reads: compares, and overwritten or moved keys */
    bool for_response; /* include what only the responding member reads: ranges and prev_kv */
    bool only_spans;   /* skip single keys */
    int64_t keys_seen;
    struct mvcc_prefetch *fetch; /* the result; NULL if there is nothing to prefetch */
};

void kv_prefetch_query(struct kv_prefetch *f, struct mvcc_query q);
void kv_prefetch_put(struct kv_prefetch *f, const Etcdserverpb__PutRequest *r);
void kv_prefetch_delete(struct kv_prefetch *f, const Etcdserverpb__DeleteRangeRequest *r);
void kv_prefetch_txn(struct kv_prefetch *f, const Etcdserverpb__TxnRequest *r);

#endif
