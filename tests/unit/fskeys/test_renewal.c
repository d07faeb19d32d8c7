/* SPDX-License-Identifier: Apache-2.0 */
/* When a client renews a lease. */
#include "tests/unit/check.h"

#include "common/clock.h"
#include "fskeys/renewal.h"

#define NOW_NS (1000 * NS_PER_S)

static void a_lease_is_renewed_three_times_per_ttl(void **state)
{
    (void)state;
    assert_int_equal(renewal_next_ns(15, NOW_NS), NOW_NS + 5 * NS_PER_S);
    assert_int_equal(renewal_next_ns(9000000000, NOW_NS), NOW_NS + 3000000000 * NS_PER_S); /* etcd's longest TTL */
    assert_int_equal(renewal_next_ns(RENEWAL_TTL_UNKNOWN, NOW_NS), renewal_next_ns(2, NOW_NS));
}

static void a_failure_is_retried_soon_and_never_delays_a_renewal(void **state)
{
    (void)state;
    assert_int_equal(renewal_retry_ns(10, NOW_NS + 3 * NS_PER_S, NOW_NS), NOW_NS + 250 * NS_PER_MS);
    assert_int_equal(renewal_retry_ns(10, NOW_NS + NS_PER_MS, NOW_NS), NOW_NS + NS_PER_MS);
}

static void a_late_response_does_not_stop_the_renewals(void **state)
{
    (void)state;
    assert_true(renewal_may_overlap(10, false));
    assert_true(renewal_may_overlap(RENEWAL_TTL_UNKNOWN, true));
}

static void renewals_for_an_unknown_ttl_do_not_pile_up(void **state)
{
    int64_t due_ns = renewal_next_ns(RENEWAL_TTL_UNKNOWN, NOW_NS);

    (void)state;
    assert_false(renewal_may_overlap(RENEWAL_TTL_UNKNOWN, false));
    assert_int_equal(renewal_retry_ns(RENEWAL_TTL_UNKNOWN, due_ns, NOW_NS), due_ns);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lease_is_renewed_three_times_per_ttl),
        cmocka_unit_test(a_failure_is_retried_soon_and_never_delays_a_renewal),
        cmocka_unit_test(a_late_response_does_not_stop_the_renewals),
        cmocka_unit_test(renewals_for_an_unknown_ttl_do_not_pile_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
