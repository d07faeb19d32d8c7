/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Evaluates one compare of a transaction. A compare over a range holds if it holds for every key in the range. If no key exists, a value
 * compare fails and the other targets count as 0.
 */
#ifndef RAFTD_STATE_KV_KV_COMPARE_H
#define RAFTD_STATE_KV_KV_COMPARE_H

#include <stdbool.h>

#include "mvcc/mvcc.h"
#include "proto/rpc.pb-c.h"

/* The result over the keys seen so far. A zeroed state counts as true. */
struct kv_compare_state {
    const Etcdserverpb__Compare *compare;
    bool fails; /* a key has failed the compare */
    bool any;   /* a key has been seen */
};

/* Returns the query for the keys to pass to kv_compare_key, at the current revision. */
struct mvcc_query kv_compare_query(const Etcdserverpb__Compare *c);
/* Evaluates one key, as an mvcc_emit_fn for a struct kv_compare_state. Returns false once the compare has failed. */
bool kv_compare_key(const struct mvcc_kv *kv, void *comparing);
/* Returns the result after the last key. */
bool kv_compare_holds(const struct kv_compare_state *c);

#endif
