/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The long parts of a write's answer: ranges in its transaction, and the previous values of its deletes and puts. Where the entry is applied they share one
 * slice. Behind that the answer has a gap, which is filled afterwards, in slices, from the revision before the write or from its own.
 *
 * One of the two shows what the range saw, unless the transaction writes into its span both before and behind it. Such a range is read in one piece, and so
 * are previous values that an earlier write of their transaction may have touched.
 *
 *     header.later = &later;
 *     st = kv_apply_txn(store, &header, request, &answer);
 *     mvcc_end(store);
 *     if (st == ST_OK && later.gap_count) {
 *         kv_range_init_deferred(&x, &later, buf_slice(&answer), &out);
 *         ...kv_range_keep(&x) before anything else is applied, and on as with any kv_range...
 *     }
 *     kv_deferred_clear(&later);
 */
#ifndef RAFTD_NODE_COMMANDS_KV_LATER_H
#define RAFTD_NODE_COMMANDS_KV_LATER_H

#include "raftd/node/commands/kv.h"

struct kv_range;

/* Zeroed: there are no gaps. */
struct kv_deferred {
    const Etcdserverpb__TxnRequest *txn; /* while it is applied; NULL: it is a delete */
    bool succeeds;                       /* its compares hold */
    int64_t keys_read;                   /* for the answer, while it is applied, */
    uint64_t bytes_read;                 /* and their bytes: a filter may leave out what was read */
    struct kv_gap *gaps;
    size_t gap_count, gap_cap;
    struct kv_frame *frames; /* messages that gaps are in */
    size_t frame_count, frame_cap;
    /* while they are filled */
    size_t filling;  /* the number of the gap whose turn it is */
    struct buf rest; /* what the answer has behind that gap */
};

/* It is as if zeroed after. */
void kv_deferred_clear(struct kv_deferred *later);

/* ---- while the write is applied; later NULL: all is read at once ---- */

/* A write begins, with a slice of its own. txn: NULL for a delete. */
void kv_deferred_begin(struct kv_deferred *later, const Etcdserverpb__TxnRequest *txn, bool succeeds);
/* Has the write whose answer is in out had its slice? */
bool kv_deferred_over_budget(const struct kv_deferred *later, const struct kv_header *h, const struct buf *out);
/* x, which is taken, is appended to out, or a gap is left for the rest of it. op: of the transaction, if there is one. Results as of kv_range_step. */
enum status kv_deferred_read(struct kv_deferred *later, struct kv_range *x, const Etcdserverpb__RequestOp *op, struct buf *out) MUST_CHECK;
/* In place of wire_close. */
void kv_deferred_close(struct kv_deferred *later, struct buf *out, size_t opened);

/* ---- afterwards ---- */

/*
 * Of an answer with gaps. out, which was empty, gets its beginning, and x takes the gaps: its steps make the rest. They fail with ST_ANSWER_TOO_LARGE,
 * ST_ANSWER_UNREADABLE or, after a snapshot, ST_ANSWER_COMPACTED only, for the write is done.
 */
void kv_range_init_deferred(struct kv_range *x, struct kv_deferred *later, struct slice answer, struct buf *out);
/* For kv_range.c. A gap is filled: x begins with the next. If there is none it stays done, and the answer is whole. */
enum status kv_deferred_advance(struct kv_range *x) MUST_CHECK;

#endif
