/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The key that marks a publication as pending confirmation. It lies outside every mount and is written in the same revision:
 *
 *     NUL pending: DIRECTORY NUL SECONDS       "\0pending:/app/\000300"
 *
 * Its value is a transaction that rolls the publication back. The cluster runs it if the key still exists SECONDS after it was
 * written (raftd/node/services/rollback.h). Writing the key needs write permission on the whole directory, and the transaction
 * cannot reach outside it (raftd/state/auth/rollback_rules.h).
 *
 * The transaction may name no lease in a put. So the nested transaction that restores an expiring file holds another one:
 *
 *     if lease(FILE) == LEASE then put FILE and its attributes, else delete what the publication has written
 *
 * The comparison never holds, because a publication writes no lease. The leader replaces it by the lease of the put if it can
 * (raftd/node/services/rollback_leases.h).
 *
 * A rollback that is too large for a transaction is staged, and the value is then a
 * raftfs.StagedRollback (proto/tree.proto). Pure.
 */
#ifndef PROTO_PENDING_H
#define PROTO_PENDING_H

#include <stdbool.h>
#include <stdint.h>

#include "common/buf.h"

#define PENDING_BEGIN "\0pending:"
#define PENDING_BEGIN_BYTES (sizeof PENDING_BEGIN - 1)
#define PENDING_SECONDS_MAX (365 * 24 * 3600)
#define PENDING_KEY_COPIES 5u /* of the key or its directory, at most, in the command that runs the rollback */
/* As a mod revision in a comparison, stands for the revision that wrote the pending key. */
#define PENDING_REV (-1)

/* Builds the key for a directory. `prefix` ends with '/'. */
void pending_key(struct slice prefix, int64_t seconds, struct buf *ret_key);
/* Builds the range [*ret_from, *ret_end) for a directory and its subdirectories. An empty prefix selects all pending keys. */
void pending_range(struct slice prefix, struct buf *ret_from, struct buf *ret_end);
/* Builds the range for a directory without its subdirectories. */
void pending_range_of_one(struct slice prefix, struct buf *ret_from, struct buf *ret_end);
/* Parses a pending key; *ret_prefix points into it. Returns false for any other key. */
bool pending_parse(struct slice key, struct slice *ret_prefix, int64_t *ret_seconds);

#endif
