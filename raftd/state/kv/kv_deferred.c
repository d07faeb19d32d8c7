/* SPDX-License-Identifier: Apache-2.0 */
/* wire_close writes padded lengths, so the length of a message that contains a gap can be corrected in place. */
#include "raftd/state/kv/kv_deferred.h"

#include <stdlib.h>

#include "common/mem.h"
#include "proto/patches.h"
#include "proto/wire.h"
#include "raftd/state/kv/kv_range.h"

/* Offsets refer to the response with all gaps empty. */
struct kv_gap {
    struct kv_range range; /* the partly read range; zeroed when filling starts */
    size_t at;
    size_t added; /* total size of this gap and all earlier ones, once it is filled */
};

struct kv_frame {
    size_t opened, closed;
    size_t first_gap, last_gap;
};

void kv_deferred_clear(struct kv_deferred *deferred)
{
    for (size_t i = 0; i < deferred->gap_count; i++)
        kv_range_fini(&deferred->gaps[i].range);
    free(deferred->gaps);
    free(deferred->frames);
    buf_fini(&deferred->rest);
    *deferred = (struct kv_deferred){0};
}

/* ---- choosing the revision for a gap ---- */

struct write_scan {
    const Etcdserverpb__RequestOp *op;
    const struct mvcc_span *span;
    bool is_passed;
    bool before, after; /* a write before or after op may touch the span */
};

static bool overlap(const struct mvcc_span *a, const struct mvcc_span *b)
{
    return mvcc_span_contains(a, b->from) || mvcc_span_contains(b, a->from);
}

static void note_write(struct write_scan *t, const ProtobufCBinaryData *key, struct slice range_end)
{
    struct mvcc_span span = mvcc_span_of(bytes_of(key), range_end);

    if (overlap(t->span, &span))
        *(t->is_passed ? &t->after : &t->before) = true;
}

/* Considers both branches of nested transactions. */
static void note_writes(struct write_scan *t, Etcdserverpb__RequestOp *const *ops, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const Etcdserverpb__RequestOp *op = ops[i];
        t->is_passed |= op == t->op; /* an operation writes after it has read its previous values */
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

/* Returns the revision that will show the span as it is at this point of the transaction, or 0 if no revision will. */
static mvcc_rev equivalent_revision(const struct kv_deferred *deferred, const struct kv_range *x, const Etcdserverpb__RequestOp *op)
{
    struct write_scan t = {.op = op, .span = &x->query.span};
    const Etcdserverpb__TxnRequest *r = deferred->txn;

    if (!mvcc_has_changes(x->store))
        return mvcc_revision(x->store);
    if (deferred->succeeds)
        note_writes(&t, r->success, r->n_success);
    else
        note_writes(&t, r->failure, r->n_failure);
    if (!t.before)
        return mvcc_revision(x->store);
    return t.after ? 0 : mvcc_pending_revision(x->store);
}

/* ---- leaving gaps ---- */

static void leave_gap(struct kv_deferred *deferred, struct kv_range *x, mvcc_rev rev, const struct buf *out)
{
    x->query.rev = rev;
    kv_range_copy_span(x);
    deferred->gaps = mem_grow(deferred->gaps, &deferred->gap_cap, deferred->gap_count + 1, sizeof *deferred->gaps);
    deferred->gaps[deferred->gap_count++] = (struct kv_gap){.range = *x, .at = buf_len(out)};
}

void kv_deferred_begin(struct kv_deferred *deferred, const Etcdserverpb__TxnRequest *txn, bool succeeds)
{
    if (!deferred)
        return;
    deferred->txn = txn;
    deferred->succeeds = succeeds;
    deferred->keys_read = 0;
    deferred->bytes_read = 0;
}

bool kv_deferred_over_budget(const struct kv_deferred *deferred, const struct kv_header *h, const struct buf *out)
{
    if (buf_len(out) >= KV_RANGE_SLICE_BYTES)
        return true;
    if (!deferred)
        return false;
    if (deferred->gap_count || deferred->bytes_read >= KV_RANGE_SLICE_BYTES)
        return true;
    return h->slice_keys && deferred->keys_read >= h->slice_keys;
}

enum status kv_deferred_read(struct kv_deferred *deferred, struct kv_range *x, const Etcdserverpb__RequestOp *op, struct buf *out)
{
    mvcc_rev rev = x->query.rev;
    enum status st = ST_OK;

    if (deferred && !kv_deferred_over_budget(deferred, &x->header, out)) {
        st = kv_range_step(x, x->header.slice_keys, out);
        deferred->keys_read += x->visited;
        deferred->bytes_read += x->visited_bytes;
    } else {
        kv_range_begin(x, out);
    }
    if (st == ST_OK && !kv_range_is_done(x)) {
        if (deferred && !rev)
            rev = equivalent_revision(deferred, x, op);
        if (deferred && rev) {
            leave_gap(deferred, x, rev, out);
            return ST_OK;
        }
        x->in_one_piece = true;
        while (st == ST_OK && !kv_range_is_done(x)) /* a filter can read far more than the response holds */
            st = x->visited_bytes > TXN_SCAN_BYTES_MAX ? ST_ANSWER_TOO_LARGE : kv_range_step(x, KV_RANGE_SLICE_KEYS, out);
    }
    kv_range_fini(x);
    return st;
}

void kv_deferred_close(struct kv_deferred *deferred, struct buf *out, size_t opened)
{
    size_t first = deferred ? deferred->gap_count : 0;

    wire_close(out, opened);
    while (first && deferred->gaps[first - 1].at >= opened)
        first--;
    if (!deferred || first == deferred->gap_count)
        return;
    deferred->frames = mem_grow(deferred->frames, &deferred->frame_cap, deferred->frame_count + 1, sizeof *deferred->frames);
    deferred->frames[deferred->frame_count++] = (struct kv_frame){opened, buf_len(out), first, deferred->gap_count - 1};
}

/* ---- filling gaps ---- */

static void load_gap(struct kv_range *x, struct kv_deferred *deferred)
{
    struct kv_range *range = &deferred->gaps[deferred->filling].range;

    *x = *range;
    *range = (struct kv_range){0};
    x->deferred = deferred;
    x->oldest_rev = x->query.rev;
    for (size_t i = deferred->filling + 1; i < deferred->gap_count; i++)
        if (deferred->gaps[i].range.query.rev < x->oldest_rev)
            x->oldest_rev = deferred->gaps[i].range.query.rev;
}

void kv_range_init_deferred(struct kv_range *x, struct kv_deferred *deferred, struct slice response, struct buf *out)
{
    size_t at = deferred->gaps[0].at;

    buf_append(out, response.data, at);
    buf_append(&deferred->rest, response.data + at, response.len - at);
    load_gap(x, mem_copy(deferred, sizeof *deferred));
    x->answer_at = 0;
    *deferred = (struct kv_deferred){0};
}

static void fix_lengths(const struct kv_deferred *deferred, const struct buf *out, size_t answer_at)
{
    for (size_t i = 0; i < deferred->frame_count; i++) {
        const struct kv_frame *f = &deferred->frames[i];
        struct buf prefix = *out;
        prefix.end = out->start + answer_at + f->closed + deferred->gaps[f->last_gap].added;
        wire_close(&prefix, answer_at + f->opened + (f->first_gap ? deferred->gaps[f->first_gap - 1].added : 0));
    }
}

static void next_gap(struct kv_range *x)
{
    struct kv_deferred *deferred = x->deferred;
    struct mvcc *store = x->store; /* it may have been replaced since the write */
    size_t answer_at = x->answer_at;
    struct buf *out = x->out;
    bool is_kept = x->is_kept;

    x->deferred = NULL; /* keeps kv_range_fini from freeing it */
    kv_range_fini(x);
    deferred->filling++;
    load_gap(x, deferred);
    x->store = store;
    x->answer_at = answer_at;
    x->out = out;
    if (is_kept)
        kv_range_keep(x);
}

enum status kv_deferred_advance(struct kv_range *x)
{
    struct kv_deferred *deferred = x->deferred;
    struct kv_gap *gap = &deferred->gaps[deferred->filling];
    bool is_last = deferred->filling + 1 == deferred->gap_count;
    size_t between = is_last ? buf_len(&deferred->rest) : gap[1].at - gap->at;

    gap->added = buf_len(x->out) - x->answer_at - gap->at;
    buf_append(x->out, buf_slice(&deferred->rest).data, between);
    buf_consume(&deferred->rest, between);
    if (buf_len(x->out) > x->header.answer_bytes_max)
        return ST_ANSWER_TOO_LARGE;
    if (is_last)
        fix_lengths(deferred, x->out, x->answer_at);
    else
        next_gap(x);
    return ST_OK;
}
