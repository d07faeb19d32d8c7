/* SPDX-License-Identifier: Apache-2.0 */
/* File by file: a start reads keys alone, and finds damage in values when somebody asks for them. */
#include "mvcc/segment/inspect.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/segment.h"
#include "mvcc/segment/key_file.h"

struct inspection {
    const struct mvcc_inspector *inspector;
    const char *dir;
    uint64_t done, whole;
};

static void find(const struct inspection *i, bool is_harmless, const struct error *what)
{
    i->inspector->found_fn(i->inspector->arg, is_harmless, what->text);
}

static uint64_t file_bytes(const char *dir, uint64_t sequence)
{
    char path[MVCC_FILE_BYTES];
    struct stat st;

    segment_path(dir, sequence, path);
    return stat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

/*
 * One that holds what has changed of a value needs the one before it, which was read already. If that is of another file, it is checked there; and
 * up to the base this one may be what is left of a dead chain.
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

/* Each record counts for an equal share of the file's bytes: where it is packed it has more than it takes there. */
static bool read_records(const struct inspection *i, struct segment *segment, const char *path, uint64_t bytes)
{
    const struct segment_meta *meta = segment_meta(segment);
    struct mvcc_position at = {.main = meta->first_rev};
    struct buf record = {0};
    struct error what;
    uint64_t seen = 0;
    enum status st;

    while ((st = segment_next(segment, &at, &record)) == ST_OK && (st = find_base(segment, record.data + record.start)) == ST_OK) {
        if (++seen <= meta->record_count)
            i->inspector->read_fn(i->inspector->arg, i->done + bytes * seen / meta->record_count, i->whole);
    }
    buf_fini(&record);
    if (st != ST_NOT_FOUND)
        error_set(&what, st, "%s: revision %" PRId64 ", change %" PRId64 ": cannot be read", path, at.main, at.sub);
    else if (seen != meta->record_count)
        error_set(&what, ST_CORRUPT, "%s: %" PRIu64 " of %" PRIu64 " changes are there", path, seen, meta->record_count);
    else
        return true;
    find(i, false, &what);
    return false;
}

static void ignore_key(void *arg, const struct segment_key *k)
{
    (void)arg;
    (void)k;
}

/* What a start reads, where it is beside the records. */
static void read_keys(const struct inspection *i, const struct segment_meta *meta)
{
    char path[MVCC_FILE_BYTES];
    struct error what;

    segment_keys_path(i->dir, meta->sequence, path);
    if (key_file_read(path, meta, false, ignore_key, NULL))
        return;
    error_set(&what, ST_CORRUPT, "%s: missing or damaged: the next start takes longer, and nothing is lost", path);
    find(i, true, &what);
}

static void read_segment(struct inspection *i, uint64_t sequence)
{
    uint64_t bytes = file_bytes(i->dir, sequence);
    char path[MVCC_FILE_BYTES];
    struct segment *segment;
    struct error what;
    bool is_whole;

    segment_path(i->dir, sequence, path);
    if (segment_open(i->dir, sequence, &segment, &what) != ST_OK) {
        find(i, false, &what);
    } else {
        is_whole = read_records(i, segment, path, bytes);
        if (segment_meta(segment)->format < SEGMENT_FORMAT_PACKED) {
            read_keys(i, segment_meta(segment));
        } else if (is_whole && !segment_verify_parity(segment)) {
            error_set(&what, ST_CORRUPT, "%s: damaged in what would mend other damage: nothing is lost", path);
            find(i, true, &what);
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
        i.whole += file_bytes(dir, sequences[k]);
    for (size_t k = 0; k < count; k++)
        read_segment(&i, sequences[k]);
    free(sequences);
    return st;
}
