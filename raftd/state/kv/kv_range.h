/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A range of any length, in slices, so that a listing of millions of keys never holds up whoever shares the thread: the first slice
 * reads the newest revision (or the one asked for), those after it the same one, whatever was written since. Rules as etcd's
 * (server/etcdserver/txn/range.go). A slice is bounded by keys visited and bytes written. What is sorted by something other than the
 * key is first collected in slices, and then written in slices.
 *
 *     kv_range_init(&x, store, &header, request);
 *     while ((st = kv_range_step(&x, KV_RANGE_SLICE_KEYS, &answer)) == ST_OK && !kv_range_is_done(&x))
 *         ...let others have their turn; once request or its bytes go: kv_range_keep(&x) before...
 *     kv_range_fini(&x);
 *
 * With in_parts set after kv_range_init each step appends a RangeResponse of its own, to be sent by itself (RangeStream): keys in all,
 * header, more and count in the last.
 *
 * What others compact between two steps goes on being there for one that was kept.
 *
 * A transaction that only reads is a kv_range, too: kv_range_init_txn, and then the same. A step reads as much of it as of a range, however many
 * ranges that is, and all of them at the revision at which it began. So is what a write has left of its answer (kv_deferred.h).
 */
#ifndef RAFTD_STATE_KV_KV_RANGE_H
#define RAFTD_STATE_KV_KV_RANGE_H

#include "mvcc/store/prefetch.h"
#include "raftd/state/kv/kv.h"

#define KV_RANGE_SLICE_KEYS 1024           /* visited in a slice: two milliseconds, if all of them are in segments */
#define KV_RANGE_SLICE_BYTES (1024 * 1024) /* written in a slice, about: large values end it earlier */

struct sorted_kv;
struct kv_txn_read;
struct kv_compare_state;

struct kv_range {
    struct mvcc *store;
    struct mvcc_query query; /* of the next slice; its span is borrowed until kv_range_keep */
    struct buf from, to;     /* the span's bytes, when they are ours */
    bool is_kept;
    struct mvcc_hold hold;   /* of the revision that is read, while it is kept */
    int64_t limit;           /* of keys in the answer; 0: none */
    int64_t min_mod, max_mod, min_create, max_create; /* 0: any */
    int32_t sort_target;
    bool sort_descending, sorted; /* collected first, then sorted by sort_target */
    int64_t collect_max;          /* of those; 0: none */
    bool keys_only, hide_lease;
    unsigned extras; /* of kv_encode */
    struct kv_header header;
    bool in_parts;
    uint32_t previous_field;   /* nothing but its keys, in that field: what a put or a delete has taken. 0: a RangeResponse */
    bool in_one_piece;         /* its next step goes to the end */
    size_t answer_at;          /* where the answer begins; in parts: this one */
    bool begun, done;
    bool is_read;              /* from the store, all of it; what is sorted may be left to write */
    bool counted;              /* count is the whole span's already */
    bool cut;                  /* no more keys are wanted */
    bool more;                 /* than the limit */
    bool too_large;            /* for header.answer_bytes_max */
    mvcc_rev header_rev;       /* when it began; 0: it has not yet */
    int64_t count, passed;     /* keys of the span; of those, what the filters let through */
    int64_t visited;           /* keys, by all steps so far, */
    uint64_t visited_bytes;    /* and their bytes */
    struct buf *out;           /* during a step */
    struct sorted_kv **heap;   /* collected and not written yet, the next one first */
    size_t heap_count, heap_cap, heap_bytes;
    struct kv_txn_read *txn;        /* whose next range this is; NULL: it is one by itself */
    struct kv_compare_state *comparing; /* gets the keys in place of the answer */
    struct kv_deferred *deferred;         /* whose gap this range fills; owned. Or NULL */
    mvcc_rev oldest_rev;            /* that the transaction, or the gaps, read */
};

void kv_range_init(struct kv_range *x, struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RangeRequest *r);
/* Applies min_mod_revision in the index, without reading records. A range in the log must not: its limits count the bytes that it reads. */
void kv_range_skip_older(struct kv_range *x);
/* r was checked, only reads, and stays as it is until the end. So does what is taken from the arena, which r may be in. */
void kv_range_init_txn(struct kv_range *x, struct mvcc *store, const struct kv_header *h, const Etcdserverpb__TxnRequest *r,
                       struct arena *arena);
void kv_range_fini(struct kv_range *x);
/* Copy what is borrowed from the request. From now on it may not be moved in memory. */
void kv_range_keep(struct kv_range *x);
/* Only the copying: it holds no revision, and may be moved. */
void kv_range_copy_span(struct kv_range *x);
/* What the first step does before it reads a key: the header, and the count if that is known. */
void kv_range_begin(struct kv_range *x, struct buf *out);
/* Until its next step it holds nothing: nobody knows when that is. The answer of a write keeps its hold: nobody can ask for it again. */
void kv_range_let_go(struct kv_range *x);
/* The store was replaced by one that has the same revisions. */
void kv_range_on_restored(struct kv_range *x, struct mvcc *store);
/*
 * Append to the answer, which is the same at every step and may hold something before it. keys_max 0: to the end. On a failure what
 * was appended is taken back. ST_COMPACTED, ST_FUTURE_REV, ST_ANSWER_TOO_LARGE, ST_CORRUPT, ST_IO.
 */
enum status kv_range_step(struct kv_range *x, int64_t keys_max, struct buf *out) MUST_CHECK;
/* How many bytes are yet to come, if its keys go on like those in the answer so far; 0: there is no telling. */
size_t kv_range_guess_rest(const struct kv_range *x, size_t answer_bytes);
/* What it has yet to read, as far as its limit lets it come. */
struct mvcc_query kv_range_query(const struct kv_range *x);
/* What the next step may have to have from the disk, beside what f has; NULL: nothing (mvcc/store/prefetch.h). */
struct mvcc_prefetch *kv_range_prefetch(const struct kv_range *x, int64_t keys_max, struct mvcc_prefetch *f);
static inline bool kv_range_is_done(const struct kv_range *x)
{
    return x->done;
}

#endif
