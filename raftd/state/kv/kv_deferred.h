/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Defers the long parts of a write's response: the ranges in its transaction, and the previous values of its deletes and puts. While
 * the entry is applied, these reads share the budget of one batch. Each read beyond it leaves a gap in the response. The gaps are
 * filled afterwards, in batches, from the revision before the write or from the write's own revision.
 *
 * One of these two revisions shows what the range would have seen, unless the transaction writes into its span both before and after
 * it. Such a range is read at once. So are previous values that an earlier write of the same transaction may have changed.
 *
 *     header.deferred = &deferred;
 *     st = kv_apply_txn(store, &header, request, &response);
 *     mvcc_end(store);
 *     if (st == ST_OK && deferred.gap_count) {
 *         kv_range_init_deferred(&x, &deferred, buf_slice(&response), &out);
 *         ...call kv_range_keep(&x) before the next entry is applied, then step x like any kv_range...
 *     }
 *     kv_deferred_clear(&deferred);
 */
#ifndef RAFTD_STATE_KV_KV_DEFERRED_H
#define RAFTD_STATE_KV_KV_DEFERRED_H

#include "raftd/state/kv/kv.h"

struct kv_range;

/* A zeroed struct has no gaps. */
struct kv_deferred {
    const Etcdserverpb__TxnRequest *txn; /* the transaction being applied; NULL for a delete */
    bool succeeds;                       /* its compares hold */
    int64_t keys_read;                   /* keys read for the response during the apply */
    uint64_t bytes_read;                 /* their size, including keys that a filter dropped */
    struct kv_gap *gaps;
    size_t gap_count, gap_cap;
    struct kv_frame *frames; /* the protobuf messages that contain gaps */
    size_t frame_count, frame_cap;
    /* Used while the gaps are filled: */
    size_t filling;  /* index of the current gap */
    struct buf rest; /* the part of the response after that gap */
};

/* Frees all gaps and zeroes the struct. */
void kv_deferred_clear(struct kv_deferred *deferred);

/* ---- during the apply; if deferred is NULL, everything is read at once ---- */

/* Starts a write with a fresh budget. txn is NULL for a delete. */
void kv_deferred_begin(struct kv_deferred *deferred, const Etcdserverpb__TxnRequest *txn, bool succeeds);
/* Returns whether the write, whose response is in out, has used up its budget. */
bool kv_deferred_over_budget(const struct kv_deferred *deferred, const struct kv_header *h, const struct buf *out);
/*
 * Appends the result of x to out, or leaves a gap for the remainder. Takes ownership of x. op is the operation in the transaction, if
 * there is one. Fails like kv_range_step. x->visited_bytes stays valid.
 */
enum status kv_deferred_read(struct kv_deferred *deferred, struct kv_range *x, const Etcdserverpb__RequestOp *op,
                             struct buf *out) MUST_CHECK;
/* Closes a message like wire_close, and records it if it contains gaps. */
void kv_deferred_close(struct kv_deferred *deferred, struct buf *out, size_t opened);

/* ---- after the apply ---- */

/*
 * Moves the gaps of a response to x, and copies the part before the first gap to out, which must be empty. Stepping x produces the
 * rest. The write has already succeeded, so the steps fail only with ST_ANSWER_TOO_LARGE, ST_ANSWER_UNREADABLE or, after a snapshot
 * was installed, ST_ANSWER_COMPACTED.
 */
void kv_range_init_deferred(struct kv_range *x, struct kv_deferred *deferred, struct slice response, struct buf *out);
/* Moves x to the next gap after it has filled one. If none is left, x stays done and the response is complete. For kv_range.c. */
enum status kv_deferred_advance(struct kv_range *x) MUST_CHECK;

#endif
