/* SPDX-License-Identifier: Apache-2.0 */
/* Which revisions automatic compaction retains. */
#include "common/clock.h"
#include "raftd/node/core/retention.h"
#include "tests/unit/check.h"

#define MINUTE_NS (60 * NS_PER_S)

/* Writes one revision per second and checks that no compaction removes too much. Returns the last compact revision. */
static mvcc_rev run_for(struct retention *r, int64_t seconds, mvcc_rev kept, unsigned *ret_times)
{
    int64_t next_ns = 0;
    mvcc_rev last = 0;

    *ret_times = 0;
    for (int64_t now = 1; now <= seconds; now++) {
        mvcc_rev due;
        if (now * NS_PER_S < next_ns)
            continue;
        due = retention_due(r, now * NS_PER_S, now, NULL, &next_ns);
        assert_true(next_ns > now * NS_PER_S);
        if (!due)
            continue;
        assert_true(due <= now - kept && due >= last);
        last = due;
        ++*ret_times;
    }
    return last;
}

static void history_is_retained_by_age(void **state)
{
    struct retention five_minutes = {.time_ns = 5 * MINUTE_NS}, a_day = {.time_ns = 24 * 60 * MINUTE_NS};
    unsigned times;
    mvcc_rev last = run_for(&five_minutes, 3600, 300, &times);

    (void)state;
    assert_in_range(last, 3600 - 2 * 330, 3600 - 300);
    assert_in_range(times, 10, 12);
    last = run_for(&a_day, 3 * 86400, 86400, &times);
    assert_in_range(last, 2 * 86400 - 3600, 2 * 86400);
    assert_in_range(times, 47, 49);
}

#define HOUR 3600
#define WEEK (7 * 24 * HOUR)

/* Revision N was written at second N, except for a range that a wrong clock has stamped. */
struct stamps {
    mvcc_rev wrong_from, wrong_to;
    int64_t wrong_ns;
};

static bool time_of(void *arg, mvcc_rev rev, int64_t *ret_time_ns)
{
    const struct stamps *s = arg;

    *ret_time_ns = rev >= s->wrong_from && rev < s->wrong_to ? s->wrong_ns : rev * NS_PER_S;
    return true;
}

/* Runs a member that starts at second `start` for some hours, and returns the compact revision. Its wall clock jumps after two. */
static mvcc_rev run_after_start(struct stamps stamps, int64_t start, unsigned hours, mvcc_rev compacted, int64_t jump)
{
    struct retention r = {.time_ns = WEEK * NS_PER_S};

    for (int64_t up = 0, next_ns; up <= (int64_t)hours * HOUR; up += HOUR) {
        struct retention_history h = {(start + up + (up > 2 * HOUR ? jump : 0)) * NS_PER_S, compacted, time_of, &stamps};
        mvcc_rev due = retention_due(&r, (up + 1) * NS_PER_S, start + up, &h, &next_ns);
        compacted = due ? due : compacted;
    }
    return compacted;
}

static void restarts_do_not_extend_the_retention(void **state)
{
    mvcc_rev compacted = -1;

    (void)state;
    for (int64_t now = 1; now < 5 * WEEK; now += 100 * HOUR) {
        compacted = run_after_start((struct stamps){0}, now, 100, compacted, 0);
        assert_int_equal(compacted, now + 100 * HOUR > WEEK ? now + 100 * HOUR - WEEK : -1);
    }
}

static void wrong_clocks_neither_shorten_nor_stop_the_retention(void **state)
{
    const int64_t start = 2 * WEEK, expected = WEEK + 5 * HOUR;

    (void)state;
    assert_int_equal(run_after_start((struct stamps){0}, start, 5, WEEK, 50 * WEEK), expected);
    assert_int_equal(run_after_start((struct stamps){WEEK + 20 * HOUR, start + 1, 1}, start, 5, WEEK, 0), expected);
    assert_int_equal(run_after_start((struct stamps){WEEK, WEEK + HOUR, INT64_MAX / 2}, start, 5, WEEK, 0), expected);
}

static void an_implausible_age_expires_nothing(void **state)
{
    const int64_t start = 100 * (int64_t)WEEK, oldest = start - 24 * (int64_t)HOUR;
    const struct stamps in_1970 = {oldest, oldest + HOUR, 1};
    struct retention r = {.time_ns = WEEK * NS_PER_S};
    struct retention_history years_ahead = {2 * start * NS_PER_S, oldest, time_of, &(struct stamps){0}};

    (void)state;
    for (int64_t up = 1, next_ns; up < WEEK; up += HOUR)
        assert_int_equal(retention_due(&r, up * NS_PER_S, start, &years_ahead, &next_ns), 0);
    assert_int_equal(run_after_start(in_1970, start, 5, oldest, 0), oldest);
    assert_int_equal(run_after_start(in_1970, start + WEEK, 5, oldest, 0), start + 5 * HOUR);
    assert_int_equal(run_after_start((struct stamps){0}, start, 1, -1, 0), start + HOUR - WEEK); /* never compacted before */
}

static void history_is_retained_by_revision_count(void **state)
{
    struct retention r = {.revisions = 1000};
    unsigned times;

    (void)state;
    assert_in_range(run_for(&r, 5000, 1000, &times), 3600, 4000);
    assert_in_range(times, 10, 14);
}

static void all_history_is_retained_by_default(void **state)
{
    struct retention r = {0};
    int64_t next_ns;

    (void)state;
    assert_int_equal(retention_due(&r, 1, 1000, NULL, &next_ns), 0);
    assert_int_equal(next_ns, INT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(history_is_retained_by_age),
        cmocka_unit_test(restarts_do_not_extend_the_retention),
        cmocka_unit_test(wrong_clocks_neither_shorten_nor_stop_the_retention),
        cmocka_unit_test(an_implausible_age_expires_nothing),
        cmocka_unit_test(history_is_retained_by_revision_count),
        cmocka_unit_test(all_history_is_retained_by_default),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
