/* SPDX-License-Identifier: Apache-2.0 */
/* Each kind of operation is charged, and a transaction beyond its budget changes nothing. */
#include "tests/unit/check.h"

#include <stdio.h>

#include "proto/fields.h"
#include "proto/tree.pb-c.h"
#include "proto/wire.h"
#include "raftd/state/commands/command_table.h"
#include "raftd/state/kv/kv.h"
#include "tests/unit/temp_dir.h"

#define KEYS 4
#define KEY_BYTES 2
#define VALUE "0123456789"
#define VALUE_BYTES (sizeof VALUE - 1)
enum { COMPARE = 1, SUCCESS = 2 };
enum { RANGE = 1, PUT = 2, DELETE = 3, PATCH = 1000 };

static char dir[120];
static struct mvcc *store;
static struct buf txn;
static struct kv_header header;

static void begin(void)
{
    mvcc_begin(store, mvcc_applied_index(store) + 1, 1, 1);
}

static struct slice key_of(unsigned number)
{
    static char key[KEY_BYTES];

    key[0] = 'k';
    key[1] = (char)('0' + number);
    return slice_of(key, sizeof key);
}

static int set_up(void **state)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .no_sync = true};
    struct error error;

    (void)state;
    assert_true(temp_dir_make(dir, sizeof dir, "budget"));
    assert_int_equal(mvcc_open(&o, &store, &error), ST_OK);
    begin();
    for (unsigned i = 0; i < KEYS; i++)
        assert_int_equal(mvcc_put(store, key_of(i), slice_of_text(VALUE), 0), ST_OK);
    mvcc_end(store);
    header = (struct kv_header){.level = LEVEL_0_4, .budget = KV_BUDGET_FIXED};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    mvcc_close(store);
    buf_fini(&txn);
    temp_dir_remove(dir);
    return 0;
}

/* Adds an operation on a key or, with `end`, on all keys. `option` is the number of a field that is set to 1. */
static void add_op(unsigned kind, struct slice key, bool end, unsigned option)
{
    size_t op = wire_open(&txn, SUCCESS), request = wire_open(&txn, kind);

    wire_bytes(&txn, 1, key);
    if (end)
        wire_text(&txn, 2, "l");
    if (option)
        wire_int(&txn, option, 1);
    wire_close(&txn, request);
    wire_close(&txn, op);
}

static enum status apply(void)
{
    mvcc_rev before = mvcc_revision(store);
    struct arena arena;
    enum status st;

    arena_init(&arena);
    begin();
    st = kv_apply_txn(store, &header, kv_unpack_txn(&arena, buf_slice(&txn)), NULL);
    assert_int_equal(mvcc_end(store), before + (st == ST_OK));
    arena_fini(&arena);
    return st;
}

/* Checks that the transaction needs exactly `amount` of one part of the budget. */
static void assert_needs(uint64_t *part, uint64_t amount, enum status refusal)
{
    *part = amount - 1;
    assert_int_equal(apply(), refusal);
    *part = amount;
    assert_int_equal(apply(), ST_OK);
}

static void kept_values_are_charged_but_for_the_first(void **state)
{
    (void)state;
    for (unsigned i = 0; i < KEYS; i++)
        add_op(PUT, key_of(i), false, 5); /* ignore_value */
    assert_needs(&header.budget.copy_bytes, (KEYS - 1) * VALUE_BYTES, ST_COPIES_TOO_LARGE);
    assert_needs(&header.budget.memory_bytes, (KEYS - 1) * VALUE_BYTES, ST_OVER_MEMORY);
    assert_needs(&header.budget.disk_bytes, (KEYS - 1) * VALUE_BYTES, ST_NO_SPACE);
}

static void a_patch_is_charged_as_its_whole_value(void **state)
{
    (void)state;
    for (unsigned i = 0; i < KEYS; i++) {
        size_t op = wire_open(&txn, SUCCESS), patch = wire_open(&txn, PATCH), put = wire_open(&txn, 1);
        wire_bytes(&txn, 1, key_of(i));
        wire_text(&txn, 2, "x");
        wire_close(&txn, put);
        wire_int(&txn, 3, 1); /* replaced */
        wire_int(&txn, 4, VALUE_BYTES);
        wire_close(&txn, patch);
        wire_close(&txn, op);
    }
    assert_needs(&header.budget.copy_bytes, (KEYS - 1) * VALUE_BYTES, ST_COPIES_TOO_LARGE);
}

static void compares_filters_and_previous_values_are_charged(void **state)
{
    size_t compare = wire_open(&txn, COMPARE);

    (void)state;
    wire_int(&txn, 1, ETCDSERVERPB__COMPARE__COMPARE_RESULT__GREATER); /* every version is above 0 */
    wire_text(&txn, 3, "k");
    wire_text(&txn, 64, "l");
    wire_close(&txn, compare);
    add_op(RANGE, slice_of_text("k"), true, 0);
    add_op(RANGE, slice_of_text("k"), true, 10); /* min_mod_revision */
    add_op(PUT, key_of(0), false, 4);            /* prev_kv */
    header.budget.scan_bytes = (uint64_t)KEYS * KEY_BYTES + VALUE_BYTES - 1;
    assert_int_equal(apply(), ST_SCAN_TOO_LARGE);
    header.budget.scan_bytes++;
    assert_needs(&header.budget.scan_keys, 2 * KEYS + 1, ST_SCAN_TOO_LARGE);
}

static void range_deletes_are_charged_but_need_no_memory_or_space(void **state)
{
    (void)state;
    header.budget.memory_bytes = header.budget.disk_bytes = 0;
    add_op(DELETE, slice_of_text("k"), true, 0);
    add_op(DELETE, slice_of_text("k"), true, 0);
    assert_needs(&header.budget.delete_bytes, (uint64_t)2 * KEYS * (72 + KEY_BYTES), ST_DELETE_TOO_LARGE);
}

static void older_cluster_versions_have_no_budget(void **state)
{
    (void)state;
    header = (struct kv_header){.level = LEVEL_0_3};
    add_op(PUT, key_of(0), false, 5);
    add_op(PUT, key_of(1), false, 5);
    assert_int_equal(apply(), ST_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(kept_values_are_charged_but_for_the_first, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_patch_is_charged_as_its_whole_value, set_up, tear_down),
        cmocka_unit_test_setup_teardown(compares_filters_and_previous_values_are_charged, set_up, tear_down),
        cmocka_unit_test_setup_teardown(range_deletes_are_charged_but_need_no_memory_or_space, set_up, tear_down),
        cmocka_unit_test_setup_teardown(older_cluster_versions_have_no_budget, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
