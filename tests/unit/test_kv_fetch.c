/* SPDX-License-Identifier: Apache-2.0 */
/* What is fetched for a write: the records that it will read, by the members that will read them, and no others. */
#include "raftd/node/commands/kv_fetch.h"

#include <stdio.h>

#include "raftd/node/commands/kv_move.h"
#include "tests/unit/mvcc_fixture.h"

#define KEYS 100
#define BYTES(text) ((ProtobufCBinaryData){sizeof(text) - 1, (uint8_t *)(uintptr_t)(text)})

static struct mvcc *store;
static Etcdserverpb__TxnRequest txn;
static Etcdserverpb__RequestOp op, *ops[] = {&op, &op};
static Etcdserverpb__Compare compare, *compares[] = {&compare};
static Etcdserverpb__RangeRequest range;

static void put_keys(int count)
{
    char key[16];

    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 1);
    for (int i = 0; i < count; i++) {
        snprintf(key, sizeof key, "b/%06d", i);
        assert_int_equal(mvcc_put(store, slice_of_text(key), slice_of_text("value"), 0), ST_OK);
    }
    mvcc_end(store);
}

/* KEYS in a segment; a compare and a range of them all, which are not part of the transaction yet. */
static int begin(void **state)
{
    (void)state;
    empty_dir(dir);
    store = open_store(dir);
    put_keys(KEYS);
    seal_all(store, "");
    etcdserverpb__txn_request__init(&txn);
    etcdserverpb__request_op__init(&op);
    etcdserverpb__compare__init(&compare);
    etcdserverpb__range_request__init(&range);
    txn.compare = compares;
    txn.success = txn.failure = ops;
    compare.key = range.key = BYTES("b/");
    compare.range_end = range.range_end = BYTES("b0");
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VALUE;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    op.request_range = &range;
    return 0;
}

static int end(void **state)
{
    (void)state;
    mvcc_close(store);
    return 0;
}

static size_t count_records(struct kv_prefetch f)
{
    size_t count;

    kv_prefetch_txn(&f, &txn);
    count = mvcc_fetch_records(f.fetch);
    mvcc_fetch_free(f.fetch);
    return count;
}

static void expect_records(size_t for_change, size_t for_response)
{
    assert_int_equal(count_records((struct kv_prefetch){.store = store, .for_change = true}), for_change);
    assert_int_equal(count_records((struct kv_prefetch){.store = store, .for_response = true}), for_response);
}

static void a_compare_is_fetched_by_every_member(void **state)
{
    (void)state;
    txn.n_compare = 1;
    expect_records(KEYS, 0);
}

static void one_key_tells_that_a_span_is_not_empty(void **state)
{
    (void)state;
    txn.n_compare = 1;
    compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__CREATE;
    expect_records(1, 0);
    compare.result = ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER;
    expect_records(KEYS, 0);
}

static void a_range_is_fetched_for_the_answer_as_far_as_it_is_read(void **state)
{
    (void)state;
    txn.n_success = 1;
    txn.n_failure = 1; /* without a compare it is never taken */
    expect_records(0, KEYS);
    range.limit = 5;
    expect_records(0, 6);
    range.sort_target = ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD;
    expect_records(0, 7);
    range.sort_order = ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__ASCEND;
    expect_records(0, KEYS);
    range.count_only = true;
    expect_records(0, 0);
}

static void a_delete_reads_only_for_prev_kv(void **state)
{
    Etcdserverpb__DeleteRangeRequest r = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;

    (void)state;
    r.key = range.key;
    r.range_end = range.range_end;
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    op.request_delete_range = &r;
    txn.n_success = 1;
    expect_records(0, 0);
    r.prev_kv = true;
    expect_records(0, KEYS);
}

static void a_put_reads_what_stood_there(void **state)
{
    Etcdserverpb__PutRequest r = ETCDSERVERPB__PUT_REQUEST__INIT;

    (void)state;
    r.key = BYTES("b/000001");
    op.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    op.request_put = &r;
    txn.n_success = 1;
    expect_records(1, 0);
    r.prev_kv = true;
    expect_records(1, 1);
    assert_int_equal(count_records((struct kv_prefetch){.store = store, .for_change = true, .only_spans = true}), 0);
}

static void a_move_reads_the_tree_that_it_moves(void **state)
{
    struct kv_prefetch f = {.store = store, .for_change = true};
    Raftfs__MoveRequest r = RAFTFS__MOVE_REQUEST__INIT;

    (void)state;
    r.from = BYTES("a");
    r.to = BYTES("b");
    kv_prefetch_move(&f, &r);
    assert_null(f.fetch);
    r.exchange = true;
    kv_prefetch_move(&f, &r);
    assert_int_equal(mvcc_fetch_records(f.fetch), KEYS);
    mvcc_fetch_free(f.fetch);
}

/* Also where all of them are in memory, so that no list fills up. */
static void only_so_many_keys_are_looked_at(void **state)
{
    struct kv_prefetch f = {.store = store, .for_change = true, .for_response = true};

    (void)state;
    put_keys(KV_PREFETCH_KEYS_MAX + KEYS);
    txn.n_compare = 1;
    txn.n_success = txn.n_failure = 2;
    kv_prefetch_txn(&f, &txn);
    assert_int_equal(f.keys_seen, KV_PREFETCH_KEYS_MAX);
    assert_null(f.fetch);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_compare_is_fetched_by_every_member, begin, end),
        cmocka_unit_test_setup_teardown(one_key_tells_that_a_span_is_not_empty, begin, end),
        cmocka_unit_test_setup_teardown(a_range_is_fetched_for_the_answer_as_far_as_it_is_read, begin, end),
        cmocka_unit_test_setup_teardown(a_delete_reads_only_for_prev_kv, begin, end),
        cmocka_unit_test_setup_teardown(a_put_reads_what_stood_there, begin, end),
        cmocka_unit_test_setup_teardown(a_move_reads_the_tree_that_it_moves, begin, end),
        cmocka_unit_test_setup_teardown(only_so_many_keys_are_looked_at, begin, end),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
