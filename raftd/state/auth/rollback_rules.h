/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a stored rollback (proto/pending.h) may do. It may touch only the ordinary keys of its directory and their attributes.
 *
 * From LEVEL_0_4 on, it runs as the author of the pending key, and each write needs that user's current permission. Without the
 * permission, a write may only restore what the key was before the publication, and only if its file has not been written or deleted
 * since. So an unconfirmed publication is still rolled back after its author has been removed, but the author cannot leave other changes
 * behind. That needs the history from before the publication.
 */
#ifndef RAFTD_STATE_AUTH_ROLLBACK_RULES_H
#define RAFTD_STATE_AUTH_ROLLBACK_RULES_H

#include "proto/tree.pb-c.h"
#include "raftd/state/state.h"

/* Exactly one of the two is set. */
struct stored_rollback {
    Etcdserverpb__TxnRequest *txn;
    Raftfs__Chunks *chunks;
};

/* Decodes the value of a pending key into the arena. Returns false if it is malformed, or names a key that it may not touch. */
bool rollback_parse(const struct state *s, struct slice directory, struct slice value, struct arena *arena,
                    struct stored_rollback *ret_rollback);
/* Checks a write of a rollback by the rules of that cluster version. Fails with ST_RESERVED_KEY, ST_NOT_A_RESTORE, ST_CORRUPT or ST_IO. */
enum status rollback_check_write(const struct state *s, const struct principal *who, const struct kv_write *w) MUST_CHECK;

/* Calls fn for each well-formed pending key, without its value. After an unreadable record, fn has had the keys before it. */
typedef void (*pending_key_fn)(void *arg, const struct mvcc_kv *kv, struct slice directory, int64_t seconds);
enum status rollback_for_each(struct mvcc *store, pending_key_fn fn, void *arg);

#endif
