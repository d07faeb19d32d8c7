/* SPDX-License-Identifier: Apache-2.0 */
/* Ranges. etcd: server/etcdserver/txn/range.go */
#include "raftd/state/kv/kv_range.h"

#include <stdlib.h>
#include <string.h>

#include "common/mem.h"
#include "proto/wire.h"
#include "raftd/state/kv/kv_compare.h"
#include "raftd/state/kv/kv_deferred.h"
#include "raftd/state/kv/kv_txn_read.h"

/* Field numbers of proto/rpc.proto. */
enum { RANGE_HEADER = 1, RANGE_KVS = 2, RANGE_MORE = 3, RANGE_COUNT = 4, RANGE_ATTRIBUTES = 1000 };

#define KV_OTHER_BYTES 64u          /* of an encoded key, about: its numbers, tags and lengths */
#define AHEAD_BYTES_MAX (64u << 20) /* reserved on a guess */

struct sorted_kv {
    struct mvcc_kv kv; /* key and value are in bytes */
    size_t order;      /* in which it was met: ties stay in key order */
    uint8_t bytes[];
};

/* ---- what is asked ---- */

static bool is_descending(const Etcdserverpb__RangeRequest *r)
{
    return r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
}

void kv_range_init(struct kv_range *x, struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RangeRequest *r)
{
    bool by_value = r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE, filtered = false;

    *x = (struct kv_range){
        .store = store,
        .query = {.span = mvcc_span_of(slice_of(r->key.data, r->key.len), slice_of(r->range_end.data, r->range_end.len)),
                  .rev = r->revision > 0 ? r->revision : 0,
                  .count_only = r->count_only,
                  .grouped = r->delimiter.len == 1,
                  .delimiter = r->delimiter.len ? r->delimiter.data[0] : 0,
                  .group_offset = r->group_offset},
        .limit = r->limit > 0 ? r->limit : 0,
        .min_mod = r->min_mod_revision,
        .max_mod = r->max_mod_revision,
        .min_create = r->min_create_revision,
        .max_create = r->max_create_revision,
        .sort_target = r->sort_target,
        .sort_descending = is_descending(r),
        .keys_only = r->keys_only,
        .extras = (r->attributes ? KV_ATTRIBUTES : 0) | (r->authors ? KV_AUTHORS : 0),
        /* etcd 3.7 answers keys_only from its index, which knows no leases */
        .hide_lease = r->keys_only && !r->attributes && !by_value,
        .header = *h,
    };
    if (x->query.grouped || x->query.count_only) {
        x->min_mod = x->max_mod = x->min_create = x->max_create = 0;
    } else {
        /* The key order needs no sorting; descending is walked from the end. */
        x->sorted = r->sort_target != ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY;
        filtered = x->min_mod || x->max_mod || x->min_create || x->max_create;
        x->query.descending = x->sort_descending && !x->sorted;
    }
    x->query.values = !r->keys_only || (x->sorted && by_value);
    /* Without an order, etcd cuts in key order, one behind the limit, before it sorts. */
    if (x->sorted && r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE && !filtered)
        x->collect_max = x->limit && x->limit < INT64_MAX ? x->limit + 1 : 0;
}

void kv_range_skip_older(struct kv_range *x)
{
    x->query.min_mod = x->min_mod;
}

void kv_range_fini(struct kv_range *x)
{
    for (size_t i = 0; i < x->heap_count; i++)
        free(x->heap[i]);
    free(x->heap);
    mvcc_release(&x->hold);
    buf_fini(&x->from);
    buf_fini(&x->to);
    if (x->deferred)
        kv_deferred_clear(x->deferred);
    free(x->deferred);
}

static void keep(struct slice *bytes, struct buf *ours)
{
    if (bytes->data == ours->data && ours->data)
        return;
    buf_clear(ours);
    buf_append_slice(ours, *bytes);
    *bytes = buf_slice(ours);
}

static void hold(struct kv_range *x)
{
    x->query.is_held = x->is_kept && (x->begun || x->txn);
    if (x->query.is_held)
        mvcc_hold(x->store, &x->hold, x->txn || x->deferred ? x->oldest_rev : x->query.rev);
}

void kv_range_copy_span(struct kv_range *x)
{
    keep(&x->query.span.from, &x->from);
    keep(&x->query.span.to, &x->to);
}

void kv_range_keep(struct kv_range *x)
{
    kv_range_copy_span(x);
    x->is_kept = true;
    hold(x);
}

void kv_range_let_go(struct kv_range *x)
{
    if (x->deferred)
        return;
    mvcc_release(&x->hold);
    x->query.is_held = false;
}

void kv_range_on_restored(struct kv_range *x, struct mvcc *store)
{
    x->store = store;
    if (x->query.is_held)
        hold(x);
}

/* ---- sorting ---- */

static int compare_numbers(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

static bool precedes(const struct kv_range *x, const struct sorted_kv *a, const struct sorted_kv *b)
{
    int c = 0;

    switch (x->sort_target) {
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VERSION:
        c = compare_numbers(a->kv.version, b->kv.version);
        break;
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE:
        c = compare_numbers(a->kv.create_rev, b->kv.create_rev);
        break;
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD:
        c = compare_numbers(a->kv.mod_rev, b->kv.mod_rev);
        break;
    default: /* by value */
        c = slice_compare(a->kv.value, b->kv.value);
        break;
    }
    if (x->sort_descending)
        c = -c;
    return c ? c < 0 : a->order < b->order;
}

/* A heap sorts a little with each key that comes or goes, so no slice has to sort them all. */
static void heap_add(struct kv_range *x, struct sorted_kv *s)
{
    size_t at = x->heap_count++;

    x->heap = mem_grow(x->heap, &x->heap_cap, x->heap_count, sizeof(struct sorted_kv *));
    for (; at && precedes(x, s, x->heap[(at - 1) / 2]); at = (at - 1) / 2)
        x->heap[at] = x->heap[(at - 1) / 2];
    x->heap[at] = s;
}

static struct sorted_kv *heap_take_first(struct kv_range *x)
{
    struct sorted_kv *first = x->heap[0], *last = x->heap[--x->heap_count];
    size_t at = 0;

    for (size_t child = 1; child < x->heap_count; at = child, child = 2 * at + 1) {
        if (child + 1 < x->heap_count && precedes(x, x->heap[child + 1], x->heap[child]))
            child++;
        if (precedes(x, last, x->heap[child]))
            break;
        x->heap[at] = x->heap[child];
    }
    x->heap[at] = last;
    return first;
}

/* ---- a key that was met ---- */

static bool passes(const struct kv_range *x, const struct mvcc_kv *kv)
{
    return (!x->min_mod || kv->mod_rev >= x->min_mod) && (!x->max_mod || kv->mod_rev <= x->max_mod) &&
           (!x->min_create || kv->create_rev >= x->min_create) && (!x->max_create || kv->create_rev <= x->max_create);
}

/*
 * For an answer that is made in one turn: once it is long and has to grow, it gets room for keys_left keys like the next one. Growing copies all that is
 * there, and each new page is a fault. What is reserved and not used costs no memory.
 */
static void reserve_ahead(struct buf *out, const struct mvcc_kv *next, int64_t keys_left)
{
    uint64_t each = next->key.len + next->value.len + next->author.len + KV_OTHER_BYTES, all = each * (uint64_t)keys_left;

    if (buf_len(out) >= KV_RANGE_SLICE_BYTES && out->cap - out->end < each && keys_left > 0)
        (void)buf_reserve(out, all < AHEAD_BYTES_MAX ? (size_t)all : AHEAD_BYTES_MAX);
}

/* Or fewer, where there are filters; 0 or less: it is not known. */
static int64_t count_keys_left(const struct kv_range *x)
{
    return (x->limit && x->limit < x->count ? x->limit : x->count) - x->passed + 1;
}

size_t kv_range_guess_rest(const struct kv_range *x, size_t answer_bytes)
{
    int64_t keys_left = x->passed ? count_keys_left(x) : 0;
    uint64_t all = keys_left > 0 ? answer_bytes / (uint64_t)x->passed * (uint64_t)keys_left : 0;

    return all < AHEAD_BYTES_MAX ? (size_t)all : AHEAD_BYTES_MAX;
}

static void write_kv(struct kv_range *x, const struct mvcc_kv *kv)
{
    struct mvcc_kv copy = *kv;

    if (x->hide_lease)
        copy.lease = 0;
    if (x->keys_only)
        copy.value.len = 0;
    if (x->in_one_piece)
        reserve_ahead(x->out, &copy, count_keys_left(x));
    kv_encode(x->out, x->previous_field ? x->previous_field : RANGE_KVS, &copy, x->extras);
    x->too_large = buf_len(x->out) > x->header.answer_bytes_max;
}

static size_t sorted_bytes(const struct mvcc_kv *kv)
{
    return sizeof(struct sorted_kv) + kv->key.len + kv->value.len + kv->author.len;
}

static void collect_kv(struct kv_range *x, const struct mvcc_kv *kv)
{
    struct sorted_kv *s = mem_alloc(sorted_bytes(kv));
    uint8_t *p;

    s->kv = *kv;
    s->order = x->heap_count;
    p = put_bytes(s->bytes, kv->key.data, kv->key.len);
    p = put_bytes(p, kv->value.data, kv->value.len);
    put_bytes(p, kv->author.data, kv->author.len);
    s->kv.key.data = s->bytes;
    s->kv.value.data = s->bytes + kv->key.len;
    s->kv.author.data = s->kv.value.data + kv->value.len;
    heap_add(x, s);
    x->heap_bytes += sorted_bytes(kv);
    x->too_large = x->heap_bytes > x->header.answer_bytes_max; /* no more is held for sorting than can be answered */
}

/* False: the limit was reached before. */
static bool write_within_limit(struct kv_range *x, const struct mvcc_kv *kv)
{
    x->more = x->limit && x->passed == x->limit;
    if (x->more)
        return false;
    x->passed++;
    write_kv(x, kv);
    return true;
}

static bool on_kv(const struct mvcc_kv *kv, void *arg)
{
    struct kv_range *x = arg;

    if (x->comparing)
        return kv_compare_key(kv, x->comparing);
    if (!passes(x, kv))
        return true;
    if (x->sorted) {
        x->cut = x->collect_max && (int64_t)x->heap_count == x->collect_max;
        if (!x->cut)
            collect_kv(x, kv);
        return !x->cut && !x->too_large;
    }
    x->cut = !write_within_limit(x, kv);
    return !x->cut && !x->too_large;
}

/* ---- slices ---- */

/* The count of a span as it is now is known without a walk; else it comes with the walk. */
void kv_range_begin(struct kv_range *x, struct buf *out)
{
    x->out = out;
    x->begun = true;
    if (!x->header_rev) { /* else its transaction has begun before */
        x->header_rev = x->oldest_rev = mvcc_pending_revision(x->store);
        x->answer_at = buf_len(x->out);
    }
    if (x->comparing)
        return;
    if (!x->in_parts && !x->previous_field)
        kv_encode_header(x->out, RANGE_HEADER, &x->header, x->header_rev);
    if (x->query.grouped || !mvcc_counts_at(x->store, x->query.rev))
        return;
    x->count = mvcc_count(x->store, &x->query.span);
    x->counted = x->query.no_count = true;
}

/* The next slice begins where this one ended, at the revision that it read. */
static void go_on(struct kv_range *x, const struct mvcc_range_result *result)
{
    struct mvcc_query *q = &x->query;
    struct buf *bytes = q->descending ? &x->to : &x->from;

    buf_clear(bytes);
    buf_append_slice(bytes, result->next);
    if (q->descending)
        q->span.to = buf_slice(bytes);
    else
        q->span.from = buf_slice(bytes);
    if (q->descending)
        q->span.open = false;
    q->rev = result->rev;
    q->count_only = q->count_only || x->cut; /* what is left is counted only */
    hold(x);
}

static void finish(struct kv_range *x)
{
    x->done = true;
    if (x->comparing || x->previous_field)
        return;
    if (x->in_parts)
        kv_encode_header(x->out, RANGE_HEADER, &x->header, x->header_rev);
    wire_bool(x->out, RANGE_MORE, x->more);
    wire_int(x->out, RANGE_COUNT, x->query.grouped && !x->query.count_only ? x->passed : x->count);
    wire_bool(x->out, RANGE_ATTRIBUTES, x->extras & KV_ATTRIBUTES);
}

struct mvcc_query kv_range_query(const struct kv_range *x)
{
    bool is_cut_by_key = !x->sorted && !x->min_mod && !x->max_mod && !x->min_create && !x->max_create;
    int64_t wanted = is_cut_by_key ? x->limit : x->collect_max;
    struct mvcc_query q = x->query;

    if (wanted && wanted < INT64_MAX)
        q.limit = wanted - x->passed - (int64_t)x->heap_count + 1; /* the one behind it is met, too */
    return q;
}

struct mvcc_prefetch *kv_range_prefetch(const struct kv_range *x, int64_t keys_max, struct mvcc_prefetch *f)
{
    struct mvcc_query q = kv_range_query(x);

    if (x->txn)
        return kv_txn_read_prefetch(x, keys_max, f);
    if (x->is_read)
        return f;
    q.visit_max = keys_max;
    q.visit_bytes_max = KV_RANGE_SLICE_BYTES;
    return mvcc_prefetch_add(f, x->store, &q);
}

/* What a step may read or write yet. */
struct left {
    int64_t keys; /* 0: all; -1: none */
    uint64_t bytes;
};

static bool has_left(const struct left *left)
{
    return !left->keys || (left->keys > 0 && left->bytes);
}

static void use_up(struct left *left, int64_t keys, uint64_t bytes)
{
    if (left->keys)
        left->keys = keys < left->keys ? left->keys - keys : -1;
    left->bytes -= bytes < left->bytes ? bytes : left->bytes;
}

static enum status read_some(struct kv_range *x, struct left *left)
{
    struct mvcc_range_result result;
    enum status st;

    if (!x->begun)
        kv_range_begin(x, x->out);
    else if (x->in_parts)
        x->answer_at = buf_len(x->out);
    x->query.visit_max = left->keys;
    x->query.visit_bytes_max = left->bytes;
    st = mvcc_range(x->store, &x->query, on_kv, x, &result);
    if (st != ST_OK)
        return st;
    if (!x->counted)
        x->count += result.count;
    if (result.unfinished)
        go_on(x, &result);
    x->is_read = !result.unfinished;
    x->visited += result.visited;
    x->visited_bytes += result.bytes;
    use_up(left, result.visited, result.bytes);
    return ST_OK;
}

/* Those behind the limit are only freed, in any order. */
static void write_sorted(struct kv_range *x, struct left *left)
{
    while (x->heap_count && !x->too_large && has_left(left)) {
        struct sorted_kv *s = x->more ? x->heap[--x->heap_count] : heap_take_first(x);
        (void)write_within_limit(x, &s->kv);
        use_up(left, 1, s->kv.key.len + s->kv.value.len);
        x->heap_bytes -= sorted_bytes(&s->kv);
        free(s);
    }
}

static enum status do_some(struct kv_range *x, struct left *left)
{
    enum status st = x->is_read ? ST_OK : read_some(x, left);

    if (st != ST_OK)
        return st;
    if (x->is_read)
        write_sorted(x, left);
    if (x->is_read && !x->heap_count)
        finish(x);
    return x->too_large ? ST_ANSWER_TOO_LARGE : ST_OK;
}

enum status kv_range_step(struct kv_range *x, int64_t keys_max, struct buf *out)
{
    struct left left = {keys_max, KV_RANGE_SLICE_BYTES};
    enum status st;

    x->out = out;
    do {
        st = do_some(x, &left);
        if (st == ST_OK && x->done && x->txn)
            st = kv_txn_read_advance(x);
        else if (st == ST_OK && x->done && x->deferred)
            st = kv_deferred_advance(x);
    } while (st == ST_OK && !x->done && has_left(&left));
    if (st != ST_OK)
        out->end = out->start + x->answer_at;
    if (!x->deferred || st == ST_OK || st == ST_ANSWER_TOO_LARGE)
        return st;
    return st == ST_COMPACTED ? ST_ANSWER_COMPACTED : ST_ANSWER_UNREADABLE;
}

enum status kv_range(struct mvcc *store, const struct kv_header *h, const Etcdserverpb__RangeRequest *r, struct buf *out)
{
    struct kv_range x;
    enum status st;

    kv_range_init(&x, store, h, r);
    x.in_one_piece = true;
    st = kv_range_step(&x, 0, out);
    kv_range_fini(&x);
    return st;
}
