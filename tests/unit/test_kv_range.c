/* SPDX-License-Identifier: Apache-2.0 */
/* Ranges in slices: whatever the slices and whatever is written and compacted between them, the answer is that of one piece. */
#include "tests/unit/check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/rng.h"
#include "proto/wire.h"
#include "raftd/state/kv/kv_deferred.h"
#include "raftd/state/kv/kv_range.h"
#include "tests/unit/temp_dir.h"

#define KEYS 60
#define REQUESTS 4000

static struct mvcc *store;
static char dir[64];
static struct rng rng = {.state = 7};

static int open_store(void **state)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = 1 << 20, .no_sync = true};
    struct error error;

    (void)state;
    assert_true(temp_dir_make(dir, sizeof dir, "range"));
    assert_int_equal(mvcc_open(&o, &store, &error), ST_OK);
    return 0;
}

static int close_store(void **state)
{
    (void)state;
    mvcc_close(store);
    assert_int_equal(rmdir(dir), 0); /* nothing was sealed */
    return 0;
}

/* Keys of one to three components, so that groups of all sizes come to be. */
static size_t make_key(char *out, size_t cap)
{
    unsigned n = (unsigned)rng_below(&rng, KEYS);

    return (size_t)snprintf(out, cap, n % 3 == 0 ? "k%u" : n % 3 == 1 ? "d/k%u" : "d/e%u/k", n % 3 == 2 ? n % 7 : n);
}

static void write_something(void)
{
    char key[32], value[64];
    size_t len = make_key(key, sizeof key);
    struct mvcc_span span = mvcc_span_of(slice_of(key, len), slice_of(NULL, 0));

    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
    if (rng_below(&rng, 4) == 0) {
        mvcc_delete(store, &span);
    } else {
        size_t value_len = (size_t)snprintf(value, sizeof value, "%llu", (unsigned long long)rng_below(&rng, 5));
        assert_int_equal(mvcc_put(store, slice_of(key, len), slice_of(value, value_len), (int64_t)rng_below(&rng, 3)), ST_OK);
    }
    mvcc_end(store);
}

/* All that may be, nearly up to now. */
static void compact_all(void)
{
    mvcc_rev rev = mvcc_revision(store) - (mvcc_rev)rng_below(&rng, 3);

    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
    if (rev > mvcc_compact_revision(store))
        assert_int_equal(mvcc_compact(store, rev), ST_OK);
    mvcc_end(store);
    while (mvcc_trim(store, UINT32_MAX))
        continue;
}

struct request {
    Etcdserverpb__RangeRequest r;
    char key[32], end[32];
};

static void make_request(struct request *q)
{
    Etcdserverpb__RangeRequest *r = &q->r;
    mvcc_rev now = mvcc_revision(store), first = mvcc_compact_revision(store) > 0 ? mvcc_compact_revision(store) : 1;

    etcdserverpb__range_request__init(r);
    q->key[0] = 'a'; /* before all keys */
    r->key.data = (uint8_t *)q->key;
    r->key.len = rng_below(&rng, 3) ? 1 : make_key(q->key, sizeof q->key);
    r->range_end.data = (uint8_t *)q->end;
    switch (rng_below(&rng, 4)) {
    case 0: /* just the key */
        break;
    case 1: /* to the end: one NUL */
        r->range_end.len = 1;
        break;
    default:
        r->range_end.len = make_key(q->end, sizeof q->end);
        break;
    }
    r->limit = rng_below(&rng, 2) ? (int64_t)rng_below(&rng, 12) : 0;
    r->revision = rng_below(&rng, 3) ? 0 : first + (int64_t)rng_below(&rng, (uint64_t)(now - first + 1));
    r->sort_order = (Etcdserverpb__RangeRequest__SortOrder)rng_below(&rng, 3);
    r->sort_target = (Etcdserverpb__RangeRequest__SortTarget)rng_below(&rng, 5);
    r->keys_only = rng_below(&rng, 3) == 0;
    r->count_only = rng_below(&rng, 6) == 0;
    r->attributes = rng_below(&rng, 3) == 0;
    if (rng_below(&rng, 3) == 0)
        r->min_mod_revision = (int64_t)rng_below(&rng, (uint64_t)now + 1);
    if (rng_below(&rng, 4) == 0)
        r->max_create_revision = (int64_t)rng_below(&rng, (uint64_t)now + 1);
    if (rng_below(&rng, 5) == 0) {
        r->delimiter.data = (uint8_t *)(uintptr_t) "/";
        r->delimiter.len = 1;
        r->group_offset = (uint32_t)rng_below(&rng, 4);
        r->sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE;
        r->sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY;
    }
}

/* ---- transactions that only read ---- */

static Etcdserverpb__Compare *make_compare(struct arena *arena)
{
    struct request *span = arena_alloc(arena, sizeof *span);
    Etcdserverpb__Compare *c = arena_alloc(arena, sizeof *c);

    *span = (struct request){0};
    make_request(span);
    etcdserverpb__compare__init(c);
    c->key = span->r.key;
    c->range_end = span->r.range_end;
    c->target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    c->result = rng_below(&rng, 8) ? ETCDSERVERPB__COMPARE__COMPARE_RESULT__LESS : ETCDSERVERPB__COMPARE__COMPARE_RESULT__EQUAL;
    c->target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    c->mod_revision = mvcc_revision(store) + 1 - (rng_below(&rng, 8) == 0);
    return c;
}

static Etcdserverpb__TxnRequest *make_txn(struct arena *arena, unsigned depth);

static Etcdserverpb__RequestOp *make_op(struct arena *arena, unsigned depth)
{
    Etcdserverpb__RequestOp *op = arena_alloc(arena, sizeof *op);

    etcdserverpb__request_op__init(op);
    if (depth && rng_below(&rng, 3) == 0) {
        op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
        op->request_txn = make_txn(arena, depth - 1);
    } else {
        struct request *q = arena_alloc(arena, sizeof *q);
        *q = (struct request){0};
        make_request(q);
        op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
        op->request_range = &q->r;
    }
    return op;
}

static Etcdserverpb__TxnRequest *make_txn(struct arena *arena, unsigned depth)
{
    Etcdserverpb__TxnRequest *r = arena_alloc(arena, sizeof *r);

    etcdserverpb__txn_request__init(r);
    r->n_compare = rng_below(&rng, 3);
    r->n_success = rng_below(&rng, 4);
    r->n_failure = rng_below(&rng, 4);
    r->compare = arena_alloc(arena, 4 * sizeof *r->compare);
    r->success = arena_alloc(arena, 4 * sizeof *r->success);
    r->failure = arena_alloc(arena, 4 * sizeof *r->failure);
    for (size_t i = 0; i < r->n_compare; i++)
        r->compare[i] = make_compare(arena);
    for (size_t i = 0; i < r->n_success; i++)
        r->success[i] = make_op(arena, depth);
    for (size_t i = 0; i < r->n_failure; i++)
        r->failure[i] = make_op(arena, depth);
    return r;
}

/* False: a revision that it names was compacted before it came to that. */
static bool txn_in_slices(const Etcdserverpb__TxnRequest *r, struct arena *arena, unsigned *steps, struct buf *out)
{
    const struct kv_header h = {.cluster_id = 1, .member_id = 2, .raft_term = 3, .answer_bytes_max = SIZE_MAX};
    enum status st = ST_OK;
    struct kv_range x;

    kv_range_init_txn(&x, store, &h, r, arena);
    mvcc_prefetch_free(kv_range_prefetch(&x, 5, NULL));
    for (unsigned step = 0; st == ST_OK && !kv_range_is_done(&x); step++, ++*steps) {
        st = kv_range_step(&x, 1 + (int64_t)rng_below(&rng, 5), out);
        if (!step)
            kv_range_keep(&x);
        mvcc_prefetch_free(kv_range_prefetch(&x, 5, NULL));
        if (rng_below(&rng, 2))
            write_something();
        if (rng_below(&rng, 50) == 0)
            compact_all();
    }
    kv_range_fini(&x);
    assert_true(st == ST_OK || st == ST_COMPACTED);
    return st == ST_OK;
}

static void a_transaction_in_slices_answers_as_one_in_the_log(void **state)
{
    const struct kv_header h = {.cluster_id = 1, .member_id = 2, .raft_term = 3, .answer_bytes_max = SIZE_MAX, .level = LEVEL_0_2};
    struct buf whole = {0}, sliced = {0};
    unsigned steps = 0, answers = 0;
    bool is_serializable;
    struct arena arena;

    (void)state;
    arena_init(&arena);
    for (int i = 0; i < 200; i++)
        write_something();
    for (int i = 0; i < REQUESTS; i++, arena_reset(&arena)) {
        Etcdserverpb__TxnRequest *r = make_txn(&arena, 3);
        assert_true(kv_txn_is_read_only(r, &is_serializable));
        buf_clear(&whole);
        buf_clear(&sliced);
        buf_append_text(&sliced, "before");
        mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
        assert_int_equal(kv_apply_txn(store, &h, r, &whole), ST_OK);
        mvcc_end(store);
        if (!txn_in_slices(r, &arena, &steps, &sliced))
            continue;
        answers++;
        buf_consume(&sliced, 6);
        assert_int_equal(buf_len(&whole), buf_len(&sliced));
        assert_memory_equal(whole.data + whole.start, sliced.data + sliced.start, buf_len(&whole));
    }
    assert_true(answers > REQUESTS * 9 / 10 && steps > 2 * REQUESTS);
    arena_fini(&arena);
    buf_fini(&whole);
    buf_fini(&sliced);
}

/* ---- long answers of writes ---- */

static void make_write(struct arena *arena, Etcdserverpb__RequestOp *op)
{
    const Etcdserverpb__RangeRequest *span = op->request_range;

    if (rng_below(&rng, 4)) {
        char *key = arena_alloc(arena, 32);
        op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        op->request_put = arena_alloc(arena, sizeof *op->request_put);
        etcdserverpb__put_request__init(op->request_put);
        op->request_put->key = (ProtobufCBinaryData){make_key(key, 32), (uint8_t *)key};
        op->request_put->prev_kv = true;
        return;
    }
    op->request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    op->request_delete_range = arena_alloc(arena, sizeof *op->request_delete_range);
    etcdserverpb__delete_range_request__init(op->request_delete_range);
    op->request_delete_range->key = span->key;
    op->request_delete_range->range_end = span->range_end;
    op->request_delete_range->prev_kv = true;
}

/* Some of its ranges become writes. */
static void add_writes(struct arena *arena, Etcdserverpb__TxnRequest *r)
{
    for (size_t i = 0; i < r->n_success + r->n_failure; i++) {
        Etcdserverpb__RequestOp *op = i < r->n_success ? r->success[i] : r->failure[i - r->n_success];
        if (op->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN)
            add_writes(arena, op->request_txn);
        else if (rng_below(&rng, 2))
            make_write(arena, op);
    }
}

/* The same ones each time. later NULL: the answer is made at once. */
static enum status apply_some_write(uint64_t seed, struct kv_deferred *later, struct buf *out)
{
    struct kv_header h = {.member_id = 2, .answer_bytes_max = SIZE_MAX, .level = LEVEL_0_2, .slice_keys = 1 + seed % 5, .deferred = later};
    Etcdserverpb__TxnRequest *r;
    struct arena arena;
    enum status st;

    rng.state = seed;
    arena_init(&arena);
    r = make_txn(&arena, 3);
    add_writes(&arena, r);
    buf_clear(out);
    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
    if (seed % 3 == 0 && r->n_success && r->success[0]->request_case == ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE)
        st = kv_apply_delete(store, &h, r->success[0]->request_delete_range, out);
    else
        st = kv_apply_txn(store, &h, r, out);
    mvcc_end(store);
    arena_fini(&arena);
    return st;
}

static void write_and_compact(uint64_t seed)
{
    rng.state = seed;
    for (int i = 0; i < 20; i++)
        write_something();
    compact_all();
}

/* Before the first gap is filled, what it needs is overwritten and compacted. */
static void fill_gaps(uint64_t seed, struct kv_deferred *later, struct buf *answer)
{
    struct buf out = {0};
    struct kv_range x;

    kv_range_init_deferred(&x, later, buf_slice(answer), &out);
    kv_range_keep(&x);
    kv_range_let_go(&x);
    write_and_compact(seed);
    while (!kv_range_is_done(&x)) {
        mvcc_prefetch_free(kv_range_prefetch(&x, 5, NULL));
        assert_int_equal(kv_range_step(&x, 1 + (int64_t)rng_below(&rng, 5), &out), ST_OK);
        while (mvcc_trim(store, UINT32_MAX))
            continue;
    }
    kv_range_fini(&x);
    buf_fini(answer);
    *answer = out;
}

static void the_answer_of_a_write_is_the_same_if_it_is_made_later(void **state)
{
    struct buf whole = {0}, sliced = {0};
    struct mvcc *one = store, *twin;
    unsigned with_gaps = 0, with_several = 0;
    struct kv_deferred later = {0};
    struct error error;

    (void)state;
    assert_int_equal(mvcc_open(&(struct mvcc_options){.dir = dir, .memtable_bytes = 1 << 20, .no_sync = true}, &twin, &error), ST_OK);
    for (uint64_t seed = 1; seed <= 4 * (uint64_t)REQUESTS; seed++) {
        enum status st = apply_some_write(seed, NULL, &whole);
        write_and_compact(~seed);
        store = twin;
        assert_int_equal(apply_some_write(seed, &later, &sliced), st);
        with_gaps += later.gap_count > 0;
        with_several += later.gap_count > 1;
        if (later.gap_count)
            fill_gaps(~seed, &later, &sliced);
        else
            write_and_compact(~seed);
        kv_deferred_clear(&later);
        store = one;
        assert_true(slice_equal(buf_slice(&whole), buf_slice(&sliced)));
    }
    assert_true(with_gaps > REQUESTS / 2 && with_several > REQUESTS / 8);
    mvcc_close(twin);
    buf_fini(&whole);
    buf_fini(&sliced);
}

/* Deletes all, and tells what becomes of the answer with the previous values. */
static enum status delete_all(size_t answer_bytes_max, bool is_compacted_meanwhile)
{
    Etcdserverpb__DeleteRangeRequest r = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    struct kv_deferred later = {0};
    const struct kv_header h = {.answer_bytes_max = answer_bytes_max, .slice_keys = 2, .deferred = &later};
    struct buf answer = {0}, out = {0};
    uint8_t zero = 0;
    struct kv_range x;
    enum status st;

    for (int i = 0; i < 200; i++)
        write_something();
    r.key = r.range_end = (ProtobufCBinaryData){1, &zero};
    r.prev_kv = true;
    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
    assert_int_equal(kv_apply_delete(store, &h, &r, &answer), ST_OK);
    mvcc_end(store);
    assert_int_equal(mvcc_count(store, &(struct mvcc_span){.open = true}), 0);
    kv_range_init_deferred(&x, &later, buf_slice(&answer), &out);
    if (is_compacted_meanwhile) {
        mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
        assert_int_equal(mvcc_compact(store, mvcc_revision(store)), ST_OK);
        mvcc_end(store);
    }
    st = kv_range_step(&x, 0, &out);
    kv_range_fini(&x);
    buf_fini(&answer);
    buf_fini(&out);
    return st;
}

static void a_delete_is_done_though_its_answer_proves_too_large_later(void **state)
{
    (void)state;
    assert_int_equal(delete_all(200, false), ST_ANSWER_TOO_LARGE);
}

/* Nothing holds its revision here, as nothing does in a store that has come as a snapshot. */
static void an_answer_whose_revision_has_gone_speaks_of_no_damage(void **state)
{
    (void)state;
    assert_int_equal(delete_all(SIZE_MAX, true), ST_ANSWER_COMPACTED);
}

#define MANY_OPS 8u
#define LONG_BYTES (KV_RANGE_SLICE_BYTES / 2)

/* MANY_OPS keys, "0" and on, get values of that length. */
static void fill_many(size_t len)
{
    static const uint8_t value[LONG_BYTES];

    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
    for (uint8_t key = '0'; key < '0' + MANY_OPS; key++)
        assert_int_equal(mvcc_put(store, slice_of(&key, 1), slice_of(value, len), 0), ST_OK);
    mvcc_end(store);
}

/* range NULL: each key of fill_many is overwritten, with prev_kv. Else that range is read as often. Returns how long the answer is so far. */
static size_t apply_many(const struct kv_header *h, Etcdserverpb__RangeRequest *range, enum status expected)
{
    Etcdserverpb__TxnRequest r = ETCDSERVERPB__TXN_REQUEST__INIT;
    Etcdserverpb__RequestOp ops[MANY_OPS], *list[MANY_OPS];
    Etcdserverpb__PutRequest puts[MANY_OPS];
    uint8_t keys[MANY_OPS];
    struct buf out = {0};
    size_t len;

    for (unsigned i = 0; i < MANY_OPS; i++) {
        keys[i] = (uint8_t)('0' + i);
        puts[i] = (Etcdserverpb__PutRequest){.key = {1, &keys[i]}, .prev_kv = true};
        ops[i] = (Etcdserverpb__RequestOp){.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT, .request_put = &puts[i]};
        if (range)
            ops[i] = (Etcdserverpb__RequestOp){.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE, .request_range = range};
        list[i] = &ops[i];
    }
    r.success = list;
    r.n_success = MANY_OPS;
    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
    assert_int_equal(kv_apply_txn(store, h, &r, &out), expected);
    mvcc_end(store);
    len = buf_len(&out);
    buf_fini(&out);
    return len;
}

/* Else some kilobytes of a request make an answer that is longer than its lengths can tell. */
static void previous_values_of_puts_are_bounded_and_all_puts_are_done(void **state)
{
    struct mvcc_kv last;

    (void)state;
    fill_many(LONG_BYTES);
    (void)apply_many(&(struct kv_header){.answer_bytes_max = 4ul * LONG_BYTES}, NULL, ST_ANSWER_TOO_LARGE);
    assert_int_equal(mvcc_get(store, slice_of_text("7"), 0, false, &last), ST_OK);
    assert_int_equal(last.value_len, 0);
}

static void previous_values_of_puts_beyond_a_slice_are_left_for_later(void **state)
{
    struct kv_deferred later = {0};
    const struct kv_header h = {.answer_bytes_max = SIZE_MAX, .slice_keys = KV_RANGE_SLICE_KEYS, .deferred = &later};

    (void)state;
    fill_many(LONG_BYTES);
    assert_true(apply_many(&h, NULL, ST_OK) < 3ul * LONG_BYTES);
    assert_int_equal(later.gap_count, MANY_OPS - 2);
    kv_deferred_clear(&later);
}

/* Each fits into a slice, and their filter leaves nothing for the answer. */
static void the_ranges_of_a_write_share_one_slice(void **state)
{
    uint8_t zero = 0, first = '0';
    Etcdserverpb__RangeRequest one = {.key = {1, &first}};
    Etcdserverpb__RangeRequest all = {.key = {1, &zero}, .range_end = {1, &zero}, .min_mod_revision = INT64_MAX};
    struct kv_deferred later = {0};
    const struct kv_header h = {.answer_bytes_max = SIZE_MAX, .slice_keys = 2l * MANY_OPS, .deferred = &later};

    (void)state;
    fill_many(1);
    for (unsigned i = 0; i < 3; i++) /* what one write has read does not count for the next */
        (void)apply_many(&h, &one, ST_OK);
    assert_int_equal(later.gap_count, 0);
    (void)apply_many(&h, &all, ST_OK);
    assert_int_equal(later.gap_count, MANY_OPS - 2);
    kv_deferred_clear(&later);
    fill_many(KV_RANGE_SLICE_BYTES / MANY_OPS * 2 / 3);
    (void)apply_many(&(struct kv_header){.answer_bytes_max = SIZE_MAX, .slice_keys = KV_RANGE_SLICE_KEYS, .deferred = &later}, &all, ST_OK);
    assert_int_equal(later.gap_count, MANY_OPS - 2);
    kv_deferred_clear(&later);
}

/* ---- ranges ---- */

static void keys_below_the_minimum_revision_are_counted_but_not_read(void **state)
{
    uint8_t zero = 0;
    Etcdserverpb__RangeRequest all = {.key = {1, &zero}, .range_end = {1, &zero}, .min_mod_revision = INT64_MAX};
    struct buf out = {0};
    struct kv_range x;

    (void)state;
    fill_many(1);
    kv_range_init(&x, store, &(struct kv_header){.answer_bytes_max = SIZE_MAX}, &all);
    kv_range_skip_older(&x);
    assert_int_equal(kv_range_step(&x, KV_RANGE_SLICE_KEYS, &out), ST_OK);
    assert_int_equal(x.count, MANY_OPS);
    assert_int_equal(x.visited_bytes, 0);
    kv_range_fini(&x);
    buf_fini(&out);
}

/* In slices, with writes between them, and without the request's bytes after the first. Returns how many it took. */
static unsigned in_slices(struct request *q, struct buf *out)
{
    const struct kv_header h = {.cluster_id = 1, .member_id = 2, .raft_term = 3, .answer_bytes_max = SIZE_MAX};
    unsigned steps = 0;
    struct kv_range x;

    kv_range_init(&x, store, &h, &q->r);
    kv_range_skip_older(&x);
    do {
        assert_int_equal(kv_range_step(&x, 1 + (int64_t)rng_below(&rng, 5), out), ST_OK);
        if (!steps++) {
            kv_range_keep(&x);
            memset(q->key, 'z', sizeof q->key);
            memset(q->end, 'z', sizeof q->end);
        }
        if (!kv_range_is_done(&x) && rng_below(&rng, 2))
            write_something();
        if (!kv_range_is_done(&x) && rng_below(&rng, 50) == 0)
            compact_all();
    } while (!kv_range_is_done(&x));
    kv_range_fini(&x);
    return steps;
}

static void slices_make_the_answer_of_one_piece(void **state)
{
    const struct kv_header h = {.cluster_id = 1, .member_id = 2, .raft_term = 3, .answer_bytes_max = SIZE_MAX};
    struct buf whole = {0}, sliced = {0};
    unsigned steps = 0;

    (void)state;
    for (int i = 0; i < 200; i++)
        write_something();
    for (int i = 0; i < REQUESTS; i++) {
        struct request q = {0};
        if (i % 8 == 0)
            write_something();
        make_request(&q);
        buf_clear(&whole);
        buf_clear(&sliced);
        buf_append_text(&sliced, "before");
        assert_int_equal(kv_range(store, &h, &q.r, &whole), ST_OK);
        steps += in_slices(&q, &sliced);
        buf_consume(&sliced, 6);
        assert_int_equal(buf_len(&whole), buf_len(&sliced));
        assert_memory_equal(whole.data + whole.start, sliced.data + sliced.start, buf_len(&whole));
    }
    assert_true(steps > 2 * REQUESTS); /* most took several */
    buf_fini(&whole);
    buf_fini(&sliced);
}

/* The answer to a request against what a list of keys says. */
static void expect_keys(Etcdserverpb__RangeRequest *r, const char *keys, int64_t count, bool more)
{
    const struct kv_header h = {.answer_bytes_max = SIZE_MAX};
    struct buf out = {0}, got = {0};
    Etcdserverpb__RangeResponse *a;

    assert_int_equal(kv_range(store, &h, r, &out), ST_OK);
    a = etcdserverpb__range_response__unpack(NULL, buf_len(&out), out.data);
    assert_non_null(a);
    for (size_t i = 0; i < a->n_kvs; i++) {
        buf_append(&got, a->kvs[i]->key.data, a->kvs[i]->key.len);
        buf_append_byte(&got, ' ');
    }
    assert_string_equal(buf_text(&got), keys);
    assert_int_equal(a->count, count);
    assert_int_equal(a->more, more);
    etcdserverpb__range_response__free_unpacked(a, NULL);
    buf_fini(&out);
    buf_fini(&got);
}

static void put(const char *key, const char *value)
{
    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 0);
    assert_int_equal(mvcc_put(store, slice_of_text(key), slice_of_text(value), 0), ST_OK);
    mvcc_end(store);
}

static void orders_limits_and_filters_are_etcds(void **state)
{
    Etcdserverpb__RangeRequest r;

    (void)state;
    put("a", "3"); /* revisions 2.. */
    put("b", "2");
    put("c", "1");
    put("a", "3");
    etcdserverpb__range_request__init(&r);
    r.key = (ProtobufCBinaryData){1, (uint8_t *)(uintptr_t) "a"};
    r.range_end = (ProtobufCBinaryData){1, (uint8_t *)(uintptr_t) ""};
    expect_keys(&r, "a b c ", 3, false);
    r.limit = 2;
    expect_keys(&r, "a b ", 3, true);
    r.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    expect_keys(&r, "c b ", 3, true);
    r.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE;
    expect_keys(&r, "a b ", 3, true);
    r.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    expect_keys(&r, "c b ", 3, true);
    /* No order: one more than the limit is taken in key order, then sorted, then cut. */
    r.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__NONE;
    r.limit = 1;
    expect_keys(&r, "b ", 3, true);
    r.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY;
    r.min_mod_revision = 4;
    expect_keys(&r, "a ", 3, true);
    r.limit = 0;
    expect_keys(&r, "a c ", 3, false);
    r.revision = 4; /* the second put of a is not there yet */
    expect_keys(&r, "c ", 3, false);
    r.min_mod_revision = 0;
    r.limit = 1;
    expect_keys(&r, "a ", 3, true);
    r.count_only = true;
    expect_keys(&r, "", 3, false);
}

/* Returns how much the answer grew in one step at most. Its keys are numbers that go down. */
static size_t sort_in_slices(int count, size_t value_len, int64_t keys_max)
{
    const struct kv_header h = {.answer_bytes_max = SIZE_MAX};
    char key[16], *value = calloc(1, value_len + 1);
    Etcdserverpb__RangeResponse *a;
    Etcdserverpb__RangeRequest r;
    struct buf out = {0};
    struct kv_range x;
    size_t most = 0;

    memset(value, 'v', value_len);
    for (int i = count; i > 0; i--) {
        snprintf(key, sizeof key, "%06d", i);
        put(key, value);
    }
    etcdserverpb__range_request__init(&r);
    r.key = r.range_end = (ProtobufCBinaryData){1, (uint8_t *)(uintptr_t) ""};
    r.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD;
    kv_range_init(&x, store, &h, &r);
    while (!kv_range_is_done(&x)) {
        size_t before = buf_len(&out);
        assert_int_equal(kv_range_step(&x, keys_max, &out), ST_OK);
        most = buf_len(&out) - before > most ? buf_len(&out) - before : most;
    }
    a = etcdserverpb__range_response__unpack(NULL, buf_len(&out), out.data);
    assert_int_equal(a->n_kvs, count);
    for (int i = 0; i < count; i++) {
        snprintf(key, sizeof key, "%06d", count - i);
        assert_memory_equal(a->kvs[i]->key.data, key, 6);
    }
    etcdserverpb__range_response__free_unpacked(a, NULL);
    kv_range_fini(&x);
    buf_fini(&out);
    free(value);
    return most;
}

static void long_values_that_are_sorted_are_written_in_slices(void **state)
{
    (void)state;
    assert_true(sort_in_slices(60, 100000, KV_RANGE_SLICE_KEYS) < KV_RANGE_SLICE_BYTES + 110000);
}

static void many_keys_that_are_sorted_are_written_in_slices(void **state)
{
    (void)state;
    assert_true(sort_in_slices(1000, 1, 10) < 10 * 30);
}

/* Two ranges of which each would fit. */
static void a_transaction_whose_answer_is_too_large_leaves_nothing(void **state)
{
    struct kv_header h = {.answer_bytes_max = 60};
    Etcdserverpb__TxnRequest r;
    Etcdserverpb__RequestOp op, *ops[2] = {&op, &op};
    Etcdserverpb__RangeRequest range;
    struct buf out = {0};
    struct arena arena;
    struct kv_range x;

    (void)state;
    put("a", "some value");
    arena_init(&arena);
    etcdserverpb__txn_request__init(&r);
    etcdserverpb__request_op__init(&op);
    etcdserverpb__range_request__init(&range);
    range.key = (ProtobufCBinaryData){1, (uint8_t *)(uintptr_t) "a"};
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    op.request_range = &range;
    r.success = ops;
    buf_append_text(&out, "before");
    for (r.n_success = 1; r.n_success <= 2; r.n_success++) {
        out.end = out.start + 6;
        kv_range_init_txn(&x, store, &h, &r, &arena);
        assert_int_equal(kv_range_step(&x, KV_RANGE_SLICE_KEYS, &out), r.n_success == 1 ? ST_OK : ST_ANSWER_TOO_LARGE);
        kv_range_fini(&x);
    }
    assert_int_equal(buf_len(&out), 6);
    arena_fini(&arena);
    buf_fini(&out);
}

static void an_answer_that_is_too_large_is_refused_and_leaves_nothing(void **state)
{
    const struct kv_header h = {.answer_bytes_max = 48}; /* one key and a bit */
    Etcdserverpb__RangeRequest r;
    struct buf out = {0};

    (void)state;
    put("a", "some value");
    put("b", "another value");
    etcdserverpb__range_request__init(&r);
    r.key = (ProtobufCBinaryData){1, (uint8_t *)(uintptr_t) "a"};
    buf_append_text(&out, "before");
    assert_int_equal(kv_range(store, &h, &r, &out), ST_OK);
    out.end = out.start + 6;
    r.range_end = (ProtobufCBinaryData){1, (uint8_t *)(uintptr_t) ""};
    for (int target = 0; target < 5; target++) {
        r.sort_target = (Etcdserverpb__RangeRequest__SortTarget)target;
        assert_int_equal(kv_range(store, &h, &r, &out), ST_ANSWER_TOO_LARGE);
        assert_int_equal(buf_len(&out), 6);
    }
    buf_fini(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(slices_make_the_answer_of_one_piece, open_store, close_store),
        cmocka_unit_test_setup_teardown(a_transaction_in_slices_answers_as_one_in_the_log, open_store, close_store),
        cmocka_unit_test_setup_teardown(the_answer_of_a_write_is_the_same_if_it_is_made_later, open_store, close_store),
        cmocka_unit_test_setup_teardown(a_delete_is_done_though_its_answer_proves_too_large_later, open_store, close_store),
        cmocka_unit_test_setup_teardown(an_answer_whose_revision_has_gone_speaks_of_no_damage, open_store, close_store),
        cmocka_unit_test_setup_teardown(previous_values_of_puts_are_bounded_and_all_puts_are_done, open_store, close_store),
        cmocka_unit_test_setup_teardown(previous_values_of_puts_beyond_a_slice_are_left_for_later, open_store, close_store),
        cmocka_unit_test_setup_teardown(the_ranges_of_a_write_share_one_slice, open_store, close_store),
        cmocka_unit_test_setup_teardown(a_transaction_whose_answer_is_too_large_leaves_nothing, open_store, close_store),
        cmocka_unit_test_setup_teardown(an_answer_that_is_too_large_is_refused_and_leaves_nothing, open_store, close_store),
        cmocka_unit_test_setup_teardown(long_values_that_are_sorted_are_written_in_slices, open_store, close_store),
        cmocka_unit_test_setup_teardown(many_keys_that_are_sorted_are_written_in_slices, open_store, close_store),
        cmocka_unit_test_setup_teardown(orders_limits_and_filters_are_etcds, open_store, close_store),
        cmocka_unit_test_setup_teardown(keys_below_the_minimum_revision_are_counted_but_not_read, open_store, close_store),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
