/* SPDX-License-Identifier: Apache-2.0 */
/* Long values that are stored as deltas: their size in memory and on disk, and that their bases are kept for as long as needed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/limits.h"
#include "common/mem.h"
#include "mvcc/segment/inspect.h"
#include "mvcc/transfer.h"
#include "tests/unit/mvcc_samples.h"
#include "tests/unit/old_segments.h"

#define LONG_BYTES LOG_START_BYTES
#define LINES 1000u
#define LINE_BYTES LOG_LINE_BYTES

static struct mvcc *s;

static void write_named(struct slice key, struct slice value, const struct patch *patch)
{
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_int_equal(patch ? mvcc_patch(s, key, patch, 0) : mvcc_put(s, key, value, 0), ST_OK);
    mvcc_end(s);
}

static void write_key(struct slice value, const struct patch *patch)
{
    write_named(slice_of_text("log"), value, patch);
}

static void compact_at(mvcc_rev rev)
{
    mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
    assert_int_equal(mvcc_compact(s, rev), ST_OK);
    mvcc_end(s);
    while (mvcc_trim(s, UINT32_MAX))
        ;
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

static void reopen_store(void)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = UINT64_MAX, .seal_entries = UINT64_MAX, .no_sync = true};

    mvcc_close(s);
    assert_int_equal(mvcc_open(&o, &s, NULL), ST_OK);
}

static void begin(unsigned lines, bool in_parts)
{
    s = NULL;
    empty_dir(dir);
    reopen_store();
    append_log(s, lines, in_parts);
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

/* Verifies the files as raftctl check and startup do. */
static void check_files(void)
{
    uint64_t done = 0;
    const struct mvcc_inspector inspector = {.found_fn = on_found, .read_fn = on_read, .arg = &done};

    mvcc_close(s);
    s = NULL;
    assert_int_equal(mvcc_inspect(dir, &inspector, NULL), ST_OK);
    reopen_store();
}

/* 1,000 full copies of 256 KiB would take 250 MiB. About every 60th version is a full value or a shortcut, to keep reads fast. */
static void an_append_stores_only_the_new_line(void **state)
{
    struct mvcc_stats stats;

    (void)state;
    begin(LINES, true);
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.memtable_bytes, LONG_BYTES, 2 * LONG_BYTES);
    check_from(2);
    seal_all(s, "");
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.disk_bytes, LONG_BYTES, 20 * LONG_BYTES);
    check_from(2);
    check_files();
    check_from(2);
    mvcc_close(s);
}

/* Each insertion moves all bytes after it, so reading a thousand such deltas would move a gigabyte. */
static void prepends_store_a_full_value_sooner(void **state)
{
    const struct patch p = {.bytes = slice_of_text("a line\n")};
    struct mvcc_stats stats;

    (void)state;
    begin(0, true);
    for (unsigned i = 0; i < 90; i++)
        write_key(slice_of_text(""), &p);
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.memtable_bytes, LONG_BYTES, 2 * LONG_BYTES); /* a shortcut moves the bytes once for all earlier deltas */
    mvcc_close(s);
}

static void distant_extents_store_only_the_extents(void **state)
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

/* The compaction discards the bases of retained revisions before those bases are flushed. */
static void an_unflushed_base_outlasts_its_compaction(void **state)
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

/* Rewrites segments. Returns false if no rewrite was worthwhile. */
static bool rewrite(void)
{
    struct mvcc_rewrite *r = mvcc_rewrite_begin(s);
    struct error error = {0};
    bool is_whole = false;

    if (!r)
        return false;
    while (!is_whole)
        if (mvcc_rewrite_write(r, &is_whole, &error) != ST_OK)
            fail_msg("%s", error.text);
    mvcc_rewrite_end(s, r);
    mvcc_rewrite_free(r);
    return true;
}

/* The compaction discards the bases of retained revisions after those bases are flushed. */
static void a_flushed_base_outlasts_its_compaction(void **state)
{
    struct mvcc_stats stats;

    (void)state;
    begin(LINES, true);
    seal_all(s, "");
    compact_at(990);
    write_key(slice_of_text("short"), NULL);
    seal_all(s, "");
    assert_false(rewrite()); /* all versions form one chain, which is kept */
    mvcc_get_stats(s, &stats);
    assert_in_range(stats.disk_bytes, LONG_BYTES, 3 * LONG_BYTES);
    for (mvcc_rev rev = 990; rev < mvcc_revision(s); rev++)
        check_lines(rev);
    check_files();
    check_lines(mvcc_revision(s) - 1);
    mvcc_close(s);
}

/* Replicas have the same hash, however each of them stores a value. */
static void the_hash_is_independent_of_how_a_value_is_stored(void **state)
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

/* ---- chains over several segments ---- */

#define FILES 8u

static struct slice file_name(unsigned file)
{
    return slice_of(&"01234567"[file], 1);
}

static uint64_t disk_bytes(void)
{
    struct mvcc_stats stats;

    mvcc_get_stats(s, &stats);
    return stats.disk_bytes;
}

static uint32_t hash_now(void)
{
    uint32_t hash;

    assert_int_equal(mvcc_hash(s, 0, &hash), ST_OK);
    return hash;
}

/* Appends to a value as a member does. */
static void append_to(unsigned file)
{
    struct patch p = {.bytes = slice_of("one line", LINE_BYTES)};

    assert_int_equal(mvcc_foresee_patch(s, file_name(file), &p.offset), ST_OK);
    write_named(file_name(file), slice_of(NULL, 0), &p);
}

/* Writes the files to the first segment, then appends one line to each file in each further segment. */
static void begin_files(unsigned rounds)
{
    static const uint8_t zeros[LONG_BYTES];

    s = NULL;
    empty_dir(dir);
    reopen_store();
    for (unsigned file = 0; file < FILES; file++)
        write_named(file_name(file), slice_of(zeros, sizeof zeros), NULL);
    seal_all(s, "");
    for (unsigned round = 0; round < rounds; round++) {
        for (unsigned file = 0; file < FILES; file++)
            append_to(file);
        seal_all(s, "");
    }
}

static void check_file(unsigned file, unsigned lines)
{
    struct mvcc_kv kv;

    assert_int_equal(mvcc_get(s, file_name(file), 0, true, &kv), ST_OK);
    assert_int_equal(kv.value.len, LONG_BYTES + lines * LINE_BYTES);
    assert_memory_equal(kv.value.data + kv.value.len - LINE_BYTES, "one line", LINE_BYTES);
}

/* Compacts all history and writes a checkpoint that contains the compaction. */
static void compact_and_flush(void)
{
    write_key(slice_of_text("short"), NULL);
    compact_at(mvcc_revision(s));
    seal_all(s, "");
}

static void restart(void)
{
    mvcc_rev compacted = mvcc_compact_revision(s);

    check_files();
    mvcc_set_compacted(s, compacted);
}

/* Adds TDB's overhead to a bound: record headers, and a hash table per file. */
static uint64_t with_overhead(uint64_t bytes)
{
    struct mvcc_stats stats;

    mvcc_get_stats(s, &stats);
    return bytes + bytes / 16 + stats.segments * 1024ull;
}

static void interleaved_appends_store_only_the_new_lines(void **state)
{
    (void)state;
    begin_files(100);
    assert_in_range(disk_bytes(), FILES * LONG_BYTES, with_overhead((FILES + 2) * LONG_BYTES));
    assert_true(mvcc_patch_read_bytes(s) >= 100ull * FILES * LONG_BYTES); /* the store's owner sizes its batches by this */
    restart();
    for (unsigned file = 0; file < FILES; file++)
        check_file(file, 100);
    mvcc_close(s);
}

static bool check_is_a_line(const struct mvcc_event *e, void *arg)
{
    assert_int_equal(e->kv.part_of, e->kv.mod_rev - 1);
    assert_int_equal(e->kv.part.offset, e->kv.value_len - LINE_BYTES);
    assert_int_equal(e->kv.part.bytes.len, LINE_BYTES);
    ++*(unsigned *)arg;
    return true;
}

/* With this many versions, some are shortcuts and one is a full value. */
static void a_watch_receives_the_delta_however_it_is_stored(void **state)
{
    unsigned told = 0;

    (void)state;
    begin(4 * LINES, true);
    assert_int_equal(mvcc_history_from(s, 3, 0, mvcc_revision(s), check_is_a_line, &told), ST_OK);
    seal_all(s, "");
    assert_in_range(disk_bytes(), 3 * LONG_BYTES, with_overhead(4 * LONG_BYTES));
    check_files();
    assert_int_equal(mvcc_history_from(s, 3, 0, mvcc_revision(s), check_is_a_line, &told), ST_OK);
    assert_int_equal(told, 2 * 4 * LINES);
    check_from(2);
    mvcc_close(s);
}

/* The first segment is rewritten while later segments still contain deltas of deleted files. */
static void a_chain_is_kept_until_its_last_version_is_compacted(void **state)
{
    uint32_t hash;

    (void)state;
    begin_files(3);
    compact_and_flush();
    restart();
    while (mvcc_trim(s, 1) || mvcc_has_to_trim(s))
        continue;
    assert_false(rewrite());
    for (unsigned file = 1; file < FILES; file++)
        write_named(file_name(file), slice_of_text("short"), NULL);
    compact_and_flush();
    hash = hash_now();
    mvcc_set_room(s, LONG_BYTES + LONG_BYTES / 2, false); /* one segment at a time */
    assert_true(rewrite());
    assert_in_range(disk_bytes(), LONG_BYTES, 2 * LONG_BYTES);
    restart();
    assert_int_equal(hash_now(), hash);
    while (mvcc_trim(s, 1) || mvcc_has_to_trim(s))
        continue;
    assert_true(rewrite()); /* the restart has found that those deltas are dead */
    assert_int_equal(hash_now(), hash);
    check_file(0, 3);
    assert_false(mvcc_is_damaged(s));
    mvcc_close(s);
}

/* Otherwise a megabyte would stay on disk for a value of a few kilobytes. */
static void a_truncated_file_does_not_keep_its_base(void **state)
{
    const struct patch cut = {.offset = LONG_BYTES / 8, .replaced = LONG_BYTES - LONG_BYTES / 8};

    (void)state;
    begin_files(0);
    for (unsigned file = 0; file < FILES; file++)
        write_named(file_name(file), slice_of(NULL, 0), &cut);
    compact_and_flush();
    assert_true(rewrite());
    assert_in_range(disk_bytes(), LONG_BYTES, 2 * LONG_BYTES);
    mvcc_close(s);
}

static void corrupt_first_file(void)
{
    static const uint8_t chunk_key[] = {0, 0, 0, 0, 0, 0, 0, 0, 1, 7, 0, 0, 0}; /* block 0, chunk 7; the value follows it */
    size_t len;
    uint8_t *data = file_read(name_of(dir, 1, ".tdb"), &len);
    uint8_t *chunk = memmem(data, len, chunk_key, sizeof chunk_key);

    assert_non_null(chunk);
    chunk[100] ^= 1;
    file_write(name_of(dir, 1, ".tdb"), data, len);
    free(data);
}

/* A transaction cannot stop halfway, so a change that passed its checks is applied, even one that should have become a shortcut. */
static void corruption_in_an_older_segment_fails_the_read(void **state)
{
    struct mvcc_kv kv;
    uint64_t len;

    (void)state;
    begin_files(1);
    append_to(0);
    corrupt_first_file();
    for (unsigned i = 0; i < 2 * LONG_BYTES / PATCH_STEP_BYTES; i++)
        append_to(0);
    assert_true(mvcc_is_damaged(s));
    assert_int_equal(mvcc_get(s, file_name(0), 0, true, &kv), ST_CORRUPT);
    seal_all(s, "");
    assert_int_equal(mvcc_foresee_patch(s, file_name(0), &len), ST_CORRUPT);
    corrupt_first_file();
    check_file(0, 2 + 2 * LONG_BYTES / PATCH_STEP_BYTES);
    mvcc_close(s);
}

/* Copies records into `copy`, from the end of its contents up to a revision. */
static void send_to(struct mvcc_import *m, mvcc_rev upto)
{
    struct mvcc_position at = mvcc_export_begin(s, mvcc_import_rewind(m));
    struct error error = {0};
    struct buf b = {0};

    assert_int_equal(mvcc_export(s, &at, upto, SIZE_MAX, UINT32_MAX, &b), ST_OK);
    if (mvcc_import_add(m, buf_slice(&b), &error) != ST_OK)
        fail_msg("%s", error.text);
    buf_fini(&b);
}

static struct mvcc_import *open_import(uint64_t memtable_bytes)
{
    struct mvcc_options o = {.dir = copy, .memtable_bytes = memtable_bytes, .no_sync = true};
    struct mvcc_import *m;

    assert_int_equal(mvcc_import_open(&o, &m, NULL), ST_OK);
    return m;
}

static struct mvcc_import *begin_import(void)
{
    empty_dir(copy);
    return open_import(4096);
}

/* Finishes the import and uses the copy as the store. */
static void end_import(struct mvcc_import *m)
{
    send_to(m, mvcc_revision(s));
    assert_int_equal(mvcc_import_finish(m, &(struct mvcc_import_end){.applied_index = 1, .revision = mvcc_revision(s)}, NULL), ST_OK);
    mvcc_import_free(m);
    mvcc_close(s);
    s = open_store(copy);
}

static void a_copy_stores_deltas_too(void **state)
{
    uint32_t hash;

    (void)state;
    begin_files(100);
    hash = hash_now();
    end_import(begin_import());
    assert_in_range(disk_bytes(), FILES * LONG_BYTES, with_overhead((FILES + 2) * LONG_BYTES));
    assert_int_equal(hash_now(), hash);
    mvcc_close(s);
}

static void compact_check_and_close(mvcc_rev rev)
{
    compact_at(rev);
    seal_all(s, "");
    while (rewrite())
        continue;
    check_from(rev);
    mvcc_close(s);
}

/*
 * The first sender stores full values, or has compacted. The shortcuts of the next sender refer to records that the copy discards or
 * never had.
 */
static void a_copy_resumes_from_a_member_with_another_layout(void **state)
{
    (void)state;
    for (unsigned compacts = 0; compacts < 2; compacts++) {
        struct mvcc_import *m = begin_import();
        begin(20, compacts);
        if (compacts)
            compact_at(15);
        send_to(m, mvcc_revision(s));
        mvcc_close(s);
        begin(200, true);
        end_import(m);
        compact_check_and_close(150);
    }
}

/* A snapshot sends each record as it is stored, in one frame. */
static void no_record_is_too_long_for_a_frame(void **state)
{
    const size_t len = REQUEST_BYTES_CEILING - strlen("log");
    uint8_t *zeros = mem_zero(len);
    const struct patch half = {.replaced = len / 2, .bytes = slice_of(zeros, len / 2)};
    struct mvcc_position at;
    struct buf b = {0};

    (void)state;
    begin(0, true);
    write_key(slice_of(zeros, len), NULL);
    for (unsigned i = 0; i < 3; i++)
        write_key(slice_of(NULL, 0), &half);
    for (at = mvcc_export_begin(s, 1); at.main <= mvcc_revision(s); buf_clear(&b)) {
        assert_int_equal(mvcc_export(s, &at, mvcc_revision(s), SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNK_RECORDS, &b), ST_OK);
        assert_in_range(buf_len(&b), 1, PEER_FRAME_BYTES_MAX - SNAPSHOT_CHUNK_BYTES);
    }
    buf_fini(&b);
    free(zeros);
    mvcc_close(s);
}

/* Hashing is abandoned if the values are much larger than their stored form. After this compaction they are not. */
static void a_compacted_base_counts_with_its_stored_size(void **state)
{
    struct mvcc_hasher h;

    (void)state;
    begin(LINES, true);
    compact_at(mvcc_revision(s));
    assert_int_equal(mvcc_hash_begin(s, 0, &h), ST_OK);
    assert_int_equal(mvcc_hash_step(s, &h, INT64_MAX, UINT32_MAX, SIZE_MAX), ST_OK);
    assert_true(mvcc_hash_is_done(&h));
    assert_in_range(h.value_bytes, LONG_BYTES, 3 * LONG_BYTES);
    mvcc_close(s);
}

/* The other store gets each version as a whole value, so its hash is that of every release. */
static void appended_values_are_hashed_in_linear_time(void **state)
{
    enum { LOGS = 20, APPENDS = 200, LINE = 300 };
    static uint8_t values[LOGS][(APPENDS + 1) * LINE];
    struct mvcc *whole;
    struct mvcc_hasher h;
    uint32_t expected;

    (void)state;
    empty_dir(dir);
    empty_dir(copy);
    s = open_store(dir);
    whole = open_store(copy);
    for (unsigned i = 0; i < LOGS * (APPENDS + 1); i++) {
        uint8_t name = (uint8_t)(i % LOGS), *value = values[name];
        size_t len = i / LOGS * LINE;
        struct patch append = {.offset = len, .bytes = slice_of(memset(value + len, (int)i, LINE), LINE)};
        mvcc_begin(s, i + 1, 1, i);
        mvcc_begin(whole, i + 1, 1, i);
        assert_int_equal(mvcc_patch(s, slice_of(&name, 1), &append, 0), ST_OK);
        assert_int_equal(mvcc_put(whole, slice_of(&name, 1), slice_of(value, len + LINE), 0), ST_OK);
        mvcc_end(s);
        mvcc_end(whole);
    }
    assert_int_equal(mvcc_hash(whole, 0, &expected), ST_OK);
    assert_int_equal(mvcc_hash_begin(s, 0, &h), ST_OK);
    assert_int_equal(mvcc_hash_step(s, &h, INT64_MAX, UINT32_MAX, SIZE_MAX), ST_OK);
    assert_int_equal(h.crc, expected);
    assert_in_range(h.value_bytes, sizeof values, 15 * sizeof values); /* all versions together have 100 times the size */
    mvcc_close(whole);
    mvcc_close(s);
}

/* A record that serves only as a base survives compaction. Hashes and copies do not need it, but both read it on the event loop. */
static void compacted_bases_are_skipped_in_batches(void **state)
{
    static const uint8_t zeros[LONG_BYTES];
    const struct patch half = {.replaced = LONG_BYTES / 2, .bytes = slice_of(zeros, LONG_BYTES / 2)}, line = {.bytes = slice_of_text("x")};
    const unsigned files = 100;
    struct mvcc_position at;
    struct mvcc_hasher h;
    struct buf b = {0};

    (void)state;
    begin(0, true);
    for (unsigned round = 0; round < 3; round++)
        for (unsigned i = 0; i < files; i++)
            write_named(slice_of(&i, sizeof i), slice_of(zeros, sizeof zeros), round == 0 ? NULL : round == 1 ? &half : &line);
    compact_and_flush();
    assert_int_equal(mvcc_hash_begin(s, 0, &h), ST_OK);
    for (mvcc_rev before = h.main; !mvcc_hash_is_done(&h); before = h.main) {
        assert_int_equal(mvcc_hash_step(s, &h, INT64_MAX, HASH_SLICE_RECORDS, HASH_SLICE_BYTES), ST_OK);
        assert_in_range(h.main - before, 1, files / 2);
    }
    at = mvcc_export_begin(s, 1);
    for (mvcc_rev before = at.main; at.main <= mvcc_revision(s); before = at.main) {
        assert_int_equal(mvcc_export(s, &at, mvcc_revision(s), SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNK_RECORDS, &b), ST_OK);
        assert_in_range(at.main - before, 1, files / 2);
    }
    buf_fini(&b);
    mvcc_close(s);
}

/* Startup does not learn which records of the older format are deltas, so it would not keep the target of such a shortcut. */
static void a_copy_has_no_shortcut_into_an_older_format(void **state)
{
    (void)state;
    empty_dir(copy);
    assert_true(old_segments_unpack("partial-copy", copy));
    begin(200, true);
    end_import(open_import(UINT64_MAX));
    compact_check_and_close(150);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_append_stores_only_the_new_line),
        cmocka_unit_test(prepends_store_a_full_value_sooner),
        cmocka_unit_test(distant_extents_store_only_the_extents),
        cmocka_unit_test(an_unflushed_base_outlasts_its_compaction),
        cmocka_unit_test(a_flushed_base_outlasts_its_compaction),
        cmocka_unit_test(the_hash_is_independent_of_how_a_value_is_stored),
        cmocka_unit_test(interleaved_appends_store_only_the_new_lines),
        cmocka_unit_test(a_watch_receives_the_delta_however_it_is_stored),
        cmocka_unit_test(a_chain_is_kept_until_its_last_version_is_compacted),
        cmocka_unit_test(a_truncated_file_does_not_keep_its_base),
        cmocka_unit_test(corruption_in_an_older_segment_fails_the_read),
        cmocka_unit_test(a_copy_stores_deltas_too),
        cmocka_unit_test(a_copy_resumes_from_a_member_with_another_layout),
        cmocka_unit_test(no_record_is_too_long_for_a_frame),
        cmocka_unit_test(a_compacted_base_counts_with_its_stored_size),
        cmocka_unit_test(appended_values_are_hashed_in_linear_time),
        cmocka_unit_test(compacted_bases_are_skipped_in_batches),
        cmocka_unit_test(a_copy_has_no_shortcut_into_an_older_format),
    };

    return cmocka_run_group_tests(tests, set_up, tear_down);
}
