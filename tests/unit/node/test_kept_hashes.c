/* SPDX-License-Identifier: Apache-2.0 */
/* The hashes of the most recently compacted revisions remain available. */
#include <string.h>

#include "proto/wire.h"
#include "tests/unit/one_node.h"

#define MANY 5000 /* records: several batches */

static int64_t now;

static void pass(int64_t ms)
{
    for (int64_t end = now + ms * MS; now < end;) {
        now += MS;
        node_tick(node, now);
        node_run(node);
    }
}

static void on_done(void *arg, enum status st, struct slice bytes)
{
    (void)arg;
    (void)bytes;
    assert_int_equal(st, ST_OK);
}

static void propose(enum command_kind kind, struct slice payload)
{
    assert_int_equal(node_propose(node, NULL, kind, payload, INT64_MAX, on_done, NULL, NULL), ST_OK);
    node_run(node);
}

/* Puts a value and returns its revision. */
static mvcc_rev put_value(unsigned key, size_t len)
{
    struct buf b = {0};

    wire_bytes(&b, 1, slice_of(&key, sizeof key));
    wire_message(&b, 2, len);
    memset(buf_reserve(&b, len), 'v', len);
    *buf_reserve(&b, len) = 'w'; /* marks the start, so that flip_in_store hits the value in every segment format */
    buf_commit(&b, len);
    propose(COMMAND_PUT, buf_slice(&b));
    buf_fini(&b);
    return mvcc_revision(store);
}

static mvcc_rev put(unsigned key)
{
    return put_value(key, 1);
}

static void put_many(void)
{
    for (unsigned i = 0; i < MANY; i++)
        put(i);
}

static void compact(mvcc_rev rev)
{
    struct buf b = {0};

    wire_int(&b, 1, rev);
    propose(COMMAND_COMPACT, buf_slice(&b));
    buf_fini(&b);
    assert_int_equal(mvcc_compact_revision(store), rev);
}

static void begin(uint64_t seal_entries)
{
    now = 0;
    open_node(1, seal_entries, false);
    pass(20);
}

static uint32_t hash_of(mvcc_rev rev)
{
    uint32_t hash;

    assert_int_equal(mvcc_hash(store, rev, &hash), ST_OK);
    return hash;
}

static bool is_known(mvcc_rev rev)
{
    struct mvcc_hasher h;
    mvcc_rev before;

    return node_kept_hash(node, rev, &h, &before);
}

static void check(mvcc_rev rev, uint32_t hash, mvcc_rev compacted_before)
{
    struct mvcc_hasher h;
    mvcc_rev before;

    assert_true(node_kept_hash(node, rev, &h, &before));
    assert_true(mvcc_hash_is_done(&h));
    assert_int_equal(h.rev, rev);
    assert_int_equal(h.crc, hash);
    assert_int_equal(before, compacted_before);
}

static void the_eleventh_hash_evicts_the_first(void **state)
{
    mvcc_rev revs[KEPT_HASHES_MAX + 1], before = -1;

    (void)state;
    begin(UINT64_MAX);
    for (unsigned i = 0; i <= KEPT_HASHES_MAX; i++) {
        uint32_t hash;
        put(i % 3);
        revs[i] = put(i % 2);
        hash = hash_of(revs[i]);
        put(0);
        assert_false(is_known(revs[i]));
        compact(revs[i]);
        pass(2);
        check(revs[i], hash, before);
        assert_false(is_known(revs[i] - 1));
        assert_int_equal(is_known(revs[0]), i < KEPT_HASHES_MAX);
        before = revs[i];
    }
    for (unsigned i = 1; i <= KEPT_HASHES_MAX; i++)
        assert_true(is_known(revs[i]));
    assert_false(is_known(0));
    assert_false(is_known(mvcc_revision(store)));
    close_node();
    open_node(1, UINT64_MAX, false); /* the restart replays the whole log */
    assert_int_equal(mvcc_compact_revision(store), before);
    pass(20);
    for (unsigned i = 0; i <= KEPT_HASHES_MAX; i++)
        assert_false(is_known(revs[i]));
    close_node();
}

static void history_is_trimmed_as_soon_as_it_is_hashed(void **state)
{
    mvcc_rev revs[3];
    uint32_t hashes[3];

    (void)state;
    begin(UINT64_MAX);
    put_many();
    for (unsigned i = 0; i < 3; i++) {
        revs[i] = put(i);
        put(i);
    }
    for (unsigned i = 0; i < 3; i++) {
        hashes[i] = hash_of(revs[i]);
        compact(revs[i]);
    }
    pass(1);
    put_many(); /* overwrites all of it */
    assert_true(is_known(revs[0]) && is_known(revs[2]));
    assert_true(node_is_reclaiming(node, revs[0]));
    assert_false(mvcc_is_trimmed(store));
    pass(40);
    check(revs[0], hashes[0], -1);
    check(revs[1], hashes[1], revs[0]);
    check(revs[2], hashes[2], revs[1]);
    pass(40);
    assert_true(mvcc_is_trimmed(store));
    assert_false(node_is_reclaiming(node, revs[2]));
    close_node();
}

/* The storage thread never gets to read the segment. */
static void a_hash_that_is_queued_too_long_is_dropped(void **state)
{
    mvcc_rev first, second;

    (void)state;
    begin(50);
    for (unsigned i = 0; !seals; i++)
        put(i);
    write_seal();
    first = put(1);
    compact(first);
    second = put(1);
    compact(second);
    pass(4900);
    assert_true(is_known(first) && is_known(second));
    pass(200);
    assert_true(is_known(first)); /* the hash is still being computed */
    assert_false(is_known(second));
    close_node();
}

static void space_pressure_drops_a_pending_hash_to_trim_history(void **state)
{
    mvcc_rev rev;

    (void)state;
    history_gives_way = true;
    segment_bytes = 4 << 20;
    space_low_bytes = 1 << 20;
    begin(50);
    for (unsigned i = 0; !seals; i++)
        put(i);
    write_seal();
    for (unsigned i = 0; i < 3; i++)
        rev = put_value(1, 700000);
    pass(2000);
    compact(rev - 1);
    pass(100);
    assert_true(is_known(rev - 1));
    assert_false(mvcc_is_trimmed(store));
    memory_disk_set_size(disk, 4 << 20);
    for (unsigned i = 0; is_known(rev - 1); i++) {
        assert_true(i < 2000);
        pass(1);
    }
    pass(10);
    assert_true(mvcc_is_trimmed(store));
    assert_false(node_members(node)->list[0].no_space);
    rev = put(1);
    compact(rev);
    assert_false(is_known(rev)); /* and no other hash is started */
    close_node();
}

static void unreadable_history_has_no_hash(void **state)
{
    struct node_job *reads;
    mvcc_rev rev;

    (void)state;
    begin(50);
    rev = put_value(7, 600);
    for (unsigned i = 0; !seals; i++)
        put(i);
    write_seal();
    flip_in_store("wvvvvvvv");
    compact(rev);
    pass(2); /* trimming and hashing alternate */
    assert_true(is_known(rev));
    reads = job;
    assert_int_equal(jobs, 1);
    reads->run_fn(reads);
    node_on_job_done(node, reads);
    pass(20);
    assert_false(is_known(rev));
    assert_true(mvcc_is_trimmed(store));
    close_node();
}

static void a_large_store_is_not_hashed(void **state)
{
    mvcc_rev rev;

    (void)state;
    hashed_bytes_max = 10000;
    begin(UINT64_MAX);
    rev = put(1);
    compact(rev);
    assert_true(is_known(rev));
    rev = put_value(1, 10000);
    compact(rev);
    assert_false(is_known(rev));
    close_node();
}

static mvcc_rev insert_a_byte(unsigned key, size_t offset, size_t len)
{
    struct buf b = {0};
    size_t op = wire_open(&b, 2), patch = wire_open(&b, 1000), put = wire_open(&b, 1);

    wire_bytes(&b, 1, slice_of(&key, sizeof key));
    wire_bytes(&b, 2, slice_of_text("x"));
    wire_close(&b, put);
    wire_uint(&b, 2, offset);
    wire_uint(&b, 4, len);
    wire_close(&b, patch);
    wire_close(&b, op);
    propose(COMMAND_TXN, buf_slice(&b));
    buf_fini(&b);
    return mvcc_revision(store);
}

static void a_long_value_is_hashed_after_many_appends_but_not_after_many_edits(void **state)
{
    size_t len = 1u << 20;
    mvcc_rev rev;

    (void)state;
    begin(UINT64_MAX);
    put_value(1, len);
    for (unsigned i = 0; i < 2 * KEPT_HASH_SURPLUS_BYTES >> 20; i++, len++)
        rev = insert_a_byte(1, len, len);
    compact(rev);
    pass(20);
    assert_true(is_known(rev));
    for (unsigned i = 0; i < 2 * KEPT_HASH_SURPLUS_BYTES >> 20; i++, len++)
        rev = insert_a_byte(1, len - 1, len);
    compact(rev);
    pass(200);
    assert_false(is_known(rev));
    assert_true(mvcc_is_trimmed(store));
    close_node();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_eleventh_hash_evicts_the_first, set_up, tear_down),
        cmocka_unit_test_setup_teardown(history_is_trimmed_as_soon_as_it_is_hashed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_hash_that_is_queued_too_long_is_dropped, set_up, tear_down),
        cmocka_unit_test_setup_teardown(space_pressure_drops_a_pending_hash_to_trim_history, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unreadable_history_has_no_hash, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_large_store_is_not_hashed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_long_value_is_hashed_after_many_appends_but_not_after_many_edits, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
