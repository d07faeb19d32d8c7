/* SPDX-License-Identifier: Apache-2.0 */
/* Walks over a span pass deleted keys without visiting them. */
#include <stdio.h>

#include "common/rng.h"
#include "tests/unit/mvcc_fixture.h"

#define NAMES 40000u
#define LIVE_EVERY 4000u
#define LIVE (NAMES / LIVE_EVERY)
#define LEAF_KEYS 64 /* a read of an older revision visits whole leaves in which a key was deleted since */

static const struct mvcc_span all = {.from = {(const uint8_t *)"dir/", 4}, .to = {(const uint8_t *)"dir0", 4}};

static void write_key(struct mvcc *s, unsigned number, bool is_delete)
{
    char text[32];
    struct slice key = slice_of(text, (size_t)snprintf(text, sizeof text, "dir/%08x", number * 0x9e3779b1u));

    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    if (is_delete)
        mvcc_delete(s, &(struct mvcc_span){.from = key, .point = true});
    else
        assert_int_equal(mvcc_put(s, key, key, 0), ST_OK);
    mvcc_end(s);
}

static struct mvcc *open_with_deleted_keys(void)
{
    struct mvcc *s;

    empty_dir(dir);
    s = open_store(dir);
    for (unsigned i = 0; i < NAMES; i++) {
        write_key(s, i, false);
        if (i % LIVE_EVERY)
            write_key(s, i, true);
    }
    return s;
}

static bool count_key(const struct mvcc_kv *kv, void *count)
{
    (void)kv;
    ++*(unsigned *)count;
    return true;
}

static int64_t visits(struct mvcc *s, struct mvcc_query q, unsigned expected)
{
    struct mvcc_range_result result;
    unsigned count = 0;

    q.span = all;
    assert_int_equal(mvcc_range(s, &q, count_key, &count, &result), ST_OK);
    assert_int_equal(count, expected);
    assert_int_equal(result.count, expected);
    return result.visited;
}

static void assert_visits_at_most(struct mvcc *s, mvcc_rev rev, unsigned expected, int64_t max)
{
    assert_in_range(visits(s, (struct mvcc_query){.rev = rev}, expected), expected, max);
    assert_in_range(visits(s, (struct mvcc_query){.rev = rev, .descending = true}, expected), expected, max);
    assert_in_range(visits(s, (struct mvcc_query){.rev = rev, .grouped = true, .delimiter = '/', .group_offset = 4}, expected), expected,
                    max);
}

static void a_range_visits_only_live_keys(void **state)
{
    struct mvcc *s = open_with_deleted_keys();

    (void)state;
    assert_visits_at_most(s, 0, LIVE, LIVE);
    seal_all(s, "");
    mvcc_close(s);
    s = open_store(dir);
    assert_visits_at_most(s, mvcc_revision(s), LIVE, LIVE);
    mvcc_close(s);
}

static void a_range_of_an_older_revision_skips_keys_that_were_deleted_before_it(void **state)
{
    struct mvcc *s = open_with_deleted_keys();
    mvcc_rev rev = mvcc_revision(s);

    (void)state;
    write_key(s, 0, true);
    assert_visits_at_most(s, rev, LIVE, LIVE + LEAF_KEYS);
    assert_visits_at_most(s, 0, LIVE - 1, LIVE - 1);
    mvcc_close(s);
}

static void batches_of_a_staged_write_count_only_live_keys(void **state)
{
    struct mvcc *s = open_with_deleted_keys();
    struct mvcc_mod_range range = {0};
    struct buf next = {0};
    unsigned left = 2 * LIVE;

    (void)state;
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_true(mvcc_scan_mod_range(s, &all, &left, &range, &next));
    assert_int_equal(range.keys, LIVE);
    assert_true(mvcc_stage_deletes(s, &all, &left, &next));
    assert_int_equal(left, 0);
    mvcc_cancel(s);
    mvcc_close(s);
}

/* Leaves split, share keys and merge meanwhile. */
static void no_key_is_skipped_at_any_revision(void **state)
{
    static bool is_alive[NAMES / 4];
    static unsigned alive_at[2 * NAMES + 2];
    struct rng rng = {.state = 1};
    struct mvcc *s;

    (void)state;
    empty_dir(dir);
    s = open_store(dir);
    for (mvcc_rev rev = 2, oldest = 1; rev < 2 * NAMES; rev++) {
        unsigned i = (unsigned)rng_below(&rng, NAMES / 4);
        while (rev / 5000 % 2 && alive_at[rev - 1] && !is_alive[i]) /* a phase of deletes */
            i = (i + 1) % (NAMES / 4);
        write_key(s, i, is_alive[i]);
        is_alive[i] = !is_alive[i];
        alive_at[rev] = is_alive[i] ? alive_at[rev - 1] + 1 : alive_at[rev - 1] - 1;
        if (rev % 500 == 0) {
            mvcc_rev old = oldest + (mvcc_rev)rng_below(&rng, (uint64_t)(rev - oldest));
            assert_visits_at_most(s, old, alive_at[old], NAMES);
            assert_visits_at_most(s, 0, alive_at[rev], alive_at[rev]);
        }
        if (rev % 19000 == 0)
            compact_to(s, oldest = rev - 300);
    }
    mvcc_close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_range_visits_only_live_keys),
        cmocka_unit_test(a_range_of_an_older_revision_skips_keys_that_were_deleted_before_it),
        cmocka_unit_test(batches_of_a_staged_write_count_only_live_keys),
        cmocka_unit_test(no_key_is_skipped_at_any_revision),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
