/* SPDX-License-Identifier: Apache-2.0 */
/* Does a transaction write a key twice? It may not, but for etcd's exceptions: ST_DUPLICATE_KEY. Of one whose shape was checked. */
#ifndef RAFTD_NODE_COMMANDS_KV_WRITES_H
#define RAFTD_NODE_COMMANDS_KV_WRITES_H

#include "raftd/node/commands/kv.h"

/* As etcd 3.7.1. */
enum status kv_check_writes(const Etcdserverpb__TxnRequest *r) MUST_CHECK;
/* As programs below TXN_LEVEL. */
enum status kv_check_writes_legacy(const Etcdserverpb__TxnRequest *r) MUST_CHECK;

#endif
