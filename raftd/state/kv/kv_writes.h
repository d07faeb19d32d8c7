/* SPDX-License-Identifier: Apache-2.0 */
/* Rejects a transaction that writes a key twice, with ST_DUPLICATE_KEY. The transaction's structure must already be validated. */
#ifndef RAFTD_STATE_KV_KV_WRITES_H
#define RAFTD_STATE_KV_KV_WRITES_H

#include "raftd/state/kv/kv_txn.h"

/* Applies the rules of etcd 3.7.1, including its exceptions. */
enum status kv_check_writes(const Etcdserverpb__TxnRequest *r) MUST_CHECK;
/* As programs below TXN_LEVEL. */
enum status kv_check_writes_legacy(const Etcdserverpb__TxnRequest *r) MUST_CHECK;
/*
 * Rejects a patch on the chosen path whose key lies in one of the `replaced` spans, or in an earlier delete that etcd's rules allow. The
 * patch was checked against the value before the command, and would be applied to another one.
 */
enum status kv_check_patches(const Etcdserverpb__TxnRequest *r, const struct kv_path *path, const struct mvcc_span *replaced,
                             size_t count) MUST_CHECK;

#endif
