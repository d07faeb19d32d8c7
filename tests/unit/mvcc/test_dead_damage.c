/* SPDX-License-Identifier: Apache-2.0 */
/* Corruption in compacted records harms nothing, and the scrub finds all other corruption. */
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "mvcc/store/scrub.h"
#include "mvcc/transfer.h"
#include "tests/unit/mvcc_fixture.h"

#define KEYS 40u
#define VICTIM "the value of the victim"
#define VICTIM_KEY "the key of the victim"

static void write_key(struct mvcc *s, const char *key, const char *value)
{
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    if (value)
        assert_int_equal(mvcc_put(s, slice_of_text(key), slice_of_text(value), 0), ST_OK);
    else
        mvcc_delete(s, &(struct mvcc_span){.from = slice_of_text(key), .point = true});
    mvcc_end(s);
}

static void write_keys(struct mvcc *s, const char *prefix)
{
    for (unsigned i = 0; i < KEYS; i++) {
        char key[32];
        snprintf(key, sizeof key, "%s/%u", prefix, i);
        write_key(s, key, "some other value");
    }
}

/* Changes the file in place, so that an open store sees it. */
static void flip(unsigned sequence, const char *text)
{
    size_t len;
    uint8_t *bytes = file_read(name_of(dir, sequence, ".tdb"), &len), *at = memmem(bytes, len, text, strlen(text));
    int fd = open(name_of(dir, sequence, ".tdb"), O_WRONLY);

    assert_non_null(at);
    *at ^= 1;
    assert_int_equal(pwrite(fd, at, 1, at - bytes), 1);
    close(fd);
    free(bytes);
}

static bool has_segment(unsigned sequence)
{
    return access(name_of(dir, sequence, ".tdb"), F_OK) == 0;
}

/* Returns how many rewrites have failed. */
static unsigned rewrite_all(struct mvcc *s)
{
    struct mvcc_rewrite *r;
    unsigned failed = 0;

    while ((r = mvcc_rewrite_begin(s))) {
        struct error error;
        bool is_whole = false;
        while (!is_whole && mvcc_rewrite_write(r, &is_whole, &error) == ST_OK)
            continue;
        failed += !is_whole;
        assert_in_range(failed, 0, 3);
        mvcc_rewrite_end(s, r);
        mvcc_rewrite_free(r);
    }
    return failed;
}

static void compact_all(struct mvcc *s)
{
    write_key(s, "last", "1");
    compact_to(s, mvcc_revision(s));
    seal_all(s, "");
}

static enum status export_all(struct mvcc *s, struct buf *out)
{
    struct mvcc_position at = mvcc_export_begin(s, 1);
    enum status st = ST_OK;

    while (st == ST_OK && at.main <= mvcc_revision(s))
        st = mvcc_export(s, &at, mvcc_revision(s), SIZE_MAX, 100, out);
    return st;
}

static enum status scrub(struct mvcc *s)
{
    struct mvcc_scrub walk = mvcc_scrub_begin(s);
    enum status st = ST_OK;

    while (st == ST_OK && !mvcc_scrub_is_done(&walk))
        st = mvcc_scrub_step(s, &walk, INT64_MAX);
    return st;
}

/* Segment 1 has the victim between other keys. */
static struct mvcc *open_with_victim(void)
{
    struct mvcc *s;

    empty_dir(dir);
    s = open_store(dir);
    write_keys(s, "before");
    write_key(s, VICTIM_KEY, VICTIM);
    write_keys(s, "after");
    seal_all(s, "the state");
    return s;
}

static void assert_harmless_when_dead(const char *text)
{
    struct mvcc *s = open_with_victim();
    struct buf intact = {0}, damaged = {0};
    uint32_t expected, hash;

    write_key(s, VICTIM_KEY, NULL);
    write_key(s, VICTIM_KEY, "new");
    compact_all(s);
    assert_int_equal(mvcc_hash(s, 0, &expected), ST_OK);
    assert_int_equal(export_all(s, &intact), ST_OK);
    flip(1, text);

    assert_int_equal(export_all(s, &damaged), ST_OK);
    assert_true(slice_equal(buf_slice(&intact), buf_slice(&damaged)));
    assert_int_equal(mvcc_hash(s, 0, &hash), ST_OK);
    assert_int_equal(hash, expected);
    assert_int_equal(scrub(s), ST_OK);
    assert_int_equal(rewrite_all(s), 0);
    assert_false(has_segment(1)); /* although nearly all of it is alive */
    assert_int_equal(mvcc_hash(s, 0, &hash), ST_OK);
    assert_int_equal(hash, expected);
    assert_false(mvcc_is_damaged(s));
    buf_fini(&intact);
    buf_fini(&damaged);
    mvcc_close(s);
}

static void a_corrupt_dead_value_harms_nothing(void **state)
{
    (void)state;
    assert_harmless_when_dead(VICTIM);
}

static void a_corrupt_dead_key_harms_nothing(void **state)
{
    (void)state;
    assert_harmless_when_dead(VICTIM_KEY);
}

/* Segment 1 still has the deleted key, which would come back without its tombstone. */
static void a_corrupt_tombstone_that_is_needed_survives_a_rewrite(void **state)
{
    struct mvcc *s = open_with_victim();
    struct mvcc_kv kv;

    (void)state;
    write_keys(s, "other");
    write_key(s, VICTIM_KEY, NULL);
    seal_all(s, "");
    write_keys(s, "other");
    compact_all(s);
    flip(2, VICTIM_KEY);
    assert_int_equal(rewrite_all(s), 0);
    assert_true(has_segment(1) && !has_segment(2));
    mvcc_close(s);
    s = open_store(dir);
    assert_int_equal(mvcc_get(s, slice_of_text(VICTIM_KEY), 0, false, &kv), ST_NOT_FOUND);
    mvcc_close(s);
}

static void a_corrupt_live_record_blocks_only_its_segment_until_it_dies(void **state)
{
    struct mvcc *s = open_with_victim();
    struct buf out = {0};

    (void)state;
    for (unsigned round = 0; round < 2; round++) {
        write_keys(s, "before");
        write_keys(s, "after");
        seal_all(s, "");
    }
    compact_all(s);
    flip(1, VICTIM);
    assert_int_equal(rewrite_all(s), 1);
    assert_true(mvcc_is_damaged(s));
    assert_true(has_segment(1) && !has_segment(2));
    assert_int_equal(export_all(s, &out), ST_CORRUPT);

    write_key(s, VICTIM_KEY, NULL);
    compact_all(s);
    assert_int_equal(rewrite_all(s), 0);
    assert_false(has_segment(1));
    assert_int_equal(export_all(s, &out), ST_OK);
    buf_fini(&out);
    mvcc_close(s);
}

/* A damaged store rejects large commits, and repairs itself as soon as it has peers. */
static void a_store_is_no_longer_damaged_when_its_corrupt_record_is_gone(void **state)
{
    struct mvcc *s = open_with_victim();
    struct mvcc_kv kv;

    (void)state;
    flip(1, VICTIM);
    assert_int_equal(mvcc_get(s, slice_of_text(VICTIM_KEY), 0, true, &kv), ST_CORRUPT);
    write_key(s, VICTIM_KEY, NULL);
    compact_all(s);
    assert_int_equal(rewrite_all(s), 0);
    assert_false(has_segment(1) || mvcc_is_damaged(s));
    mvcc_close(s);
}

static void the_scrub_finds_a_corrupt_base_of_a_live_delta(void **state)
{
    struct mvcc *s = open_with_victim();
    struct patch append = {.offset = strlen(VICTIM), .bytes = slice_of_text("!")};

    (void)state;
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_int_equal(mvcc_patch(s, slice_of_text(VICTIM_KEY), &append, 0), ST_OK);
    mvcc_end(s);
    assert_true(mvcc_has_parts(s));
    compact_all(s);
    assert_int_equal(scrub(s), ST_OK);
    flip(1, VICTIM);
    assert_int_equal(scrub(s), ST_CORRUPT);
    assert_true(mvcc_is_damaged(s));
    mvcc_close(s);
}

/* No read touches the metadata, but the next start would fail. */
static void a_segment_with_corrupt_metadata_is_rewritten(void **state)
{
    struct mvcc *s = open_with_victim();

    (void)state;
    flip(1, "the state");
    assert_int_equal(scrub(s), ST_OK);
    write_key(s, "last", "1");
    seal_all(s, "");
    assert_int_equal(rewrite_all(s), 0);
    mvcc_close(s);
    s = open_store(dir);
    assert_int_equal(mvcc_count(s, &(struct mvcc_span){.open = true}), 2 * KEYS + 2);
    mvcc_close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_corrupt_dead_value_harms_nothing),
        cmocka_unit_test(a_corrupt_dead_key_harms_nothing),
        cmocka_unit_test(a_corrupt_tombstone_that_is_needed_survives_a_rewrite),
        cmocka_unit_test(a_corrupt_live_record_blocks_only_its_segment_until_it_dies),
        cmocka_unit_test(a_store_is_no_longer_damaged_when_its_corrupt_record_is_gone),
        cmocka_unit_test(the_scrub_finds_a_corrupt_base_of_a_live_delta),
        cmocka_unit_test(a_segment_with_corrupt_metadata_is_rewritten),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
