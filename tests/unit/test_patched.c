/* SPDX-License-Identifier: Apache-2.0 */
/* Long values that change in part: what they take in memory and on disk, and that what they build on stays for as long as it is needed. */
#include <stdio.h>
#include <string.h>

#include "common/limits.h"
#include "mvcc/inspect.h"
#include "tests/unit/mvcc_fixture.h"

#define LONG_BYTES (256u << 10)
#define LINES 1000u
#define LINE_BYTES 8u

static struct mvcc *s;

static void write_key(struct slice value, const struct patch *patch)
{
    struct slice key = slice_of_text("log");

    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_int_equal(patch ? mvcc_patch(s, key, patch, 0) : mvcc_put(s, key, value, 0), ST_OK);
    mvcc_end(s);
}

static void compact_at(mvcc_rev rev)
{
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_int_equal(mvcc_compact(s, rev), ST_OK);
    mvcc_end(s);
    while (mvcc_trim(s, UINT32_MAX))
        ;
}

/* Revision 2 + n has n lines behind the first LONG_BYTES. */
static void append_lines(unsigned lines, bool in_parts)
{
    struct buf value = {0};

    memset(buf_reserve(&value, LONG_BYTES), 0, LONG_BYTES);
    buf_commit(&value, LONG_BYTES);
    write_key(buf_slice(&value), NULL);
    for (unsigned i = 1; i <= lines; i++) {
        struct patch p = {.offset = buf_len(&value)};
        buf_printf(&value, "%07u\n", i);
        p.bytes = slice_of(value.data + p.offset, LINE_BYTES);
        write_key(buf_slice(&value), in_parts ? &p : NULL);
    }
    buf_fini(&value);
}

static void check_lines(mvcc_rev rev)
{
    size_t lines = (size_t)rev - 2;
    char last[LINE_BYTES + 1];
    struct mvcc_kv kv;

    assert_int_equal(mvcc_get(s, slice_of_text("log"), rev, true, &kv), ST_OK);
    assert_int_equal(kv.value.len, LONG_BYTES + lines * LINE_BYTES);
    assert_int_equal(kv.version, rev - 1);
    snprintf(last, sizeof last, "%07u\n", (unsigned)lines);
    assert_memory_equal(lines ? (const char *)kv.value.data + kv.value.len - LINE_BYTES : last, last, LINE_BYTES);
    assert_int_equal(mvcc_get(s, slice_of_text("log"), rev, false, &kv), ST_OK);
    assert_int_equal(kv.value_len, LONG_BYTES + lines * LINE_BYTES);
    assert_int_equal(kv.value.len, 0);
}

static void check_from(mvcc_rev rev)
{
    for (; rev <= mvcc_revision(s); rev += 37)
        check_lines(rev);
    check_lines(mvcc_revision(s));
}

static void open_anew(void)
{
    struct mvcc_options o = {
        .dir = dir, .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .packs = packs_segments, .no_sync = true};

    mvcc_close(s);
    assert_int_equal(mvcc_open(&o, &s, NULL), ST_OK);
}

static void begin(unsigned lines, bool in_parts)
{
    s = NULL;
    empty_dir(dir);
    open_anew();
    append_lines(lines, in_parts);
}

static void on_found(void *arg, bool is_harmless, const char *text)
{
    (void)arg;
    (void)is_harmless;
    fail_msg("%s", text);
}

static void on_read(void *arg, uint64_t done, uint64_t whole)
{
    uint64_t *before = arg;

    assert_in_range(done, *before, whole);
    *before = done;
}

/* As raftctl check does, and a start. */
static void check_files(void)
{
    uint64_t done = 0;
    const struct mvcc_inspector inspector = {.found_fn = on_found, .read_fn = on_read, .arg = &done};

    mvcc_close(s);
    s = NULL;
    assert_int_equal(mvcc_inspect(dir, &inspector, NULL), ST_OK);
    open_anew();
}

/* 1,000 times 256 KiB would be 250 MiB. Every 60th or so is whole, so that none takes long to read. */
static void an_appended_line_takes_the_room_of_a_line(void **state)
{
    struct mvcc_stats stats;

    (void)state;
    begin(LINES, true);
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.memtable_bytes, LONG_BYTES * (LINES * PATCH_STEP_BYTES / (LONG_BYTES + LINES * LINE_BYTES)), 20 * LONG_BYTES);
    check_from(2);
    seal_all(s, "");
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.disk_bytes, LONG_BYTES, 20 * LONG_BYTES);
    check_from(2);
    check_files();
    check_from(2);
    mvcc_close(s);
}

/* Each would move all that is behind it, and a thousand of them a gigabyte. */
static void lines_put_in_front_are_stored_whole_sooner(void **state)
{
    const struct patch p = {.bytes = slice_of_text("a line\n")};
    struct mvcc_stats stats;

    (void)state;
    begin(0, true);
    for (unsigned i = 0; i < 90; i++)
        write_key(slice_of_text(""), &p);
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.memtable_bytes, 10 * LONG_BYTES, 20 * LONG_BYTES);
    mvcc_close(s);
}

static void distant_pieces_take_the_room_of_pieces(void **state)
{
    const struct patch p = {
        .offset = LONG_BYTES - 1, .replaced = 1, .bytes = slice_of_text("z"), .overwrites = slice_of("\1\0\0\0\1\0\0\0a", 9)};
    struct mvcc_stats stats;
    struct mvcc_kv kv;

    (void)state;
    begin(0, true);
    for (unsigned i = 0; i < 10; i++)
        write_key(slice_of_text(""), &p);
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.memtable_bytes, LONG_BYTES, 2 * LONG_BYTES - 1);
    seal_all(s, "");
    check_files();
    assert_int_equal(mvcc_get(s, slice_of_text("log"), 0, true, &kv), ST_OK);
    assert_int_equal(kv.value.len, LONG_BYTES);
    assert_memory_equal(kv.value.data, "\0a\0", 3);
    assert_memory_equal(kv.value.data + LONG_BYTES - 2, "\0z", 2);
    mvcc_close(s);
}

/* The compaction lets go of what the revisions that stay build on, before it was sealed. */
static void what_others_build_on_goes_when_they_are_whole(void **state)
{
    (void)state;
    begin(LINES, true);
    compact_at(500);
    seal_all(s, "");
    check_from(500);
    check_files();
    mvcc_set_compacted(s, 500);
    check_from(500);
    mvcc_close(s);
}

/* ... and after that. */
static void segments_are_rewritten_without_what_others_build_on(void **state)
{
    struct mvcc_rewrite *r;
    struct mvcc_stats stats;
    struct error error = {0};
    bool is_whole = false;

    (void)state;
    begin(LINES, true);
    seal_all(s, "");
    compact_at(990);
    write_key(slice_of_text("short"), NULL);
    seal_all(s, "");
    r = mvcc_rewrite_begin(s);
    assert_non_null(r);
    while (!is_whole)
        if (mvcc_rewrite_write(r, &is_whole, &error) != ST_OK)
            fail_msg("%s", error.text);
    mvcc_rewrite_end(s, r);
    mvcc_rewrite_free(r);
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.disk_bytes, LONG_BYTES, 3 * LONG_BYTES);
    for (mvcc_rev rev = 990; rev < mvcc_revision(s); rev++)
        check_lines(rev);
    check_files();
    check_lines(mvcc_revision(s) - 1);
    mvcc_close(s);
}

/* Replicas are the same, however each of them keeps a value. */
static void a_hash_does_not_tell_how_a_value_is_stored(void **state)
{
    uint32_t in_parts, whole;

    (void)state;
    begin(100, true);
    assert_int_equal(mvcc_hash(s, 0, &in_parts), ST_OK);
    mvcc_close(s);
    begin(100, false);
    assert_int_equal(mvcc_hash(s, 0, &whole), ST_OK);
    mvcc_close(s);
    assert_int_equal(in_parts, whole);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_appended_line_takes_the_room_of_a_line),
        cmocka_unit_test(lines_put_in_front_are_stored_whole_sooner),
        cmocka_unit_test(distant_pieces_take_the_room_of_pieces),
        cmocka_unit_test(what_others_build_on_goes_when_they_are_whole),
        cmocka_unit_test(segments_are_rewritten_without_what_others_build_on),
        cmocka_unit_test(a_hash_does_not_tell_how_a_value_is_stored),
    };

    return RUN_IN_EACH_FORMAT(tests);
}
