/* SPDX-License-Identifier: Apache-2.0 */
/* Which opens read a file through the page cache, and what happens to them when the file changes. */
#include "tests/unit/check.h"

#include "common/clock.h"
#include "common/rng.h"
#include "fsd/inode/estale.h"
#include "fsd/inode/page_reads.h"
#include "fsd/inode/sharing.h"

static const struct open_case quiet = {.linked = true, .known = true};

static void a_quiet_file_is_read_through_the_cache(void **state)
{
    struct open_case c = quiet;

    (void)state;
    assert_int_equal(sharing_open(&c), OPEN_CACHED);
    c.cached = true; /* by any number of readers */
    assert_int_equal(sharing_open(&c), OPEN_CACHED);
}

static void possibly_stale_data_bypasses_the_cache(void **state)
{
    (void)state;
    for (unsigned why = 0; why < 4; why++) {
        struct open_case c = quiet;
        c.is_watched = why == 0;
        c.known = why != 1;
        c.awaited = why == 2;
        c.written = why == 3;
        assert_int_equal(sharing_open(&c), OPEN_DIRECT);
    }
}

static void writers_do_not_share_an_inode_with_cached_readers(void **state)
{
    struct open_case c = quiet;

    (void)state;
    c.writes = true;
    assert_int_equal(sharing_open(&c), OPEN_DIRECT);
    c.cached = true;
    assert_int_equal(sharing_open(&c), OPEN_RETRY);
}

static void a_stale_name_is_looked_up_again(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits < 64; bits++) {
        struct open_case c = {
            .writes = bits & 1, .is_watched = bits & 2, .known = bits & 4, .awaited = bits & 8, .written = bits & 16, .cached = bits & 32};
        assert_int_equal(sharing_open(&c), OPEN_RETRY);
    }
}

/*
 * A model of one file that is opened, changed and closed at random by the rules of the sharing table. Two revisions must never be read
 * through one inode's pages, and the size must never change under readers that rely on it.
 */
struct model {
    unsigned cached, writers; /* opens of the inode that the name refers to */
    int revision;             /* the revision in the store */
    int pages;                /* the revision that cached readers have */
    struct open_retries sent_back;
    int64_t now_ns;
};

static void open_it(struct model *m, struct slice key, bool writes)
{
    struct open_case c = {.writes = writes,
                          .linked = true,
                          .known = true,
                          .written = m->writers,
                          .cached = m->cached,
                          .awaited = open_retries_pending(&m->sent_back, key, m->now_ns)};

    switch (sharing_open(&c)) {
    case OPEN_CACHED:
        assert_int_equal(m->writers, 0);
        assert_true(!m->cached || m->pages == m->revision);
        m->pages = m->revision;
        m->cached++;
        break;
    case OPEN_DIRECT:
        m->writers += writes;
        break;
    case OPEN_RETRY:
        assert_true(writes);
        open_retries_add(&m->sent_back, key, 7, 1, true, m->now_ns);
        m->cached = 0;                                  /* they keep their inode */
        for (unsigned others = 0; others < 3; others++) /* readers that open in between do not block the writer */
            open_it(m, key, false);
        open_it(m, key, true);
        open_retries_remove(&m->sent_back, 7);
        break;
    }
    assert_true(!m->writers || !m->cached);
}

static void change_it(struct model *m, bool only_grows)
{
    m->revision++;
    switch (sharing_change(m->cached, only_grows)) {
    case CHANGE_IN_PLACE:
        assert_int_equal(m->cached, 0);
        break;
    case CHANGE_GROWS:
        assert_true(only_grows);
        m->pages = m->revision;
        break;
    case CHANGE_NEW_INODE:
        m->cached = 0;
        break;
    }
}

static void no_interleaving_mixes_revisions(void **state)
{
    struct slice key = slice_of_text("/k");
    struct rng rng = {0};

    (void)state;
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct model m = {.revision = 1, .now_ns = 5 * NS_PER_S};
        rng.state = seed;
        for (unsigned step = 0; step < 200; step++) {
            m.now_ns += (int64_t)rng_below(&rng, 2) * NS_PER_S / 2;
            switch (rng_below(&rng, 5)) {
            case 0:
            case 1:
                open_it(&m, key, rng_below(&rng, 3) == 0);
                break;
            case 2:
                change_it(&m, rng_below(&rng, 2));
                break;
            case 3:
                m.cached -= m.cached > 0;
                break;
            default:
                m.writers -= m.writers > 0;
            }
        }
    }
}

static void an_estale_retry_is_expected_until_it_is_served(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    assert_int_equal(open_retries_find(&s, key, 7, NS_PER_S), 0);
    open_retries_add(&s, key, 7, 100, true, NS_PER_S);
    open_retries_add(&s, key, 8, 200, true, NS_PER_S);
    assert_int_equal(open_retries_find(&s, key, 7, NS_PER_S), 100);
    assert_true(open_retries_pending(&s, key, NS_PER_S));
    assert_false(open_retries_pending(&s, key, NS_PER_S + OPEN_RETRY_NS)); /* the callers never retry */
    open_retries_remove(&s, 7);
    assert_true(open_retries_pending(&s, key, NS_PER_S));
    open_retries_remove(&s, 8);
    assert_false(open_retries_pending(&s, key, NS_PER_S));
    assert_int_equal(open_retries_find(&s, key, 8, NS_PER_S), 0);
    open_retries_add(&s, key, 9, 300, false, NS_PER_S); /* a reader can share any inode */
    assert_false(open_retries_pending(&s, key, NS_PER_S));
}

static void a_retry_without_pid_is_expected_until_a_timeout(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    assert_int_equal(open_retries_find(&s, key, 0, 0), 0);
    assert_false(open_retries_pending(&s, key, 0));
    open_retries_add(&s, key, 0, 100, true, NS_PER_S);
    open_retries_remove(&s, 0); /* one caller has retried; another retry may still arrive */
    assert_int_equal(open_retries_find(&s, key, 0, NS_PER_S), 100);
    assert_true(open_retries_pending(&s, key, NS_PER_S));
    assert_int_equal(open_retries_find(&s, key, 7, NS_PER_S), 0);
    assert_int_equal(open_retries_find(&s, key, 0, NS_PER_S + OPEN_RETRY_NS), 0);
}

static void many_threads_can_retry_one_file(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    for (int32_t pid = 1; pid <= (int32_t)OPEN_RETRIES_MAX; pid++)
        open_retries_add(&s, key, pid, 100, false, 0);
    assert_false(open_retries_divert(&s, key, INT32_MAX, 100, 0));
    for (int32_t pid = 1; pid <= (int32_t)OPEN_RETRIES_MAX; pid++)
        assert_int_equal(open_retries_find(&s, key, pid, 0), 100);
    open_retries_add(&s, key, INT32_MAX, 200, false, 0);
    assert_int_equal(open_retries_find(&s, key, INT32_MAX, 0), 200);
    assert_true(open_retries_divert(&s, key, 7, 100, OPEN_RETRY_NS));
}

/* The retry for a removed file ends at its lookup. A watch that the thread adds next must not get a private inode. */
static void only_a_diverted_reader_gets_a_private_inode(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    open_retries_add(&s, key, 7, 100, false, 0);
    assert_false(open_retries_is_diverted(&s, key, 7, 0));
    assert_true(open_retries_divert(&s, key, 7, 200, 0));
    assert_true(open_retries_is_diverted(&s, key, 7, DIVERTED_RETRY_NS - 1));
    assert_false(open_retries_is_diverted(&s, slice_of_text("/other"), 7, 0));
    open_retries_end_walk(&s, 7);
    assert_false(open_retries_is_diverted(&s, key, 7, 0));
}

static void a_slow_lookup_does_not_expire_a_retry(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    open_retries_add(&s, key, 7, 100, false, 0);
    open_retries_add(&s, key, 8, 100, false, 5 * OPEN_RETRY_NS);
    open_retries_postpone(&s, key, 7, 0, 9 * OPEN_RETRY_NS);
    assert_int_equal(open_retries_find(&s, key, 7, 9 * OPEN_RETRY_NS), 100);
    assert_int_equal(open_retries_find(&s, key, 7, 10 * OPEN_RETRY_NS), 0);
    open_retries_postpone(&s, key, 8, 6 * OPEN_RETRY_NS, 9 * OPEN_RETRY_NS); /* began too late to be the retry */
    assert_int_equal(open_retries_find(&s, key, 8, 9 * OPEN_RETRY_NS), 0);
}

static void a_late_lookup_renews_the_retry_of_an_open_until_its_walk_ends(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");
    int64_t late_ns = QUEUED_RETRY_NS - 1;

    (void)state;
    for (int32_t pid = 7; pid <= 10; pid++)
        open_retries_add(&s, key, pid, 100, true, 0);
    open_retries_add(&s, key, 11, 100, true, late_ns); /* removes the entries that are too old */
    open_retries_note_found(&s, key, 7, 101, late_ns);
    open_retries_note_found(&s, slice_of_text("/other"), 8, 101, late_ns);
    open_retries_end_walk(&s, 9);
    open_retries_note_found(&s, key, 9, 101, late_ns);
    open_retries_note_found(&s, key, 10, 101, QUEUED_RETRY_NS);
    for (int32_t pid = 7; pid <= 10; pid++)
        assert_int_equal(open_retries_find(&s, key, pid, QUEUED_RETRY_NS), pid == 7 ? 100 : 0);
    assert_int_equal(open_retries_find(&s, key, 7, late_ns + OPEN_RETRY_NS), 0);
}

static void a_setattr_is_a_retry_only_on_the_inode_that_its_thread_has_found(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    open_retries_add_call(&s, RETRIED_SETATTR, key, 7, 100, 0);
    assert_false(open_retries_has_found(&s, key, 7, 101, 0));
    open_retries_note_found(&s, key, 7, 100, 0);
    assert_false(open_retries_has_found(&s, key, 7, 100, 0));
    open_retries_note_found(&s, key, 7, 101, 0);
    assert_true(open_retries_has_found(&s, key, 7, 101, QUEUED_RETRY_NS - 1));
    assert_false(open_retries_has_found(&s, key, 7, 101, QUEUED_RETRY_NS));
    assert_false(open_retries_has_found(&s, key, 7, 102, 0));
}

static void a_retried_walk_leads_only_below_its_path_or_through_a_link(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    open_retries_add_call(&s, RETRIED_WALK, key, 7, 1, 0);
    assert_true(open_retries_is_used(&s, key, 7, 100, DIVERTED_RETRY_NS - 1));
    assert_false(open_retries_is_used(&s, key, 7, 100, DIVERTED_RETRY_NS));
    assert_false(open_retries_is_used(&s, key, 8, 100, 0));
    assert_true(open_retries_is_used(&s, slice_of_text("/k/f"), 7, 100, 0));
    assert_false(open_retries_is_used(&s, slice_of_text("/kf"), 7, 100, 0));
    assert_false(open_retries_is_used(&s, slice_of_text("/f"), 7, 100, 0));
    open_retries_pass_link(&s, 7);
    assert_true(open_retries_is_used(&s, slice_of_text("/f"), 7, 100, 0));
}

static void a_retry_ends_at_a_missing_name_or_a_second_estale(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    open_retries_add(&s, key, 7, 100, false, 0);
    assert_true(open_retries_is_used(&s, key, 7, 101, 0));
    open_retries_end_walk(&s, 7);
    assert_false(open_retries_is_used(&s, key, 7, 101, 0));
    open_retries_add_call(&s, RETRIED_WALK, key, 8, 1, 0);
    open_retries_add_call(&s, RETRIED_WALK, key, 8, 1, 0);
    assert_false(open_retries_is_used(&s, key, 8, 101, 0));
}

static void other_calls_leave_an_open_its_retry(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    open_retries_add_call(&s, RETRIED_SETATTR, key, 7, 100, 0);
    open_retries_add_call(&s, RETRIED_OTHER, key, 8, 100, 0);
    for (int32_t pid = 7; pid <= 8; pid++) {
        open_retries_note_found(&s, key, pid, 101, 0);
        assert_true(open_retries_has_found(&s, key, pid, 101, 0));
        assert_int_equal(open_retries_has_found(&s, key, pid, 101, OPEN_RETRY_NS), pid == 7);
        assert_int_equal(open_retries_find(&s, key, pid, 0), 0);
        assert_false(open_retries_is_used(&s, key, pid, 100, 0));
        assert_true(open_retries_is_recent(&s, pid, 0));
        assert_false(open_retries_is_recent(&s, pid, OPEN_RETRY_NS));
    }
    open_retries_add(&s, key, 0, 100, true, 0);
    open_retries_add_call(&s, RETRIED_SETATTR, key, 0, 100, 0); /* may be another caller */
    assert_true(open_retries_pending(&s, key, 0));
}

static void many_failing_calls_leave_space_for_diversions(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    for (int32_t pid = 1; pid <= (int32_t)OPEN_RETRIES_MAX; pid++) {
        open_retries_add_call(&s, RETRIED_OTHER, key, pid, 100, 0);
        assert_true(open_retries_is_recent(&s, pid, 0));
    }
    assert_true(open_retries_divert(&s, key, INT32_MAX, 100, 0));
}

static void the_retry_of_an_open_can_reach_another_file(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    assert_true(open_retries_divert(&s, key, 7, 100, 0));
    assert_true(open_retries_is_used(&s, slice_of_text("/other"), 7, 101, 0));
}

static void an_open_that_has_ended_leaves_the_next_one_its_retry(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    open_retries_add(&s, key, 7, 100, false, 0);
    open_retries_end_walk(&s, 7);
    open_retries_add_call(&s, RETRIED_WALK, key, 7, 101, 0);
    assert_true(open_retries_is_used(&s, key, 7, 102, 0));
}

static void a_crowded_table_diverts_no_retry(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/k");

    (void)state;
    for (int32_t pid = 1; pid <= (int32_t)OPEN_RETRIES_MAX; pid++) {
        open_retries_add_call(&s, RETRIED_WALK, key, pid, 100, 0);
        assert_true(open_retries_is_used(&s, key, pid, 101, 0) || !open_retries_divert(&s, key, pid, 101, 0));
    }
}

static void a_rejected_walk_keeps_the_entry_of_an_open(void **state)
{
    static struct open_retries s;
    struct slice key = slice_of_text("/d/f");

    (void)state;
    open_retries_add(&s, key, 7, 100, true, 0);
    open_retries_add_call(&s, RETRIED_WALK, slice_of_text("/d/"), 7, 1, 1);
    assert_int_equal(open_retries_find(&s, key, 7, 1), 100);
    assert_true(open_retries_pending(&s, key, 1));
    assert_int_equal(open_retries_find(&s, key, 7, OPEN_RETRY_NS), 0);
}

static void attempts_are_classified_by_inode_and_pid(void **state)
{
    (void)state;
    assert_int_equal(estale_attempt(0, 100, 7), ATTEMPT_FIRST);
    assert_int_equal(estale_attempt(100, 100, 7), ATTEMPT_SAME_INODE);
    assert_int_equal(estale_attempt(100, 101, 7), ATTEMPT_OTHER_INODE);
    assert_int_equal(estale_attempt(100, 100, 0), ATTEMPT_UNKNOWN);
}

/* The kernel retries once, so a caller that opens by name must never see ESTALE. */
static void only_the_first_attempt_is_retried(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits < 64; bits++) {
        struct stale_open c = {ATTEMPT_FIRST, bits & 1, bits & 2, bits & 4, bits & 8, bits & 16, bits & 32};

        assert_int_equal(estale_decide(&c), STALE_RETRY);
        c.attempt = ATTEMPT_SAME_INODE;
        assert_int_not_equal(estale_decide(&c), STALE_RETRY);
        for (c.attempt = ATTEMPT_OTHER_INODE; c.attempt <= ATTEMPT_UNKNOWN; c.attempt++) {
            assert_int_not_equal(estale_decide(&c), STALE_RETRY);
            assert_int_not_equal(estale_decide(&c), STALE_FAIL);
        }
    }
}

static void the_second_attempt_gets_the_current_file(void **state)
{
    static const struct {
        struct stale_open c;
        enum stale_action action;
    } rows[] = {
        {{.attempt = ATTEMPT_OTHER_INODE, .has_content = true}, STALE_OPEN_INODE},
        {{.attempt = ATTEMPT_OTHER_INODE, .writes = true, .has_content = true}, STALE_OPEN_BY_NAME},
        {{.attempt = ATTEMPT_UNKNOWN, .has_content = true}, STALE_OPEN_BY_NAME},
        {{.attempt = ATTEMPT_SAME_INODE, .has_content = true, .needs_newest = true}, STALE_OPEN_BY_NAME},
        {{.attempt = ATTEMPT_SAME_INODE, .has_content = true}, STALE_OPEN_INODE},
        {{.attempt = ATTEMPT_SAME_INODE}, STALE_FAIL},
        {{.attempt = ATTEMPT_SAME_INODE, .writes = true, .has_content = true}, STALE_FAIL},
        {{.attempt = ATTEMPT_SAME_INODE, .writes = true, .has_content = true, .accepts_writers = true}, STALE_OPEN_INODE},
        {{.attempt = ATTEMPT_OTHER_INODE, .is_deleted = true}, STALE_NOT_FOUND},
        {{.attempt = ATTEMPT_OTHER_INODE, .is_deleted = true, .has_content = true}, STALE_OPEN_INODE},
        {{.attempt = ATTEMPT_SAME_INODE, .is_deleted = true, .writes = true, .is_blind = true}, STALE_OPEN_BY_NAME},
    };

    (void)state;
    for (size_t n = 0; n < sizeof rows / sizeof *rows; n++)
        assert_int_equal(estale_decide(&rows[n].c), rows[n].action);
}

#define PAGE UINT64_C(4096)

static void a_doubtful_splice_is_refused_and_a_fault_is_served(void **state)
{
    const struct page_read_case ahead = {.bytes = 32 * PAGE}, page = {.offset = 5 * PAGE, .bytes = PAGE};
    const struct page_read_case elsewhere = {.offset = 40 * PAGE, .bytes = PAGE};
    struct page_reads p = {0};

    (void)state;
    assert_false(page_reads_admit(&p, &ahead));
    assert_false(page_reads_admit(&p, &page));
    assert_false(page_reads_admit(&p, &elsewhere)); /* another splice */
    assert_false(page_reads_admit(&p, &ahead));
    assert_false(page_reads_admit(&p, &page));
    assert_true(page_reads_admit(&p, &page));
    assert_true(page_reads_admit(&p, &elsewhere));
}

static void the_faults_of_two_threads_are_served(void **state)
{
    struct page_reads p = {0};

    (void)state;
    assert_false(page_reads_admit(&p, &(struct page_read_case){.bytes = PAGE, .pid = 1}));
    assert_true(page_reads_admit(&p, &(struct page_read_case){.offset = PAGE, .bytes = PAGE, .pid = 2}));
    assert_true(page_reads_admit(&p, &(struct page_read_case){.bytes = PAGE, .pid = 1}));
}

static void a_splice_that_has_begun_is_not_refused(void **state)
{
    struct page_reads p = {0};

    (void)state;
    assert_true(page_reads_admit(&p, &(struct page_read_case){.bytes = PAGE, .is_exact = true}));
    assert_true(page_reads_admit(&p, &(struct page_read_case){.offset = PAGE, .bytes = PAGE}));
}

static void a_stream_has_no_pages(void **state)
{
    struct page_reads p = {0};

    (void)state;
    for (unsigned n = 0; n < 4; n++)
        assert_false(page_reads_admit(&p, &(struct page_read_case){.bytes = PAGE, .is_stream = true, .is_exact = true}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quiet_file_is_read_through_the_cache),
        cmocka_unit_test(possibly_stale_data_bypasses_the_cache),
        cmocka_unit_test(writers_do_not_share_an_inode_with_cached_readers),
        cmocka_unit_test(a_stale_name_is_looked_up_again),
        cmocka_unit_test(no_interleaving_mixes_revisions),
        cmocka_unit_test(an_estale_retry_is_expected_until_it_is_served),
        cmocka_unit_test(a_retry_without_pid_is_expected_until_a_timeout),
        cmocka_unit_test(many_threads_can_retry_one_file),
        cmocka_unit_test(only_a_diverted_reader_gets_a_private_inode),
        cmocka_unit_test(a_slow_lookup_does_not_expire_a_retry),
        cmocka_unit_test(a_late_lookup_renews_the_retry_of_an_open_until_its_walk_ends),
        cmocka_unit_test(a_setattr_is_a_retry_only_on_the_inode_that_its_thread_has_found),
        cmocka_unit_test(a_retried_walk_leads_only_below_its_path_or_through_a_link),
        cmocka_unit_test(a_retry_ends_at_a_missing_name_or_a_second_estale),
        cmocka_unit_test(other_calls_leave_an_open_its_retry),
        cmocka_unit_test(many_failing_calls_leave_space_for_diversions),
        cmocka_unit_test(the_retry_of_an_open_can_reach_another_file),
        cmocka_unit_test(an_open_that_has_ended_leaves_the_next_one_its_retry),
        cmocka_unit_test(a_crowded_table_diverts_no_retry),
        cmocka_unit_test(a_rejected_walk_keeps_the_entry_of_an_open),
        cmocka_unit_test(attempts_are_classified_by_inode_and_pid),
        cmocka_unit_test(only_the_first_attempt_is_retried),
        cmocka_unit_test(the_second_attempt_gets_the_current_file),
        cmocka_unit_test(a_doubtful_splice_is_refused_and_a_fault_is_served),
        cmocka_unit_test(the_faults_of_two_threads_are_served),
        cmocka_unit_test(a_splice_that_has_begun_is_not_refused),
        cmocka_unit_test(a_stream_has_no_pages),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
