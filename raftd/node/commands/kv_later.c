/* SPDX-License-Identifier: Apache-2.0 */
/* Lengths of messages are written padded (wire_close), so one that a gap makes longer is mended in its place. */
#include "raftd/node/commands/kv_later.h"

#include <stdlib.h>

#include "common/mem.h"
#include "proto/patches.h"
#include "proto/wire.h"
#include "raftd/node/commands/kv_range.h"

/* Places are those in the answer with its gaps empty. */
struct kv_gap {
    struct kv_range range; /* as far as it has come; zeroed once its turn has come */
    size_t at;
    size_t added; /* bytes of this gap and all before it, once it is filled */
};

struct kv_frame {
    size_t opened, closed;
    size_t first_gap, last_gap;
};

void kv_deferred_clear(struct kv_deferred *later)
{
    for (size_t i = 0; i < later->gap_count; i++)
        kv_range_fini(&later->gaps[i].range);
    free(later->gaps);
    free(later->frames);
    buf_fini(&later->rest);
    *later = (struct kv_deferred){0};
}

/* ---- which revision shows what a range sees ---- */

struct touches {
    const Etcdserverpb__RequestOp *op;
    const struct mvcc_span *span;
    bool is_passed;
    bool before, behind; /* a write there may be into the span */
};

static bool overlap(const struct mvcc_span *a, const struct mvcc_span *b)
{
    return mvcc_span_contains(a, b->from) || mvcc_span_contains(b, a->from);
}

static void note_write(struct touches *t, const ProtobufCBinaryData *key, struct slice range_end)
{
    struct mvcc_span span = mvcc_span_of(bytes_of(key), range_end);

    if (overlap(t->span, &span))
        *(t->is_passed ? &t->behind : &t->before) = true;
}

/* Of transactions inside, both ways count. */
static void note_writes(struct touches *t, Etcdserverpb__RequestOp *const *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        t->is_passed |= op == t->op; /* a write comes behind the previous values that it tells */
        switch (op->request_case) {
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT:
            note_write(t, &op->request_put->key, slice_of(NULL, 0));
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PATCH:
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PIECES:
            note_write(t, &patch_request_of(op)->put->key, slice_of(NULL, 0));
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE:
            note_write(t, &op->request_delete_range->key, bytes_of(&op->request_delete_range->range_end));
            break;
        case ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN:
            note_writes(t, op->request_txn->success, op->request_txn->n_success);
            note_writes(t, op->request_txn->failure, op->request_txn->n_failure);
            break;
        default:
            break;
        }
    }
}

/* The revision that, once the write is done, shows the span as it is now, in the middle of the write. 0: there is none. */
static mvcc_rev revision_like_now(const struct kv_deferred *later, const struct kv_range *x, const Etcdserverpb__RequestOp *op)
{
    struct touches t = {.op = op, .span = &x->query.span};
    const Etcdserverpb__TxnRequest *r = later->txn;

    if (!mvcc_has_changes(x->store))
        return mvcc_revision(x->store);
    note_writes(&t, later->succeeds ? r->success : r->failure, later->succeeds ? r->n_success : r->n_failure);
    if (!t.before)
        return mvcc_revision(x->store);
    return t.behind ? 0 : mvcc_pending_revision(x->store);
}

/* ---- leaving gaps ---- */

static void leave_gap(struct kv_deferred *later, struct kv_range *x, mvcc_rev rev, const struct buf *out)
{
    x->query.rev = rev;
    kv_range_copy_span(x);
    later->gaps = mem_grow(later->gaps, &later->gap_cap, later->gap_count + 1, sizeof *later->gaps);
    later->gaps[later->gap_count++] = (struct kv_gap){.range = *x, .at = buf_len(out)};
}

void kv_deferred_begin(struct kv_deferred *later, const Etcdserverpb__TxnRequest *txn, bool succeeds)
{
    if (!later)
        return;
    later->txn = txn;
    later->succeeds = succeeds;
    later->keys_read = 0;
    later->bytes_read = 0;
}

bool kv_deferred_over_budget(const struct kv_deferred *later, const struct kv_header *h, const struct buf *out)
{
    if (buf_len(out) >= KV_RANGE_SLICE_BYTES)
        return true;
    return later && (later->gap_count || later->bytes_read >= KV_RANGE_SLICE_BYTES || (h->slice_keys && later->keys_read >= h->slice_keys));
}

enum status kv_deferred_read(struct kv_deferred *later, struct kv_range *x, const Etcdserverpb__RequestOp *op, struct buf *out)
{
    mvcc_rev rev = x->query.rev;
    enum status st = ST_OK;

    if (later && !kv_deferred_over_budget(later, &x->header, out)) {
        st = kv_range_step(x, x->header.slice_keys, out);
        later->keys_read += x->visited;
        later->bytes_read += x->visited_bytes;
    } else {
        kv_range_begin(x, out);
    }
    if (st == ST_OK && !kv_range_is_done(x)) {
        if (later && !rev)
            rev = revision_like_now(later, x, op);
        if (later && rev) {
            leave_gap(later, x, rev, out);
            return ST_OK;
        }
        x->in_one_piece = true;
        st = kv_range_step(x, 0, out);
    }
    kv_range_fini(x);
    return st;
}

void kv_deferred_close(struct kv_deferred *later, struct buf *out, size_t opened)
{
    size_t first = later ? later->gap_count : 0;

    wire_close(out, opened);
    while (first && later->gaps[first - 1].at >= opened)
        first--;
    if (!later || first == later->gap_count)
        return;
    later->frames = mem_grow(later->frames, &later->frame_cap, later->frame_count + 1, sizeof *later->frames);
    later->frames[later->frame_count++] = (struct kv_frame){opened, buf_len(out), first, later->gap_count - 1};
}

/* ---- filling them ---- */

static void take_range(struct kv_range *x, struct kv_deferred *later)
{
    struct kv_range *range = &later->gaps[later->filling].range;

    *x = *range;
    *range = (struct kv_range){0};
    x->later = later;
    x->oldest_rev = x->query.rev;
    for (size_t i = later->filling + 1; i < later->gap_count; i++)
        if (later->gaps[i].range.query.rev < x->oldest_rev)
            x->oldest_rev = later->gaps[i].range.query.rev;
}

void kv_range_init_deferred(struct kv_range *x, struct kv_deferred *later, struct slice answer, struct buf *out)
{
    size_t at = later->gaps[0].at;

    buf_append(out, answer.data, at);
    buf_append(&later->rest, answer.data + at, answer.len - at);
    take_range(x, mem_copy(later, sizeof *later));
    x->answer_at = 0;
    *later = (struct kv_deferred){0};
}

static void mend_lengths(const struct kv_deferred *later, const struct buf *out, size_t answer_at)
{
    for (size_t i = 0; i < later->frame_count; i++) {
        const struct kv_frame *f = &later->frames[i];
        struct buf up_to_its_end = *out;
        up_to_its_end.end = out->start + answer_at + f->closed + later->gaps[f->last_gap].added;
        wire_close(&up_to_its_end, answer_at + f->opened + (f->first_gap ? later->gaps[f->first_gap - 1].added : 0));
    }
}

static void go_to_next_gap(struct kv_range *x)
{
    struct kv_deferred *later = x->later;
    struct mvcc *store = x->store; /* it may have been replaced since the write */
    size_t answer_at = x->answer_at;
    struct buf *out = x->out;
    bool is_kept = x->is_kept;

    x->later = NULL; /* it stays */
    kv_range_fini(x);
    later->filling++;
    take_range(x, later);
    x->store = store;
    x->answer_at = answer_at;
    x->out = out;
    if (is_kept)
        kv_range_keep(x);
}

enum status kv_deferred_advance(struct kv_range *x)
{
    struct kv_deferred *later = x->later;
    struct kv_gap *gap = &later->gaps[later->filling];
    bool is_last = later->filling + 1 == later->gap_count;
    size_t between = is_last ? buf_len(&later->rest) : gap[1].at - gap->at;

    gap->added = buf_len(x->out) - x->answer_at - gap->at;
    buf_append(x->out, buf_slice(&later->rest).data, between);
    buf_consume(&later->rest, between);
    if (buf_len(x->out) > x->header.answer_bytes_max)
        return ST_ANSWER_TOO_LARGE;
    if (is_last)
        mend_lengths(later, x->out, x->answer_at);
    else
        go_to_next_gap(x);
    return ST_OK;
}
