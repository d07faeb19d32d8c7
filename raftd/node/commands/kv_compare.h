/* SPDX-License-Identifier: Apache-2.0 */
/* A compare of a transaction, over one key or a range of them: it holds if it does for each. */
#ifndef RAFTD_NODE_COMMANDS_KV_COMPARE_H
#define RAFTD_NODE_COMMANDS_KV_COMPARE_H

#include <stdbool.h>

#include "mvcc/mvcc.h"
#include "proto/rpc.pb-c.h"

/* With what it was told so far. One without a compare holds. */
struct kv_compare_state {
    const Etcdserverpb__Compare *compare;
    bool fails, any;
};

/* The keys that it is to be told of, now. */
struct mvcc_query kv_compare_query(const Etcdserverpb__Compare *c);
/* An mvcc_emit_fn; false: it does not hold, whatever comes. */
bool kv_compare_key(const struct mvcc_kv *kv, void *comparing);
/* After all keys. */
bool kv_compare_holds(const struct kv_compare_state *c);

#endif
