/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A store that comes as records from another member, whole or damaged, in pieces of any size: it is taken, and reads as it was, or refused.
 * What is damaged has a right checksum more often than not.
 */
#include <stdio.h>

#include "common/buf.h"
#include "mvcc/record/record.h"
#include "mvcc/transfer.h"
#include "tests/fuzz/drawn_store.h"
#include "tests/unit/temp_dir.h"

static struct mvcc_options options_for(const char *dir)
{
    return (struct mvcc_options){.dir = dir, .memtable_bytes = 1 << 20, .seal_entries = UINT64_MAX, .no_sync = true};
}

static struct mvcc *make_store(const char *dir, bool has_deltas, struct reader *in)
{
    struct mvcc_options o = options_for(dir);

    o.step_bytes = has_deltas;
    return drawn_store_open(&o, in);
}

/* Bytes of one record, in place. */
static void damage(struct buf *records, struct reader *in)
{
    struct slice rest = buf_slice(records);
    uint8_t *record;
    size_t len;

    for (uint64_t skip = draw_below(in, 8); skip && rest.len && record_len(rest.data) < rest.len; skip--)
        rest = slice_of(rest.data + record_len(rest.data), rest.len - record_len(rest.data));
    if (!rest.len || record_len(rest.data) > rest.len)
        return; /* damaged before */
    record = records->data + records->end - rest.len;
    len = record_len(record);
    for (uint64_t n = 1 + draw_below(in, 3); n; n--)
        record[draw_below(in, len)] = draw_u8(in);
    if (draw_below(in, 4))
        record_seal(record, len);
}

static enum status import(const char *dir, struct slice records, mvcc_rev revision, struct reader *in)
{
    struct mvcc_import_end end = {.applied_index = 9, .applied_term = 1, .revision = revision, .state = slice_of_text("state")};
    struct mvcc_options o = options_for(dir);
    struct error error = {0};
    struct mvcc_import *import;
    enum status st;

    st = mvcc_import_open(&o, &import, &error);
    INVARIANT(st == ST_OK);
    while (st == ST_OK && records.len) {
        size_t len = 1 + draw_below(in, 2000);
        len = len < records.len ? len : records.len;
        if (draw_below(in, 4))
            len = records.len;
        st = mvcc_import_add(import, slice_of(records.data, len), &error);
        records = slice_of(records.data + len, records.len - len);
    }
    if (st == ST_OK)
        st = mvcc_import_finish(import, &end, &error);
    INVARIANT(st == ST_OK || error.text[0]);
    mvcc_import_free(import);
    return st;
}

static bool on_kv(const struct mvcc_kv *kv, void *arg)
{
    *(uint64_t *)arg += kv->key.len + kv->value.len;
    return true;
}

static void read_all(const char *dir, bool is_whole, uint32_t expected)
{
    struct mvcc_query q = {.span = mvcc_span_of(slice_of("", 1), slice_of("", 1)), .values = true};
    struct mvcc_options o = options_for(dir);
    struct mvcc_range_result result;
    struct error error = {0};
    uint64_t bytes = 0;
    struct mvcc *s;
    uint32_t hash;

    if (mvcc_open(&o, &s, &error) != ST_OK) {
        INVARIANT(!is_whole && error.text[0]);
        return;
    }
    INVARIANT(mvcc_range(s, &q, on_kv, &bytes, &result) == ST_OK || !is_whole);
    INVARIANT((mvcc_hash(s, 0, &hash) == ST_OK && hash == expected) || !is_whole);
    mvcc_close(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader in = reader_of(slice_of(data, size));
    char dir[100], from[120], to[120];
    struct mvcc_position at;
    struct buf records = {0};
    struct mvcc *s;
    uint32_t hash;
    bool is_whole;
    enum status st;

    INVARIANT(temp_dir_make(dir, sizeof dir, "fuzz"));
    snprintf(from, sizeof from, "%s/from", dir);
    snprintf(to, sizeof to, "%s/to", dir);
    s = make_store(from, size % 4 > 1, &in);
    at = mvcc_export_begin(s, 1);
    INVARIANT(mvcc_export(s, &at, mvcc_revision(s), SIZE_MAX, UINT32_MAX, &records) == ST_OK);
    INVARIANT(mvcc_hash(s, 0, &hash) == ST_OK);
    is_whole = draw_below(&in, 4) == 0;
    for (uint64_t n = is_whole ? 0 : 1 + draw_below(&in, 3); n; n--)
        damage(&records, &in);
    st = import(to, buf_slice(&records), mvcc_revision(s), &in);
    if (st == ST_OK)
        read_all(to, is_whole, hash);
    mvcc_close(s);
    buf_fini(&records);
    temp_dir_remove(dir);
    return 0;
}
