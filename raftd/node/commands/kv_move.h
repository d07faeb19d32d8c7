/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whole trees of keys get another name in one revision, or exchange theirs (proto/tree.proto). What the log holds of it are two names, however
 * many keys there are; so it is applied in slices, between which others have their turn (mvcc_rest):
 *
 *     the transaction beside it is judged, and nothing else is done if its compares do not hold
 *     deletes of all that is there, then puts of all that will be, are staged: until here it can fail, and nothing has changed
 *     they are made
 *     the transaction's operations are done
 *
 * A moved key is a new one: it has version 1. Its attributes (proto/attributes.h) are told of that.
 */
#ifndef RAFTD_NODE_COMMANDS_KV_MOVE_H
#define RAFTD_NODE_COMMANDS_KV_MOVE_H

#include "proto/tree.pb-c.h"
#include "raftd/node/commands/kv_fetch.h"

struct kv_move; /* under way */

/* Is it well-formed? ST_BAD_ARGUMENT: a name is none, or in the other; else as of its transaction. */
enum status kv_check_move(const Raftfs__MoveRequest *r, const struct kv_limits *limits) MUST_CHECK;
/* kv.h */
void kv_move_spans(const Raftfs__MoveRequest *r, kv_span_fn fn, void *arg);
enum status kv_foresee_move(struct mvcc *store, const Raftfs__MoveRequest *r) MUST_CHECK;
/* kv_fetch.h */
void kv_prefetch_move(struct kv_prefetch *f, const Raftfs__MoveRequest *r);

/*
 * A slice. *move: NULL at first, and when it is done or has failed; else call again, with the same request, after a rest. Results as of
 * kv_apply_txn; ST_MOVE_TOO_LARGE: more than MOVE_KEYS_MAX or MOVE_BYTES_MAX, and nothing was done.
 */
enum status kv_apply_move(struct mvcc *store, const struct kv_header *h, const Raftfs__MoveRequest *r, struct arena *arena,
                          struct kv_move **move, struct buf *out) MUST_CHECK;
void kv_move_free(struct kv_move *m); /* NULL is fine */

#endif
