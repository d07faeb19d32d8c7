/* SPDX-License-Identifier: Apache-2.0 */
/* What a client may do on its connection, and what it may not do all the time. */
#include "tests/unit/check.h"

#include <string.h>

#include "common/clock.h"
#include "common/limits.h"
#include "net/http/flood.h"

#define START (1000 * NS_PER_S)
#define MIN_TIME (5 * NS_PER_S)

/* How many of them pass, all at once. */
static unsigned run_of(struct flood_guard *c, enum flood_event deed, int64_t now_ns)
{
    unsigned n = 0;

    while (!flood_count(c, deed, now_ns))
        n++;
    return n;
}

static void each_deed_has_its_allowance_and_its_word(void **state)
{
    static const struct {
        enum flood_event deed;
        unsigned at_once;
        const char *word;
    } rows[] = {
        {FLOOD_ERROR, CONN_ERRORS_MAX, "too many errors"},          {FLOOD_EMPTY_DATA, CONN_ERRORS_MAX, "too many empty frames"},
        {FLOOD_SETTINGS, CONN_ERRORS_MAX, "too many settings"},     {FLOOD_RESET, CONN_RESETS_MAX, "too many resets"},
        {FLOOD_WINDOW_UPDATE, CONN_UPKEEP_MAX, "too many window updates"}, {FLOOD_PRIORITY, CONN_UPKEEP_MAX, "too many priorities"},
        {FLOOD_IGNORED_FRAME, CONN_UPKEEP_MAX, "too many odd frames"},        {FLOOD_SLOW_REQUEST, CONN_ERRORS_MAX, "too many unfinished requests"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct flood_guard c = {0};
        assert_int_equal(run_of(&c, rows[i].deed, START), rows[i].at_once);
        assert_string_equal(flood_count(&c, rows[i].deed, START), rows[i].word);
    }
}

static void an_allowance_comes_back_with_time_and_never_grows(void **state)
{
    struct flood_guard c = {0};

    (void)state;
    run_of(&c, FLOOD_ERROR, START);
    assert_int_equal(run_of(&c, FLOOD_ERROR, START + 3 * NS_PER_S), 3 * CONN_ERRORS_PER_S - 1);
    assert_int_equal(run_of(&c, FLOOD_ERROR, START + 3600 * NS_PER_S), CONN_ERRORS_MAX);
    /* Also where they come faster than one returns. */
    for (int64_t now = START + 7200 * NS_PER_S, end = now + 60 * NS_PER_S; now < end; now += NS_PER_S / CONN_ERRORS_PER_S + 1)
        assert_null(flood_count(&c, FLOOD_ERROR, now));
}

static void whoever_reads_may_say_so(void **state)
{
    struct flood_guard c = {0};

    (void)state;
    for (unsigned i = 0; i < 10 * CONN_UPKEEP_MAX; i++) {
        flood_credit(&c, true);
        assert_null(flood_count(&c, FLOOD_WINDOW_UPDATE, START));
        assert_null(flood_count(&c, FLOOD_WINDOW_UPDATE, START));
        assert_null(flood_count_ping(&c, true, START));
    }
}

static void keep_alive_pings_are_judged_as_grpc_does(void **state)
{
    struct flood_guard c = {.ping_interval_ns = MIN_TIME};
    int64_t now = START;

    (void)state;
    for (int i = 0; i < 100; i++, now += MIN_TIME)
        assert_null(flood_count_ping(&c, true, now));
    for (int strike = 0; strike < 2; strike++)
        assert_null(flood_count_ping(&c, true, now));
    flood_credit(&c, true); /* an answer makes up for it */
    for (int strike = 0; strike < 3; strike++)
        assert_null(flood_count_ping(&c, true, now));
    assert_string_equal(flood_count_ping(&c, true, now), "too_many_pings");
}

static void a_connection_without_calls_needs_no_pings(void **state)
{
    struct flood_guard c = {.ping_interval_ns = MIN_TIME};

    (void)state;
    for (int i = 0; i < 3; i++)
        assert_null(flood_count_ping(&c, false, START + 60 * i * NS_PER_S));
    assert_non_null(flood_count_ping(&c, false, START + 180 * NS_PER_S));
}

static void who_is_not_judged_may_still_not_flood(void **state)
{
    struct flood_guard c = {0};
    unsigned n = 0;

    (void)state;
    while (!flood_count_ping(&c, false, START))
        n++;
    assert_int_equal(n, CONN_UPKEEP_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_deed_has_its_allowance_and_its_word),
        cmocka_unit_test(an_allowance_comes_back_with_time_and_never_grows),
        cmocka_unit_test(whoever_reads_may_say_so),
        cmocka_unit_test(keep_alive_pings_are_judged_as_grpc_does),
        cmocka_unit_test(a_connection_without_calls_needs_no_pings),
        cmocka_unit_test(who_is_not_judged_may_still_not_flood),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
