/* SPDX-License-Identifier: Apache-2.0 */
/* The recipes of the samples. tests/released/make-samples also compiles this file against release 0.11.0. */
#include "tests/unit/mvcc_samples.h"

#include <stdio.h>

#include "common/mem.h"
#include "mvcc/segment/segment.h"
#include "mvcc/transfer.h"
#include "tests/unit/old_segments.h"

struct recipe {
    const char *name;
    void (*write_fn)(struct mvcc *s); /* NULL: the log is drawn */
    uint64_t seed;
    unsigned segments, entries; /* entries: per segment */
    bool has_hot_keys;
    unsigned compacts_from;  /* this segment and the later ones end with a compaction; 0: none does */
    uint64_t file_bytes_max; /* 0: no overflow files */
};

bool uses_old_formats;

static void put_one(struct mvcc *s, const char *key, struct slice value, int64_t lease)
{
    uint64_t index = mvcc_applied_index(s) + 1;

    mvcc_begin(s, index, 1, 1000 + (int64_t)index);
    assert_int_equal(mvcc_put(s, slice_of_text(key), value, lease), ST_OK);
    mvcc_end(s);
}

static void flush(struct mvcc *s)
{
    struct mvcc_stats stats;
    char state[64];

    mvcc_get_stats(s, &stats);
    snprintf(state, sizeof state, "%lld %u", (long long)mvcc_compact_revision(s), (unsigned)stats.segments + 1);
    seal_all(s, state);
}

static void write_long_value(struct mvcc *s)
{
    static uint8_t value[LONG_VALUE_BYTES];

    memcpy(value + sizeof value / 2, LONG_VALUE_MIDDLE, sizeof LONG_VALUE_MIDDLE);
    put_one(s, LONG_VALUE_KEY, slice_of(value, sizeof value), 7);
    flush(s);
}

static void put_numbered(struct mvcc *s, unsigned writes, unsigned writes_per_key)
{
    char key[20];

    for (unsigned i = 1; i <= writes; i++) {
        snprintf(key, sizeof key, "key/%u", i / writes_per_key);
        put_one(s, key, slice_of_text("value"), 0);
    }
}

/* Only every fourth revision survives the compaction. That is still more records than a block has. */
static void write_sparse(struct mvcc *s)
{
    put_numbered(s, 300, 4);
    compact_to(s, mvcc_revision(s));
    flush(s);
}

static void write_many_keys(struct mvcc *s)
{
    put_numbered(s, MANY_KEYS, 1);
    flush(s);
}

/* Five segments. The fourth has only a compaction, and each of the others has one put. */
static void write_tiny_segments(struct mvcc *s)
{
    for (int i = 1; i <= 5; i++) {
        if (i == 4)
            compact_to(s, 4);
        else
            put_one(s, (char[]){(char)('a' + i), 0}, slice_of_text("a value"), 0);
        flush(s);
    }
}

/* One segment, in which a compaction would leave two thirds of the records, but few of the bytes. */
static void write_overwritten(struct mvcc *s)
{
    static const uint8_t value[LONG_VALUE_BYTES];
    char key[20];

    for (unsigned i = 1; i <= 60; i++) {
        mvcc_begin(s, i, 1, 1);
        assert_int_equal(mvcc_put(s, slice_of_text("long"), slice_of(value, sizeof value), 0), ST_OK);
        for (unsigned k = 0; k < 2; k++) {
            snprintf(key, sizeof key, "%u/%u", i, k);
            assert_int_equal(mvcc_put(s, slice_of_text(key), slice_of_text("v"), 0), ST_OK);
        }
        mvcc_end(s);
    }
    flush(s);
}

void append_log(struct mvcc *s, unsigned lines, bool in_parts)
{
    struct slice key = slice_of_text("log");
    struct buf value = {0};

    memset(buf_reserve(&value, LOG_START_BYTES), 0, LOG_START_BYTES);
    buf_commit(&value, LOG_START_BYTES);
    for (unsigned i = 0; i <= lines; i++) {
        struct patch p = {.offset = buf_len(&value)};
        if (i) {
            buf_printf(&value, "%07u\n", i);
            p.bytes = slice_of(value.data + p.offset, LOG_LINE_BYTES);
        }
        mvcc_begin(s, mvcc_applied_index(s) + 1, 1, 1);
        assert_int_equal(i && in_parts ? mvcc_patch(s, key, &p, 0) : mvcc_put(s, key, buf_slice(&value), 0), ST_OK);
        mvcc_end(s);
    }
    buf_fini(&value);
}

/* The source stays in memory, so the directory gets only the import's first segment, with the value and some lines. */
static void write_partial_copy(struct mvcc *s)
{
    struct mvcc_options o = {.dir = dir, .memtable_bytes = 16 * (LOG_START_BYTES + 2048), .no_sync = true};
    struct mvcc_import *import;
    struct mvcc_position at;
    struct buf records = {0};

    append_log(s, 40, true);
    assert_int_equal(mvcc_import_open(&o, &import, NULL), ST_OK);
    at = mvcc_export_begin(s, mvcc_import_rewind(import));
    assert_int_equal(mvcc_export(s, &at, 40, SIZE_MAX, UINT32_MAX, &records), ST_OK);
    assert_int_equal(mvcc_import_add(import, buf_slice(&records), NULL), ST_OK);
    mvcc_import_free(import);
    buf_fini(&records);
}

static const struct recipe recipes[] = {
    {.name = "short", .seed = 21, .segments = 1, .entries = 6},
    {.name = "medium", .seed = 40, .segments = 1, .entries = 150},
    {.name = "other-medium", .seed = 41, .segments = 1, .entries = 150},
    {.name = "long", .seed = 50, .segments = 1, .entries = 400},
    {.name = "three-segments", .seed = 31, .segments = 3, .entries = 10},
    {.name = "overflow", .seed = 7, .segments = 1, .entries = 40, .file_bytes_max = 5000},
    {.name = "deltas", .seed = 1, .segments = 3, .entries = 25, .has_hot_keys = true},
    {.name = "compacted-deltas", .seed = 2, .segments = 5, .entries = 25, .has_hot_keys = true, .compacts_from = 3},
    {.name = "long-value", .write_fn = write_long_value},
    {.name = "sparse", .write_fn = write_sparse},
    {.name = "many-keys", .write_fn = write_many_keys},
    {.name = "tiny-segments", .write_fn = write_tiny_segments},
    {.name = "overwritten", .write_fn = write_overwritten},
    {.name = "partial-copy", .write_fn = write_partial_copy},
};

const char *sample_name(size_t i)
{
    return i < sizeof recipes / sizeof *recipes ? recipes[i].name : NULL;
}

static const struct recipe *find_recipe(const char *name)
{
    size_t i = 0;

    while (sample_name(i) && strcmp(sample_name(i), name) != 0)
        i++;
    assert_non_null(sample_name(i));
    return &recipes[i];
}

/* Draws the log into the model, and into the store unless that is NULL. */
static void draw_log(const struct recipe *r, struct model *ret_model, struct mvcc *s)
{
    struct rng rng = {.state = r->seed};
    struct model m;

    model_init(&m);
    m.has_hot_keys = r->has_hot_keys;
    for (unsigned segment = 1; segment <= r->segments; segment++) {
        for (unsigned i = 0; i < r->entries; i++)
            model_draw(&m, &rng);
        if (r->compacts_from && segment >= r->compacts_from)
            model_compact(&m, m.revision - 15);
        if (!s)
            continue;
        model_feed(&m, s);
        while (mvcc_trim(s, UINT32_MAX))
            continue;
        flush(s);
    }
    if (ret_model)
        *ret_model = m;
    else
        model_fini(&m);
}

void sample_write(const char *name, struct model *m)
{
    const struct recipe *r = find_recipe(name);
    struct mvcc *s;

    empty_dir(dir);
    segment_set_file_bytes_max(r->file_bytes_max ? r->file_bytes_max : UINT32_MAX);
    s = open_store(dir);
    draw_log(r, m, s);
    if (r->write_fn)
        r->write_fn(s);
    mvcc_close(s);
    segment_set_file_bytes_max(UINT32_MAX);
}

void sample_unpack(const char *name, struct model *m)
{
    empty_dir(dir);
    assert_true(old_segments_unpack(name, dir));
    draw_log(find_recipe(name), m, NULL);
}

void sample_load(const char *name, struct model *m)
{
    if (uses_old_formats)
        sample_unpack(name, m);
    else
        sample_write(name, m);
}

int run_in_each_format(const struct CMUnitTest *tests, size_t count)
{
    int failed;

    uses_old_formats = true;
    failed = _cmocka_run_group_tests("formats 1 and 2", tests, count, set_up, tear_down);
    uses_old_formats = false;
    return failed + _cmocka_run_group_tests("format 4", tests, count, set_up, tear_down);
}

struct mvcc *open_compacted(void)
{
    struct mvcc *s = open_store(dir);
    struct mvcc_checkpoint checkpoint;
    char text[64] = "";

    mvcc_get_checkpoint(s, &checkpoint);
    if (checkpoint.state.len)
        memcpy(text, checkpoint.state.data, checkpoint.state.len);
    mvcc_set_compacted(s, checkpoint.state.len ? atoll(text) : -1);
    return s;
}
