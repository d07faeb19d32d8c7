/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The one check that every write and delete of every command passes before anything changes: puts, patches, moves, commits, rollbacks
 * and the end of a lease. It is the write_fn of struct kv_header from cluster version 6 on, and it judges the result of a write, not the
 * request:
 *
 *   size       From version 8 on, the key and the resulting value fit into state.record_bytes_max.
 *   authority  The command's user may write the key and, from version 8 on, may attach keys to its lease (rollback_rules.h for a rollback).
 *   form       A reserved key fits its row of proto/reserved.h. From version 8 on, that includes moved keys.
 *   limits     The leases, the index and the user's reserved keys have space for it.
 *
 * Only authority can reject a delete, so a key that an earlier version accepted can always be removed.
 *
 * As in etcd, the keys that a request names are also authorized beforehand, for all of its branches (commands/auth_commands.h). That
 * step alone decides on the reserved keys outside the tree, because their rules depend on the whole request.
 */
#ifndef RAFTD_STATE_AUTH_WRITE_GATE_H
#define RAFTD_STATE_AUTH_WRITE_GATE_H

#include "raftd/state/state.h"

/*
 * Checks a write of the command that is being applied, and charges it. `state` is the struct state. Fails with ST_RECORD_TOO_LARGE,
 * ST_PERMISSION_DENIED or ST_LIMIT, or like the functions of reserved_writes.h, rollback_check_write or index_growth_charge.
 */
enum status write_gate_check(void *state, const struct kv_write *w) MUST_CHECK;

#endif
