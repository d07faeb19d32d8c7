/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies a staged commit (proto/tree.proto). The log entry only names the chunks, so it is applied in batches like a tree move, and
 * the event loop runs in between (mvcc_rest):
 *
 * 1. Run the steps. Conditions read only the index. Writes are staged in the memtable, where no read and no condition sees them. A
 *    failure up to here changes nothing.
 * 2. Add the staged writes to the index.
 *
 * The result depends only on the current keys: not on history, on what has been flushed, or on the size of the batches.
 */
#ifndef RAFTD_STATE_KV_KV_COMMIT_H
#define RAFTD_STATE_KV_KV_COMMIT_H

#include "proto/tree.pb-c.h"
#include "raftd/state/kv/kv_prefetch.h"

struct kv_commit; /* a commit in progress */

/* Validates the request, but not its chunks. Fails with ST_BAD_ARGUMENT or ST_TOO_MANY_OPS. */
enum status kv_check_commit(const Raftfs__CommitRequest *r) MUST_CHECK;
/* List the accessed keys, check that they are readable, and collect the reads to prefetch, like their counterparts for transactions. */
void kv_commit_spans(const Raftfs__CommitRequest *r, kv_span_fn fn, void *arg);
enum status kv_foresee_commit(struct mvcc *store, const Raftfs__CommitRequest *r) MUST_CHECK;
void kv_prefetch_commit(struct kv_prefetch *f, const Raftfs__CommitRequest *r);

/*
 * Applies one batch. *commit must be NULL on the first call, and is NULL again after completion or failure. Otherwise call again with
 * the same request, after mvcc_rest. Fails with:
 *   ST_STALE: a required condition does not hold.
 *   ST_LEASE_NOT_FOUND: a chunk is missing.
 *   ST_BAD_ARGUMENT, ST_DUPLICATE_KEY: a chunk is malformed, leaves the directory, or writes a key again.
 *   ST_REQUEST_TOO_LARGE: the commit exceeds a limit of proto/staging.h, or has more than TXN_PARTS_MAX range conditions. The first
 *     condition on each whole directory does not count.
 *   ST_OVER_MEMORY, ST_NO_SPACE: the commit exceeds its budget (kv_budget.h).
 *   ST_CORRUPT, ST_IO: this member cannot read a record.
 */
enum status kv_apply_commit(struct mvcc *store, const struct kv_header *h, const Raftfs__CommitRequest *r, struct kv_commit **commit,
                            struct buf *out) MUST_CHECK;
void kv_commit_free(struct kv_commit *c); /* accepts NULL */

/* Returns the span of the keys below a directory, whose prefix ends with '/'. `end` holds the bytes of the span's end. */
struct mvcc_span kv_directory_span(struct slice directory, struct buf *end);
/* Returns whether the span holds only keys of the directory, or keys that have the permissions of those (attributes_owners). */
bool kv_span_is_in_directory(const struct mvcc_span *span, struct slice directory);

#endif
