/* SPDX-License-Identifier: Apache-2.0 */
/* A segment that outgrows its first estimate, or one TDB file (doc/formats/segment.md). */
#include <glob.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "mvcc/segment/dbfile.h"
#include "mvcc/segment/segment.h"
#include "tests/unit/mvcc_fixture.h"
#include "tests/unit/mvcc_model.h"

#define FILE_BYTES 20000
#define VALUE_BYTES 30000
#define VALUES 12u

static size_t count_overflow_files(void)
{
    glob_t found = {0};
    size_t count = glob(name_of(dir, 1, ".overflow*"), 0, NULL, &found) == 0 ? found.gl_pathc : 0;

    globfree(&found);
    return count;
}

static struct slice value_of(unsigned i)
{
    static uint8_t value[VALUE_BYTES];

    memset(value, 'a' + (int)i, sizeof value);
    return slice_of(value, sizeof value);
}

/* Flushes one revision that is many times larger than a file. */
static struct mvcc *flush_large_revision(void)
{
    struct mvcc *s;

    segment_set_file_bytes_max(FILE_BYTES);
    empty_dir(dir);
    s = open_store(dir);
    mvcc_begin(s, 1, 1, 1);
    for (unsigned i = 0; i < VALUES; i++)
        assert_int_equal(mvcc_put(s, slice_of(&i, sizeof i), value_of(i), 0), ST_OK);
    mvcc_end(s);
    seal_all(s, "state");
    assert_true(count_overflow_files() >= VALUES);
    return s;
}

static void a_revision_that_is_larger_than_a_file_is_flushed(void **state)
{
    struct mvcc_stats stats;
    struct mvcc *s;

    (void)state;
    mvcc_close(flush_large_revision());
    s = open_store(dir);
    for (unsigned i = 0; i < VALUES; i++) {
        struct mvcc_kv kv;
        assert_int_equal(mvcc_get(s, slice_of(&i, sizeof i), 0, true, &kv), ST_OK);
        assert_int_equal(kv.value.len, VALUE_BYTES);
        assert_memory_equal(kv.value.data, value_of(i).data, VALUE_BYTES);
    }
    mvcc_get_stats(s, &stats);
    assert_true(stats.disk_bytes > (uint64_t)VALUES * VALUE_BYTES);
    mvcc_close(s);
}

static void overflow_files_are_opened_again_after_a_rest(void **state)
{
    struct segment *segment;
    struct buf record = {0};
    struct error error;

    (void)state;
    mvcc_close(flush_large_revision());
    assert_int_equal(segment_open(dir, 1, &segment, &error), ST_OK);
    segment_rest(segment);
    assert_int_equal(segment_get(segment, 2, 0, true, &record), ST_OK);
    segment_close(segment);
    buf_fini(&record);
}

static void a_missing_overflow_file_is_corruption(void **state)
{
    struct error error;
    struct mvcc *s;

    (void)state;
    mvcc_close(flush_large_revision());
    assert_int_equal(unlink(name_of(dir, 1, ".overflow3")), 0);
    assert_int_equal(try_open(dir, &s, &error), ST_CORRUPT);
    assert_non_null(strstr(error.text, "0000000000000001.overflow3"));
}

static void overflow_files_are_removed_with_their_segment(void **state)
{
    (void)state;
    mvcc_close(flush_large_revision());
    segment_remove(dir, 1);
    assert_int_equal(count_overflow_files(), 0);

    mvcc_close(flush_large_revision());
    assert_int_equal(unlink(name_of(dir, 1, ".tdb")), 0); /* as after a crash */
    mvcc_close(open_store(dir));
    assert_int_equal(count_overflow_files(), 0);
}

static void a_history_in_many_files_equals_the_model(void **state)
{
    struct rng rng = {.state = 7};
    struct model m;
    struct mvcc *s;

    (void)state;
    segment_set_file_bytes_max(FILE_BYTES / 4);
    empty_dir(dir);
    model_init(&m);
    s = open_store(dir);
    for (int i = 0; i < 300; i++)
        model_draw(&m, &rng);
    model_feed(&m, s);
    seal_all(s, "state");
    mvcc_close(s);
    assert_true(count_overflow_files() > 1);
    s = open_store(dir);
    model_compare(&m, s, &rng, 100);
    mvcc_close(s);
    model_fini(&m);
}

static void space_that_tdb_adds_but_does_not_use_is_released(void **state)
{
    struct dbfile_writer w;
    struct buf value = {0};
    struct dbfile *f;
    struct stat st;
    unsigned key = 0;

    (void)state;
    assert_int_equal(dbfile_create(&w, name_of(copy, 1, ".tdb"), 0, 0, true), 0);
    assert_int_equal(dbfile_store(&w, slice_of(&key, sizeof key), value_of(0)), 0);
    assert_int_equal(dbfile_finish(&w), 0);
    assert_int_equal(stat(name_of(copy, 1, ".tdb"), &st), 0);
    assert_true(st.st_blocks * 512 < st.st_size / 4);
    f = dbfile_open(name_of(copy, 1, ".tdb"));
    assert_int_equal(dbfile_fetch(f, slice_of(&key, sizeof key), &value), ST_OK);
    assert_memory_equal(buf_slice(&value).data, value_of(0).data, VALUE_BYTES);
    dbfile_close(f);
    buf_fini(&value);
}

static void records_of_any_length_fit_without_padding(void **state)
{
    const unsigned count = 2000;
    struct dbfile_writer w;

    (void)state;
    assert_int_equal(dbfile_create(&w, name_of(copy, 1, ".tdb"), count, count * (count / 2 + 40ull), true), 0);
    for (unsigned len = 0; len < count; len++)
        assert_int_equal(dbfile_store(&w, slice_of(&len, sizeof len), slice_of(value_of(0).data, len)), 0);
    assert_int_equal(w.grown_from, 0);
    assert_int_equal(dbfile_finish(&w), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_revision_that_is_larger_than_a_file_is_flushed),
        cmocka_unit_test(overflow_files_are_opened_again_after_a_rest),
        cmocka_unit_test(a_missing_overflow_file_is_corruption),
        cmocka_unit_test(overflow_files_are_removed_with_their_segment),
        cmocka_unit_test(a_history_in_many_files_equals_the_model),
        cmocka_unit_test(space_that_tdb_adds_but_does_not_use_is_released),
        cmocka_unit_test(records_of_any_length_fit_without_padding),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
