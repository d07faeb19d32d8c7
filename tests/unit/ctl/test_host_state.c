/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a host in a rollout follows from its report. */
#include "tests/unit/check.h"

#include "proto/host_report.h"

/* The tree was last changed in revision 10, and read at revision 15. */
static const struct tree_version wanted = {.read_rev = 15, .changed_rev = 10, .key_count = 3};

static enum host_state state_of(int64_t rev, int64_t seen_rev, int64_t key_count, int64_t rejected_rev, bool is_alive)
{
    struct report r = {.rev = rev, .seen_rev = seen_rev, .key_count = key_count, .rejected_rev = rejected_rev};

    r.error = slice_of_text(rejected_rev ? "check failed" : "");
    return report_state(&r, is_alive, &wanted);
}

static void only_the_same_tree_or_a_later_one_counts(void **state)
{
    (void)state;
    assert_int_equal(state_of(10, 11, 3, 0, true), HOST_APPLIED);
    assert_int_equal(state_of(20, 20, 7, 0, true), HOST_APPLIED);
    assert_int_equal(state_of(5, 9, 3, 0, true), HOST_PENDING);
    assert_int_equal(state_of(10, 11, 4, 0, true), HOST_PENDING); /* a key was deleted after revision 11 */
}

static void a_rejection_counts_unless_the_host_runs_this_tree(void **state)
{
    (void)state;
    assert_int_equal(state_of(5, 10, 3, 10, true), HOST_REJECTED);
    assert_int_equal(state_of(5, 9, 3, 8, true), HOST_PENDING);
    assert_int_equal(state_of(10, 20, 3, 20, true), HOST_APPLIED);
    assert_int_equal(state_of(5, 20, 3, 20, true), HOST_REJECTED);    /* it never ran revision 10 */
    assert_int_equal(state_of(1000, 20, 3, 20, true), HOST_REJECTED); /* a revision from before a restore */
}

static void a_missing_host_is_no_success_but_its_rejection_stands(void **state)
{
    (void)state;
    assert_int_equal(state_of(10, 11, 3, 0, false), HOST_MISSING);
    assert_int_equal(state_of(5, 10, 3, 10, false), HOST_REJECTED);
}

static void a_report_from_a_backup_does_not_count(void **state)
{
    struct report sent = {.rev = 10, .seen_rev = 11, .key_count = 3, .cluster_id = UINT64_MAX - 1}, received;
    struct tree_version version = wanted;
    struct buf value = {0};
    struct arena arena;

    (void)state;
    arena_init(&arena);
    report_encode(&sent, &value);
    assert_true(report_decode(buf_slice(&value), &arena, &received));
    version.cluster_id = sent.cluster_id;
    assert_int_equal(report_state(&received, true, &version), HOST_APPLIED);
    version.cluster_id--;
    assert_int_equal(report_state(&received, true, &version), HOST_PENDING);
    arena_fini(&arena);
    buf_fini(&value);
}

static void a_modified_host_is_neither_applied_nor_a_rejection(void **state)
{
    struct report sent = {.rev = 10, .seen_rev = 11, .key_count = 3, .is_modified = true, .error = slice_of_text("limit")}, received;
    struct buf value = {0};
    struct arena arena;

    (void)state;
    arena_init(&arena);
    report_encode(&sent, &value);
    assert_non_null(strstr(buf_text(&value), "\"seen\":0,")); /* for readers that do not know the state */
    assert_true(report_decode(buf_slice(&value), &arena, &received));
    assert_int_equal(report_state(&received, true, &wanted), HOST_MODIFIED);
    assert_int_equal(report_state(&received, false, &wanted), HOST_MISSING);
    received.seen_rev = 9; /* the wanted tree will heal it */
    assert_int_equal(report_state(&received, true, &wanted), HOST_PENDING);
    arena_fini(&arena);
    buf_fini(&value);
}

static enum departure departure_of(const char *value)
{
    struct report received;
    struct arena arena;

    arena_init(&arena);
    assert_true(report_decode(slice_of_text(value), &arena, &received));
    arena_fini(&arena);
    return received.left;
}

static void a_departure_does_not_depend_on_the_error_text(void **state)
{
    (void)state;
    for (enum departure d = DEPARTURE_NONE; d <= DEPARTURE_CUT_OFF; d++) {
        struct buf value = {0};
        report_encode(&(struct report){.candidate = 7, .error = slice_of_text("other words"), .left = d}, &value);
        assert_int_equal(departure_of(buf_text(&value)), d);
        buf_fini(&value);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_same_tree_or_a_later_one_counts),
        cmocka_unit_test(a_departure_does_not_depend_on_the_error_text),
        cmocka_unit_test(a_rejection_counts_unless_the_host_runs_this_tree),
        cmocka_unit_test(a_missing_host_is_no_success_but_its_rejection_stands),
        cmocka_unit_test(a_report_from_a_backup_does_not_count),
        cmocka_unit_test(a_modified_host_is_neither_applied_nor_a_rejection),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
