/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renames or exchanges whole trees of keys in one revision (proto/tree.proto). The log entry holds only the two names, however many
 * keys move, so it is applied in batches and the event loop runs in between (mvcc_rest):
 *
 * 1. Evaluate the accompanying transaction. If its compares fail, skip steps 2 and 3.
 * 2. Stage the deletes of all existing keys, then the puts of all new keys. A failure up to here changes nothing.
 * 3. Apply the staged changes.
 * 4. Execute the transaction's operations.
 *
 * A moved key is a new key with version 1. Its attributes (proto/attributes.h) are updated to match.
 */
#ifndef RAFTD_STATE_KV_KV_MOVE_H
#define RAFTD_STATE_KV_KV_MOVE_H

#include "proto/tree.pb-c.h"
#include "raftd/state/kv/kv_prefetch.h"

struct kv_move; /* a move in progress */

/* Validates the request and its transaction. Fails with ST_BAD_ARGUMENT if a name is invalid or lies inside the other. */
enum status kv_check_move(const Raftfs__MoveRequest *r, const struct kv_limits *limits) MUST_CHECK;
/* List the accessed keys, and check that they are readable, like their counterparts in kv.h. */
void kv_move_spans(const Raftfs__MoveRequest *r, kv_span_fn fn, void *arg);
enum status kv_foresee_move(struct mvcc *store, const Raftfs__MoveRequest *r) MUST_CHECK;
/* Collects the reads to prefetch (kv_prefetch.h). */
void kv_prefetch_move(struct kv_prefetch *f, const Raftfs__MoveRequest *r);

/*
 * Applies one batch. *move must be NULL on the first call, and is NULL again after completion or failure. Otherwise call again with
 * the same request, after mvcc_rest. Fails like kv_apply_txn, or with ST_MOVE_TOO_LARGE beyond MOVE_KEYS_MAX, MOVE_BYTES_MAX,
 * RECORD_BYTES_MAX, PROTO_PARTS_MAX in one attribute key, or the memory of its budget (kv_budget.h). Below cluster version 8, it can
 * also fail with ST_MOVE_OVERLAPS. A failure changes nothing.
 */
enum status kv_apply_move(struct mvcc *store, const struct kv_header *h, const Raftfs__MoveRequest *r, struct kv_move **move,
                          struct buf *out) MUST_CHECK;
void kv_move_free(struct kv_move *m); /* accepts NULL */

#endif
