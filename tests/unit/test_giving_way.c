/* SPDX-License-Identifier: Apache-2.0 */
/* How much history gives way when space runs out. */
#include "raftd/node/compaction/space_pressure.h"
#include "tests/unit/check.h"

#define GIB (1ull << 30)

/* Steps until nothing goes any more; *ret_from: up to where it went. */
static unsigned steps(struct history h, unsigned need, mvcc_rev *ret_from)
{
    unsigned count = 0;
    mvcc_rev next;

    while ((next = space_pressure_step(&h, need)) != 0) {
        assert_true(next > h.from && next <= h.to);
        h.from = next;
        count++;
    }
    *ret_from = h.from;
    return count;
}

static void nothing_is_needed_before_the_last_part(void **state)
{
    (void)state;
    assert_int_equal(space_pressure_percent(26, 100), 0);
    assert_int_equal(space_pressure_percent(25, 100), 0);
    assert_int_equal(space_pressure_percent(10, 100), 60);
    assert_int_equal(space_pressure_percent(0, 100), NEED_MAX);
    assert_int_equal(space_pressure_percent(0, 0), 0);
    assert_int_equal(space_pressure_percent(2 * GIB, 1000 * GIB), 0);
    assert_in_range(space_pressure_percent(GIB / 2, 1000 * GIB), 49, 51);
    assert_int_equal(space_pressure_percent(UINT64_MAX, UINT64_MAX), 0);
}

static void the_oldest_goes_first_and_not_all_at_once(void **state)
{
    struct history h = {.from = 1000, .recent = 9000, .to = 10000};

    (void)state;
    assert_int_equal(space_pressure_step(&h, 0), 0);
    assert_in_range(space_pressure_step(&h, 1), 1500, 1600);
    assert_int_equal(space_pressure_step(&h, 50), 5000);
    assert_int_equal(space_pressure_step(&h, NEED_MAX), 9000);
}

static void the_last_minutes_stay_as_long_as_they_can(void **state)
{
    struct history h = {.from = 1000, .recent = 9000, .to = 10000};
    mvcc_rev from;

    (void)state;
    assert_in_range(steps(h, 1, &from), 16, 40);
    assert_int_equal(from, 9000);
    steps(h, NEED_MAX / 2, &from);
    assert_int_equal(from, 9000);
    assert_true(steps(h, 60, &from) > 5);
    assert_int_equal(from, 10000);
    assert_int_equal(steps(h, NEED_MAX, &from), 2);
    assert_int_equal(from, 10000);
}

static void what_is_late_goes_when_it_is_old(void **state)
{
    struct history h = {.from = 5000, .recent = 4000, .to = 5000};

    (void)state;
    assert_int_equal(space_pressure_step(&h, NEED_MAX), 0);
    h.recent = 6000;
    assert_int_equal(space_pressure_step(&h, NEED_MAX), 6000);
}

static void any_revision_will_do(void **state)
{
    struct history h = {.from = 0, .recent = INT64_MAX - 1, .to = INT64_MAX};

    (void)state;
    assert_int_equal(space_pressure_step(&h, NEED_MAX), INT64_MAX - 1);
    assert_true(space_pressure_step(&h, 50) > INT64_MAX / 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(nothing_is_needed_before_the_last_part),
        cmocka_unit_test(the_oldest_goes_first_and_not_all_at_once),
        cmocka_unit_test(the_last_minutes_stay_as_long_as_they_can),
        cmocka_unit_test(what_is_late_goes_when_it_is_old),
        cmocka_unit_test(any_revision_will_do),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
