/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers, sizes, durations and misspelled names as users type them. */
#include "common/array.h"
#include "common/clock.h"
#include "common/decimal.h"
#include "common/suggest.h"
#include "common/units.h"
#include "tests/unit/check.h"

static void decimals_are_digits_up_to_a_limit(void **state)
{
    static const struct {
        const char *text;
        uint64_t number;
    } good[] = {
        {"0", 0}, {"9", 9}, {"000000000000000000000010", 10}, {"9223372036854775807", INT64_MAX}, {"18446744073709551615", UINT64_MAX}};
    static const char *const bad[] = {
        "", "+1", "-0", " 1", "1\n", "1.0", "0x1", "/", ":", "\xb1", "18446744073709551616", "100000000000000000000"};
    uint64_t number = 7;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        assert_false(decimal_parse(slice_of_text(bad[i]), UINT64_MAX, &number));
    assert_false(decimal_parse(slice_of(NULL, 0), UINT64_MAX, &number));
    assert_false(decimal_parse(slice_of("1\0", 2), UINT64_MAX, &number));
    assert_false(decimal_parse(slice_of_text("101"), 100, &number));
    assert_int_equal(number, 7);
    for (size_t i = 0; i < COUNT_OF(good); i++) {
        assert_true(decimal_parse(slice_of_text(good[i].text), good[i].number, &number));
        assert_int_equal(number, good[i].number);
    }
}

static void digits_end_at_another_byte_or_with_the_slice(void **state)
{
    struct slice range = slice_of_text("12-34"), start = slice_of("123", 2);

    (void)state;
    assert_true(slice_is(decimal_cut_digits(&range), "12"));
    assert_int_equal(decimal_cut_digits(&range).len, 0);
    assert_true(slice_is(range, "-34"));
    assert_true(slice_is(decimal_cut_digits(&start), "12"));
    assert_int_equal(start.len, 0);
}

static void sizes_have_decimal_and_binary_units(void **state)
{
    static const struct {
        const char *text;
        int64_t bytes;
    } good[] = {{"0", 0},           {"-1", -1},        {"1572864", 1572864}, {"8GB", 8000000000}, {"8GiB", 8LL << 30},
                {"8Gi", 8LL << 30}, {"512M", 1 << 29}, {"1.5 MiB", 1572864}, {"64k", 65536},      {"2tb", 2000000000000},
                {"100B", 100},      {"0.29KB", 290}};
    static const char *const bad[] = {"", "GB", "1.5", "8G B", "8GBs", "8X", "-1GB", "1,5GB", "1G1M", "8388608T", "9223372036854775808"};
    int64_t bytes;

    (void)state;
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        assert_true(units_parse_size(good[i].text, &bytes));
        assert_int_equal(bytes, good[i].bytes);
    }
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
        assert_false(units_parse_size(bad[i], &bytes));
}

static void durations_have_days_and_weeks(void **state)
{
    int64_t ns;

    (void)state;
    assert_true(units_parse_duration("7d", &ns) && ns == NS_PER_S * 7 * 86400);
    assert_true(units_parse_duration("1w", &ns) && ns == NS_PER_S * 7 * 86400);
    assert_true(units_parse_duration("1.5d12h", &ns) && ns == NS_PER_S * 2 * 86400);
    assert_false(units_parse_duration("16000w", &ns));
}

static const char *suggest(const char *typed)
{
    static const char *const names[] = {"endpoints",    "publish", "log", "limit", "w", "initial-cluster", "initial-cluster-state",
                                        "max_staleness"};
    struct suggestion s = {.typed = slice_of_text(typed)};

    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        suggestion_consider(&s, names[i]);
    return s.name ? s.name : "";
}

static void only_close_names_are_suggested(void **state)
{
    static const char *const cases[][2] = {{"pubish", "publish"},
                                           {"lgo", "log"},
                                           {"pub", "publish"},
                                           {"ENDPOINT", "endpoints"},
                                           {"cluster", "initial-cluster"},
                                           {"max-staleness", "max_staleness"},
                                           {"intial-clustr-state", "initial-cluster-state"},
                                           {"", ""},
                                           {"n", ""},
                                           {"lo", ""},
                                           {"point", ""},
                                           {"list", ""},
                                           {"frobnicate", ""}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_string_equal(suggest(cases[i][0]), cases[i][1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(decimals_are_digits_up_to_a_limit),   cmocka_unit_test(digits_end_at_another_byte_or_with_the_slice),
        cmocka_unit_test(sizes_have_decimal_and_binary_units), cmocka_unit_test(durations_have_days_and_weeks),
        cmocka_unit_test(only_close_names_are_suggested),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
