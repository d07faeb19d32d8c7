/* SPDX-License-Identifier: Apache-2.0 */
/* Rejects a transaction that writes a key twice, with ST_DUPLICATE_KEY. The transaction's structure must already be validated. */
#ifndef RAFTD_STATE_KV_KV_WRITES_H
#define RAFTD_STATE_KV_KV_WRITES_H

#include "raftd/state/kv/kv.h"

/* Applies the rules of etcd 3.7.1, including its exceptions. */
enum status kv_check_writes(const Etcdserverpb__TxnRequest *r) MUST_CHECK;
/* As programs below TXN_LEVEL. */
enum status kv_check_writes_legacy(const Etcdserverpb__TxnRequest *r) MUST_CHECK;

#endif
