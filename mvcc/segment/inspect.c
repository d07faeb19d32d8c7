/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies every record of every segment. Startup reads only the keys, so it does not detect corrupt values. */
#include "mvcc/segment/inspect.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/key_file.h"
#include "mvcc/segment/segment.h"

struct inspection {
    const struct mvcc_inspector *inspector;
    const char *dir;
    uint64_t done, total;
};

static void report(const struct inspection *i, bool is_harmless, const struct error *error)
{
    i->inspector->found_fn(i->inspector->arg, is_harmless, error->text);
}

static uint64_t file_bytes(const char *dir, uint64_t sequence)
{
    char path[MVCC_FILE_BYTES];
    struct stat st;

    segment_path(dir, sequence, path);
    return stat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

/*
 * Checks that the base of a delta exists. A base in another segment is verified there. A delta at or before the segment's base
 * revision may be the remainder of a dead chain, and needs none.
 */
static enum status find_base(struct segment *segment, const uint8_t *record)
{
    const struct segment_meta *meta = segment_meta(segment);
    struct buf base = {0};
    struct delta p;
    enum status st;

    if (!delta_decode(record, &p))
        return record_is_delta(record) ? ST_CORRUPT : ST_OK;
    if (p.before.main < meta->first_rev || record_position(record).main <= meta->base)
        return ST_OK;
    st = segment_get(segment, p.before.main, p.before.sub, true, &base);
    buf_fini(&base);
    return st == ST_NOT_FOUND ? ST_CORRUPT : st;
}

/* Verifies all records. Progress counts an equal share of the file per record, because a packed record is longer than its stored form. */
static bool read_records(const struct inspection *i, struct segment *segment, const char *path, uint64_t bytes)
{
    const struct segment_meta *meta = segment_meta(segment);
    struct mvcc_position at = {.main = meta->first_rev};
    struct buf record = {0};
    struct error error;
    uint64_t seen = 0;
    enum status st;

    while ((st = segment_next(segment, &at, &record)) == ST_OK && (st = find_base(segment, record.data + record.start)) == ST_OK) {
        if (++seen <= meta->record_count)
            i->inspector->read_fn(i->inspector->arg, i->done + bytes * seen / meta->record_count, i->total);
    }
    buf_fini(&record);
    if (st != ST_NOT_FOUND)
        error_set(&error, st, "%s: cannot read revision %" PRId64 ", change %" PRId64, path, at.main, at.sub);
    else if (seen != meta->record_count)
        error_set(&error, ST_CORRUPT, "%s: found only %" PRIu64 " of %" PRIu64 " changes", path, seen, meta->record_count);
    else
        return true;
    report(i, false, &error);
    return false;
}

static void ignore_key(void *arg, const struct segment_key *k)
{
    (void)arg;
    (void)k;
}

/* Verifies the key file of a segment of format 1 or 2. */
static void read_keys(const struct inspection *i, const struct segment_meta *meta)
{
    char path[MVCC_FILE_BYTES];
    struct error error;

    segment_keys_path(i->dir, meta->sequence, path);
    if (key_file_read(path, meta, false, ignore_key, NULL))
        return;
    error_set(&error, ST_CORRUPT, "%s: missing or corrupt; no data is lost, but the next start takes longer", path);
    report(i, true, &error);
}

static void read_segment(struct inspection *i, uint64_t sequence)
{
    uint64_t bytes = file_bytes(i->dir, sequence);
    char path[MVCC_FILE_BYTES];
    struct segment *segment;
    struct error error;
    bool is_intact;

    segment_path(i->dir, sequence, path);
    if (segment_open(i->dir, sequence, &segment, &error) != ST_OK) {
        report(i, false, &error);
    } else {
        is_intact = read_records(i, segment, path, bytes);
        if (segment_meta(segment)->format < SEGMENT_FORMAT_PACKED) {
            read_keys(i, segment_meta(segment));
        } else if (is_intact && !segment_verify_parity(segment)) {
            error_set(&error, ST_CORRUPT, "%s: the parity data is corrupt; no data is lost", path);
            report(i, true, &error);
        }
        segment_close(segment);
    }
    i->done += bytes;
}

enum status mvcc_inspect(const char *dir, const struct mvcc_inspector *inspector, struct error *ret_error)
{
    struct inspection i = {.inspector = inspector, .dir = dir};
    uint64_t *sequences = NULL;
    size_t count = 0;
    enum status st = segment_list(dir, true, &sequences, &count, ret_error);

    for (size_t k = 0; k < count; k++)
        i.total += file_bytes(dir, sequences[k]);
    for (size_t k = 0; k < count; k++)
        read_segment(&i, sequences[k]);
    free(sequences);
    return st;
}
