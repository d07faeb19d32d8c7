/* SPDX-License-Identifier: Apache-2.0 */
/* What damage of its files may do to a store: refuse, never answer wrongly. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/mem.h"
#include "mvcc/segment/segment.h"
#include "mvcc/transfer.h"
#include "tests/unit/mvcc_samples.h"

#define FLIP_STRIDE tier_size(5, 1) /* odd, so that every offset within a word and every bit is reached */

static const char *const suffixes[] = {".tdb", ".keys"};

static int suffix_count(void)
{
    return uses_old_formats ? 2 : 1;
}

/* A put on what cannot be read is refused: with another creation time than on other replicas it would be theirs no more. */
static void check_put(const struct model *m, struct mvcc *s, unsigned key)
{
    const struct model_change *c = model_at(m, key, 0);
    uint64_t applied = mvcc_applied_index(s);
    struct mvcc_kv kv;
    enum status st;

    mvcc_begin(s, applied + 1, 1, 1);
    st = mvcc_put(s, model_key(key), slice_of_text("new"), 0);
    if (st != ST_OK) {
        assert_int_equal(st, ST_CORRUPT);
        assert_false(mvcc_has_changes(s));
        mvcc_cancel(s);
        assert_int_equal(mvcc_applied_index(s), applied);
        return;
    }
    assert_int_equal(mvcc_get(s, model_key(key), 0, true, &kv), ST_OK);
    assert_int_equal(kv.create_time_ns, c ? c->create_time_ns : kv.mod_time_ns);
    mvcc_end(s);
}

/* Every answer is right, or a refusal; and a refusal at opening names the file. */
static void check_damaged(const struct model *m, const char *file)
{
    struct error error = {0};
    struct mvcc *s = NULL;
    enum status st = try_open(copy, &s, &error);

    if (st != ST_OK) {
        assert_true(st == ST_CORRUPT || st == ST_IO);
        assert_non_null(strstr(error.text, copy));
        assert_non_null(strstr(error.text, file));
        return;
    }
    assert_int_equal(mvcc_revision(s), m->revision);
    for (unsigned key = 0; key < MODEL_KEYS; key++) {
        mvcc_rev rev = m->revision - key % 3;
        const struct model_change *c = model_at(m, key, rev);
        struct mvcc_kv kv;
        st = mvcc_get(s, model_key(key), rev, true, &kv);
        assert_true(st == (c ? ST_OK : ST_NOT_FOUND) || st == ST_CORRUPT);
        if (st == ST_OK)
            model_check_kv(c, &kv, true);
    }
    st = model_compare_history(m, s, 2, m->revision);
    assert_true(st == ST_OK || st == ST_CORRUPT);
    for (unsigned key = 0; key < MODEL_KEYS; key += 5)
        check_put(m, s, key);
    mvcc_close(s);
}

static void no_flipped_byte_of_a_segment_gives_a_wrong_answer(void **state)
{
    struct rng rng = {.state = 21};
    struct model m;

    (void)state;
    empty_dir(copy);
    sample_load("short", &m);
    for (int i = 0; i < suffix_count(); i++)
        copy_file(name_of(dir, 1, suffixes[i]), name_of(copy, 1, suffixes[i]), SIZE_MAX);
    for (int i = 0; i < suffix_count(); i++) {
        size_t len;
        uint8_t *data = file_read(name_of(dir, 1, suffixes[i]), &len);
        int fd = open(name_of(copy, 1, suffixes[i]), O_WRONLY);
        assert_true(fd >= 0);
        for (size_t at = 0; at < len; at += FLIP_STRIDE) {
            uint8_t flipped = (uint8_t)(data[at] ^ (at % 2 ? 1u << rng_below(&rng, 8) : 0xffu));
            assert_int_equal(pwrite(fd, &flipped, 1, (off_t)at), 1);
            check_damaged(&m, "0000000000000001");
            assert_int_equal(pwrite(fd, &data[at], 1, (off_t)at), 1);
        }
        close(fd);
        /* Any shorter file is no better. */
        for (size_t cut = 0; cut < len; cut += 61) {
            file_write(name_of(copy, 1, suffixes[i]), data, cut);
            check_damaged(&m, "0000000000000001");
        }
        file_write(name_of(copy, 1, suffixes[i]), data, len);
        free(data);
    }
    model_fini(&m);
}

/* Loads a sample, and returns a file of its first segment. The caller frees it. */
static uint8_t *sealed_file(struct model *m, const char *sample, const char *suffix, size_t *ret_len)
{
    sample_load(sample, m);
    return file_read(name_of(dir, 1, suffix), ret_len);
}

/* A disk that reads or writes the wrong block: each is whole, and not the one that should be there. */
static void no_misplaced_block_of_a_segment_gives_a_wrong_answer(void **state)
{
    static const size_t sizes[] = {512, 4096};
    struct rng rng = {.state = 23};
    struct model m, other_model;
    size_t len, other_len;

    (void)state;
    for (int i = 0; i < suffix_count(); i++) {
        uint8_t *other = sealed_file(&other_model, "other-medium", suffixes[i], &other_len);
        uint8_t *data = sealed_file(&m, "medium", suffixes[i], &len);
        uint8_t *damaged = mem_copy(data, len);
        empty_dir(copy);
        for (int k = 0; k < suffix_count(); k++)
            copy_file(name_of(dir, 1, suffixes[k]), name_of(copy, 1, suffixes[k]), SIZE_MAX);
        for (unsigned round = 0; round < 100; round++) {
            size_t size = sizes[round % 2], blocks = len / size, to = rng_below(&rng, blocks) * size, from = rng_below(&rng, blocks) * size;
            if (round % 3 && from + size <= other_len)
                memcpy(damaged + to, other + to % (other_len / size * size), size); /* what stood there before */
            else
                memcpy(damaged + to, data + from, size);
            file_write(name_of(copy, 1, suffixes[i]), damaged, len);
            check_damaged(&m, "0000000000000001");
            memcpy(damaged + to, data + to, size);
        }
        free(damaged);
        free(data);
        free(other);
        model_fini(&m);
        model_fini(&other_model);
    }
}

static void cut_open_file(void)
{
    static const uint8_t zeros[4096];
    unsigned whole = 0, damaged = 0;
    struct model m;
    struct mvcc *s;
    size_t len, unused;
    uint8_t *data = sealed_file(&m, "long", ".tdb", &len);

    /* TDB fills its free space from the end, so the records follow the last page of zeros. Cut off half of them. */
    for (unused = len - sizeof zeros; unused && memcmp(data + unused, zeros, sizeof zeros) != 0;)
        unused--;
    free(data);
    s = open_store(dir);
    assert_int_equal(truncate(name_of(dir, 1, ".tdb"), (off_t)((unused + sizeof zeros + len) / 2)), 0);
    for (unsigned i = 0; i < 2 * MODEL_KEYS; i++) {
        mvcc_rev rev = i % 2 ? m.revision / 8 : 0;
        const struct model_change *c = model_at(&m, i / 2, rev);
        struct mvcc_kv kv;
        enum status st = mvcc_get(s, model_key(i / 2), rev, true, &kv);
        if (st == ST_OK)
            model_check_kv(c, &kv, true);
        whole += st == ST_OK;
        damaged += st == ST_CORRUPT;
    }
    assert_true(whole > 0);
    assert_true(damaged > 0);
    assert_true(mvcc_is_damaged(s));
    mvcc_close(s);
    model_fini(&m);
}

/* The kernel has a signal for that. */
static void what_is_cut_off_an_open_file_is_damage(void **state)
{
    (void)state;
    for (int i = 0; i < 2; i++) {
        uses_old_formats = i;
        cut_open_file();
    }
}

static void a_missing_or_foreign_segment_is_refused(void **state)
{
    struct rng rng = {.state = 31};
    struct error error = {0};
    struct mvcc *s = NULL;
    struct model m;

    (void)state;
    sample_load("three-segments", &m);
    copy_file(name_of(dir, 2, ".tdb"), name_of(copy, 2, ".tdb"), SIZE_MAX);
    assert_int_equal(unlink(name_of(dir, 2, ".tdb")), 0);
    assert_int_equal(try_open(dir, &s, &error), ST_CORRUPT);
    copy_file(name_of(dir, 1, ".tdb"), name_of(dir, 2, ".tdb"), SIZE_MAX);
    assert_int_equal(try_open(dir, &s, &error), ST_CORRUPT);
    copy_file(name_of(copy, 2, ".tdb"), name_of(dir, 2, ".tdb"), SIZE_MAX);
    mvcc_close(open_store(dir));
    /* The keys of another segment are not believed. */
    if (uses_old_formats)
        copy_file(name_of(dir, 1, ".keys"), name_of(dir, 2, ".keys"), SIZE_MAX);
    s = open_store(dir);
    model_compare(&m, s, &rng, 50);
    mvcc_close(s);
    model_fini(&m);
}

/* Flips a bit in the first occurrence of these bytes. */
static void damage(const char *path, struct slice where)
{
    size_t len;
    uint8_t *data = file_read(path, &len), *found = memmem(data, len, where.data, where.len);

    assert_non_null(found);
    *found ^= 1;
    file_write(path, data, len);
    free(data);
}

static void who_wants_no_value_reads_none(void **state)
{
    struct slice key = slice_of_text(LONG_VALUE_KEY), middle = slice_of_text(LONG_VALUE_MIDDLE);
    struct slice head = slice_of("no value\xa0\x86\x01", 11); /* the end of the key, followed by LONG_VALUE_BYTES */
    struct mvcc_kv kv;
    struct mvcc *s;

    (void)state;
    for (int damaged_head = 0; damaged_head < suffix_count(); damaged_head++) { /* packed ones have no second */
        sample_load("long-value", NULL);
        damage(name_of(dir, 1, ".tdb"), damaged_head ? head : middle);
        s = open_store(dir);
        assert_int_equal(mvcc_get(s, key, 0, false, &kv), ST_OK);
        assert_true(slice_equal(kv.key, key));
        assert_int_equal(kv.value.len, 0);
        assert_int_equal(kv.value_len, LONG_VALUE_BYTES);
        assert_int_equal(kv.lease, 7);
        assert_int_equal(kv.version, 1);
        assert_int_equal(kv.create_time_ns, kv.mod_time_ns);
        assert_false(mvcc_is_damaged(s));
        assert_int_equal(mvcc_get(s, key, 0, true, &kv), damaged_head ? ST_OK : ST_CORRUPT);
        mvcc_close(s);
    }
}

static enum status export_all(struct mvcc *s, struct buf *out)
{
    struct mvcc_position at = mvcc_export_begin(s, 0);
    enum status st = ST_OK;

    buf_clear(out);
    while (st == ST_OK && at.main <= mvcc_revision(s))
        st = mvcc_export(s, &at, mvcc_revision(s), SIZE_MAX, UINT32_MAX, out);
    return st;
}

/* What is damaged while the store is open is no record that went with a compaction: who copies the store, or writes a segment anew, would lose it for ever. */
static void no_record_is_missing_where_some_may_be(void **state)
{
    struct buf whole = {0}, out = {0};
    unsigned refused = 0;
    size_t len;
    uint8_t *data = sealed_file(NULL, "sparse", ".tdb", &len);
    struct mvcc *s = open_compacted();
    int fd = open(name_of(dir, 1, ".tdb"), O_WRONLY);

    (void)state;
    assert_true(fd >= 0);
    assert_int_equal(export_all(s, &whole), ST_OK);
    for (size_t i = 0; i < len; i += FLIP_STRIDE) {
        uint8_t flipped = (uint8_t)(data[i] ^ 1u << i % 8);
        assert_int_equal(pwrite(fd, &flipped, 1, (off_t)i), 1);
        if (export_all(s, &out) == ST_OK)
            assert_true(slice_equal(buf_slice(&out), buf_slice(&whole)));
        else
            refused++;
        assert_int_equal(pwrite(fd, &data[i], 1, (off_t)i), 1);
    }
    assert_true(refused * FLIP_STRIDE > 1000);
    close(fd);
    free(data);
    buf_fini(&whole);
    buf_fini(&out);
    mvcc_close(s);
}

/* Only a rewrite reads past the last revision. If that failed, no read would find the cause, and no repair would follow. */
static void the_end_of_a_segment_is_found_without_its_list_of_positions(void **state)
{
    struct mvcc_position first, end;
    struct segment *segment;
    struct buf record = {0};
    size_t len;
    uint8_t *data;
    int fd;

    (void)state;
    sample_load("sparse", NULL);
    assert_int_equal(segment_open(dir, 1, &segment, NULL), ST_OK);
    first = (struct mvcc_position){.main = segment_meta(segment)->first_rev};
    end = (struct mvcc_position){.main = segment_meta(segment)->next_rev};
    data = file_read(name_of(dir, 1, ".tdb"), &len);
    fd = open(name_of(dir, 1, ".tdb"), O_WRONLY);
    assert_int_equal(pwrite(fd, memset(data, 0, len), len, 0), len);
    assert_int_equal(segment_next(segment, &first, &record), ST_CORRUPT);
    assert_int_equal(segment_next(segment, &end, &record), ST_NOT_FOUND);
    close(fd);
    free(data);
    buf_fini(&record);
    segment_close(segment);
}

/* Nobody else can tell a member that is alone which keys there are: so it starts, whatever sector is damaged, but for what the file says of itself. */
static void a_damaged_sector_costs_no_key(void **state)
{
    enum { SECTOR = 4096, REFUSED_MAX = 3 };
    static const uint8_t zeroes[SECTOR];
    struct error error = {0};
    unsigned refused = 0;
    struct mvcc_kv kv;
    struct mvcc *s;
    char key[20];
    uint8_t *data;
    size_t len;
    int fd;

    (void)state;
    data = sealed_file(NULL, "many-keys", ".tdb", &len);
    fd = open(name_of(dir, 1, ".tdb"), O_WRONLY);
    assert_true(fd >= 0 && len > 20 * SECTOR);
    for (size_t at = 0; at < len; at += SECTOR) {
        size_t part = len - at < SECTOR ? len - at : SECTOR;
        assert_int_equal(pwrite(fd, zeroes, part, (off_t)at), part);
        if (try_open(dir, &s, &error) == ST_OK) {
            for (unsigned i = 1; i <= MANY_KEYS; i++)
                assert_true(mvcc_get(s, slice_of(key, (size_t)snprintf(key, sizeof key, "key/%u", i)), 0, true, &kv) != ST_NOT_FOUND);
            mvcc_close(s);
        } else {
            refused++;
        }
        assert_int_equal(pwrite(fd, data + at, part, (off_t)at), part);
    }
    assert_true(refused <= REFUSED_MAX);
    close(fd);
    free(data);
}

/* Those that are not packed yet are written anew. One that cannot be read is in nobody's way, and not tried without end. */
static void what_cannot_be_read_is_tried_once(void **state)
{
    unsigned packed = 0, failed = 0;
    struct mvcc_rewrite *r;
    struct mvcc *s;

    (void)state;
    sample_unpack("tiny-segments", NULL);
    s = open_compacted();
    while (mvcc_trim(s, UINT32_MAX))
        continue;
    damage(name_of(dir, 1, ".tdb"), slice_of_text("a value"));
    for (bool is_whole = false; (r = mvcc_rewrite_begin(s)) && failed < 3; is_whole = false) {
        while (!is_whole && mvcc_rewrite_write(r, &is_whole, NULL) == ST_OK)
            continue;
        packed += is_whole;
        failed += !is_whole;
        mvcc_rewrite_end(s, r);
        mvcc_rewrite_free(r);
    }
    assert_int_equal(failed, 1);
    assert_int_equal(packed, 1);
    mvcc_close(s);
}

static void a_record_is_unreadable_while_no_file_can_be_opened(void **state)
{
    enum { FILES = 32, SEGMENTS = 8 }; /* more segments than the store keeps open under this limit */
    struct rlimit usual;
    struct mvcc *s;
    enum status st;

    (void)state;
    empty_dir(dir);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){FILES, usual.rlim_max}), 0);
    s = open_store(dir);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
    for (unsigned i = 0; i < SEGMENTS; i++) {
        mvcc_begin(s, i + 1, 1, 1);
        assert_int_equal(mvcc_put(s, model_key(i), slice_of_text("old"), 0), ST_OK);
        mvcc_end(s);
        seal_all(s, "state");
    }
    mvcc_begin(s, SEGMENTS + 1, 1, 1);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, usual.rlim_max}), 0);
    st = mvcc_put(s, model_key(0), slice_of_text("new"), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &usual), 0);
    assert_int_equal(st, ST_IO);
    assert_int_equal(mvcc_put(s, model_key(0), slice_of_text("new"), 0), ST_OK);
    mvcc_end(s);
    mvcc_close(s);
}

int main(void)
{
    const struct CMUnitTest first[] = {
        /* each test of cmocka's takes the signal for itself */
        cmocka_unit_test(what_is_cut_off_an_open_file_is_damage),
        cmocka_unit_test(what_cannot_be_read_is_tried_once),
        cmocka_unit_test(a_record_is_unreadable_while_no_file_can_be_opened),
    };
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_flipped_byte_of_a_segment_gives_a_wrong_answer),
        cmocka_unit_test(no_misplaced_block_of_a_segment_gives_a_wrong_answer),
        cmocka_unit_test(a_missing_or_foreign_segment_is_refused),
        cmocka_unit_test(who_wants_no_value_reads_none),
        cmocka_unit_test(no_record_is_missing_where_some_may_be),
        cmocka_unit_test(the_end_of_a_segment_is_found_without_its_list_of_positions),
        cmocka_unit_test(a_damaged_sector_costs_no_key),
    };

    return cmocka_run_group_tests(first, set_up, tear_down) + RUN_IN_EACH_FORMAT(tests);
}
