/* SPDX-License-Identifier: Apache-2.0 */
/* The estimate of what a compaction would free, against what one does free. */
#include <stdio.h>

#include "mvcc/index/history_size.h"
#include "tests/unit/mvcc_fixture.h"

#define LONG_BYTES 100000u

static void write_key(struct mvcc *s, const char *prefix, unsigned number, size_t value_len)
{
    static const uint8_t value[LONG_BYTES];
    char text[32];
    struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "%s/%08u", prefix, number));

    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    if (value_len)
        assert_int_equal(mvcc_put(s, key, slice_of(value, value_len), 0), ST_OK);
    else
        mvcc_delete(s, &(struct mvcc_span){.from = key, .point = true});
    mvcc_end(s);
}

static struct mvcc *open_empty(void)
{
    empty_dir(dir);
    return open_store(dir);
}

static struct mvcc *restart(struct mvcc *s)
{
    mvcc_rev compacted = mvcc_compact_revision(s);

    seal_all(s, "");
    mvcc_close(s);
    s = open_store(dir);
    mvcc_set_compacted(s, compacted);
    return s;
}

static void a_size_is_rounded_up_by_at_most_a_quarter(void **state)
{
    (void)state;
    for (uint64_t bytes = 4; bytes < UINT32_MAX; bytes += 1 + bytes / 100)
        assert_in_range(size_class_bytes(size_class_of(bytes)), bytes, bytes + bytes / 4);
}

static void a_partial_compaction_leaves_at_least_the_rest(void **state)
{
    struct history_size h = {0};

    (void)state;
    for (mvcc_rev rev = 1; rev <= 1000000; rev++)
        history_size_add(&h, rev, 10);
    for (mvcc_rev rev = 1; rev < 1000000; rev += 9973) {
        history_size_compact(&h, rev);
        assert_in_range(h.bytes, 10 * (1000000 - rev), 10 * (1000000 - rev) + 10000000 / 16);
    }
    history_size_compact(&h, 1000000);
    assert_int_equal(h.bytes, 0);
}

/* The number of dead records says nothing about their size. */
static void history_is_measured_in_bytes(void **state)
{
    struct mvcc *s = open_empty();

    (void)state;
    for (unsigned i = 0; i < 1000; i++)
        write_key(s, "short", i, 10);
    for (unsigned i = 0; i < 20; i++)
        write_key(s, "long", i, LONG_BYTES);
    assert_int_equal(mvcc_history_size(s).disk_bytes, 0);
    assert_int_equal(mvcc_history_size(s).index_bytes, 0);
    for (unsigned i = 0; i < 500; i++)
        write_key(s, "short", i, 11);
    assert_in_range(mvcc_history_size(s).disk_bytes, 500 * 30, 500 * 80);
    compact_to(s, mvcc_revision(s));
    s = restart(s);
    assert_int_equal(mvcc_history_size(s).disk_bytes, 0);
    for (unsigned i = 0; i < 10; i++)
        write_key(s, "long", i, i % 2);
    assert_in_range(mvcc_history_size(s).disk_bytes, 10 * LONG_BYTES, 13 * LONG_BYTES);
    s = restart(s);
    assert_in_range(mvcc_history_size(s).disk_bytes, 10 * LONG_BYTES, 14 * LONG_BYTES);
    mvcc_close(s);
}

static void deltas_become_history_with_their_value(void **state)
{
    static const uint8_t line[100];
    struct mvcc *s = open_empty();

    (void)state;
    write_key(s, "log", 0, LONG_BYTES);
    for (unsigned i = 0; i < 100; i++) {
        struct patch append = {.offset = LONG_BYTES + i * sizeof line, .bytes = slice_of(line, sizeof line)};
        mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
        assert_int_equal(mvcc_patch(s, slice_of_text("log/00000000"), &append, 0), ST_OK);
        mvcc_end(s);
    }
    s = restart(s);
    assert_int_equal(mvcc_history_size(s).disk_bytes, 0);
    write_key(s, "log", 0, 0);
    assert_in_range(mvcc_history_size(s).disk_bytes, LONG_BYTES + 100 * 200, LONG_BYTES * 3 / 2);
    mvcc_close(s);
}

/* Too few records die for a rewrite of their segment, so a start reads them all. */
static void a_compaction_frees_the_estimated_part_of_the_index_for_good(void **state)
{
    struct mvcc *s = open_empty();
    uint64_t estimate, before, after;

    (void)state;
    for (unsigned i = 0; i < 30000; i++)
        write_key(s, i < 20000 ? "live" : "temp", i, 1);
    for (unsigned i = 20000; i < 30000; i++)
        write_key(s, "temp", i, 0);
    write_key(s, "live", 0, 1);
    s = restart(s);
    estimate = mvcc_history_size(s).index_bytes;
    before = mvcc_index_bytes(s);
    compact_to(s, mvcc_revision(s));
    after = mvcc_index_bytes(s);
    assert_in_range(before - after, estimate / 10 * 9, estimate / 10 * 11);
    assert_int_equal(mvcc_history_size(s).index_bytes, 0);
    s = restart(s);
    assert_in_range(mvcc_index_bytes(s), 1, after + after / 20);
    mvcc_close(s);
}

/* The remaining keys are spread over all pages and leaves of the index. */
static void scattered_deletes_leave_no_gaps_in_the_index(void **state)
{
    struct mvcc *s = open_empty();
    uint64_t compacted;

    (void)state;
    for (unsigned i = 0; i < 40000; i++)
        write_key(s, "key", i, 1);
    for (unsigned i = 0; i < 40000; i++)
        if (i % 10)
            write_key(s, "key", i, 0);
    write_key(s, "key", 0, 1);
    compact_to(s, mvcc_revision(s));
    compacted = mvcc_index_bytes(s);
    for (unsigned i = 0; i < 40000; i += 10)
        write_key(s, "key", i, 0);
    assert_int_equal(mvcc_revision(s), 1 + 40000 + 36000 + 1 + 4000); /* each key was found */
    mvcc_close(s);
    s = open_empty();
    for (unsigned i = 0; i < 40000; i += 10)
        write_key(s, "key", i, 1);
    assert_in_range(compacted, 1, mvcc_index_bytes(s) * 3 / 2);
    mvcc_close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_size_is_rounded_up_by_at_most_a_quarter),
        cmocka_unit_test(a_partial_compaction_leaves_at_least_the_rest),
        cmocka_unit_test(history_is_measured_in_bytes),
        cmocka_unit_test(deltas_become_history_with_their_value),
        cmocka_unit_test(a_compaction_frees_the_estimated_part_of_the_index_for_good),
        cmocka_unit_test(scattered_deletes_leave_no_gaps_in_the_index),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
