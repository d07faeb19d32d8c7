/* SPDX-License-Identifier: Apache-2.0 */
/*
 * How a kv_range goes from one range of its transaction to the next. First to those of all compares, which tell the way that the transaction takes, and
 * then to what is answered. For kv_range.c; others see one kv_range.
 */
#ifndef RAFTD_NODE_COMMANDS_KV_TXN_READ_H
#define RAFTD_NODE_COMMANDS_KV_TXN_READ_H

#include "raftd/node/commands/kv_range.h"

/* What it was at is read: x begins with what comes then. If nothing does it stays done, and the answer is whole. As kv_range_step. */
enum status kv_txn_read_advance(struct kv_range *x) MUST_CHECK;
/* As kv_range_prefetch. */
struct mvcc_fetch *kv_txn_read_prefetch(const struct kv_range *x, int64_t keys_max, struct mvcc_fetch *f);

#endif
