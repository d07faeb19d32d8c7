/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Advances a kv_range through a read-only transaction: first over the ranges of its compares, which choose the branches, then over the
 * ranges of its operations. Private to kv_range.c; other code sees a single kv_range.
 */
#ifndef RAFTD_STATE_KV_KV_TXN_READ_H
#define RAFTD_STATE_KV_KV_TXN_READ_H

#include "raftd/state/kv/kv_range.h"

/*
 * Moves x to the next range after it has finished one. If none is left, x stays done and the response is complete. Fails like
 * kv_range_step.
 */
enum status kv_txn_read_advance(struct kv_range *x) MUST_CHECK;
/* Adds what the next step may read from disk to f, like kv_range_prefetch. */
struct mvcc_prefetch *kv_txn_read_prefetch(const struct kv_range *x, int64_t keys_max, struct mvcc_prefetch *f);

#endif
