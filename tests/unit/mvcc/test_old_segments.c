/* SPDX-License-Identifier: Apache-2.0 */
/* Recorded segments of formats 1 and 2 open whole, and are rewritten in format 4 without a loss. */
#include <stdio.h>

#include "mvcc/segment/inspect.h"
#include "mvcc/store/internal.h"
#include "tests/unit/mvcc_samples.h"

static unsigned count_segments(const struct mvcc *s, unsigned format)
{
    unsigned count = 0;

    for (size_t i = 0; i < s->segments.count; i++)
        count += segment_meta(s->segments.list[i])->format == format;
    return count;
}

static uint32_t hash_of(struct mvcc *s)
{
    uint32_t hash;

    assert_int_equal(mvcc_hash(s, 0, &hash), ST_OK);
    return hash;
}

static void on_found(void *arg, bool is_harmless, const char *text)
{
    (void)arg;
    (void)is_harmless;
    fail_msg("%s", text);
}

static void on_read(void *arg, uint64_t done, uint64_t whole)
{
    (void)arg;
    assert_true(done <= whole);
}

static void each_sample_equals_the_store_that_its_recipe_makes_today(void **state)
{
    const struct mvcc_inspector inspector = {.found_fn = on_found, .read_fn = on_read};
    unsigned complete = 0, sparse = 0;
    struct rng rng = {.state = 1};

    (void)state;
    for (size_t i = 0; sample_name(i); i++) {
        struct model m;
        struct mvcc *s;
        uint32_t expected;
        if (strcmp(sample_name(i), "partial-copy") == 0) /* not a store yet; test_deltas.c finishes it */
            continue;
        sample_write(sample_name(i), NULL);
        s = open_compacted();
        expected = hash_of(s);
        mvcc_close(s);
        sample_unpack(sample_name(i), &m);
        assert_int_equal(mvcc_inspect(dir, &inspector, NULL), ST_OK);
        s = open_compacted();
        assert_int_equal(count_segments(s, SEGMENT_FORMAT_CHUNKED), 0);
        complete += count_segments(s, SEGMENT_FORMAT);
        sparse += count_segments(s, SEGMENT_FORMAT_SPARSE);
        assert_int_equal(hash_of(s), expected);
        if (m.log_count)
            model_compare(&m, s, &rng, 100);
        mvcc_close(s);
        model_fini(&m);
    }
    assert_true(complete && sparse);
}

static void rewrite_all(struct mvcc *s)
{
    struct error error;

    for (struct mvcc_rewrite *r; (r = mvcc_rewrite_begin(s));) {
        for (bool is_whole = false; !is_whole;)
            if (mvcc_rewrite_write(r, &is_whole, &error) != ST_OK)
                fail_msg("%s", error.text);
        mvcc_rewrite_end(s, r);
        mvcc_rewrite_free(r);
    }
}

/* These formats record no delta chains, so a compaction can end the base of a delta that is still alive. */
static void old_deltas_survive_a_compaction_at_any_revision(void **state)
{
    struct rng rng = {.state = 2};
    mvcc_rev last = 2;

    (void)state;
    for (mvcc_rev rev = 2; rev <= last; rev += tier_size(5, 1)) {
        struct model m;
        struct mvcc *s;
        char text[32];
        sample_unpack("deltas", &m);
        s = open_compacted();
        last = m.revision;
        model_compact(&m, rev);
        for (int i = 0; i < 10; i++) /* new deltas build on old ones */
            model_draw(&m, &rng);
        model_feed(&m, s);
        while (mvcc_trim(s, UINT32_MAX) || mvcc_has_to_trim(s))
            continue;
        snprintf(text, sizeof text, "%lld", (long long)rev);
        seal_all(s, text);
        rewrite_all(s);
        assert_int_equal(count_segments(s, SEGMENT_FORMAT_CHUNKED), s->segments.count);
        mvcc_close(s);
        s = open_compacted();
        assert_int_equal(model_compare_history(&m, s, rev, m.revision), ST_OK);
        model_compare(&m, s, &rng, 20);
        mvcc_close(s);
        model_fini(&m);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_sample_equals_the_store_that_its_recipe_makes_today),
        cmocka_unit_test(old_deltas_survive_a_compaction_at_any_revision),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
