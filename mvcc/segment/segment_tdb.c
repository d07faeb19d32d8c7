/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Segments as TDB files. Filled in one go under a temporary name, and read through a memory map (dbfile.h).
 */
#include "mvcc/segment/layout.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/record/delta.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/key_file.h"

#define YIELD_US 100u   /* a background reader pauses in steps of this length, */
#define YIELD_STEPS 50u /* at most so many */

static enum status fail(struct error *ret_error, enum status st, const char *path, const char *what)
{
    return error_set(ret_error, st, "%s: %s%s%s", path, what, st == ST_IO ? ": " : "", st == ST_IO ? strerror(errno) : "");
}

/* ---- reading ---- */

static bool read_block_starts(struct segment *s, struct reader *r)
{
    size_t skipped = s->meta.format == SEGMENT_FORMAT_PACKED ? 4 : 0; /* a file offset */
    struct mvcc_position last = {0};
    uint64_t count;

    s->meta.base = (mvcc_rev)read_le64(r);
    count = read_le64(r);
    if (s->meta.format == SEGMENT_FORMAT_CHUNKED)
        s->file_bytes = read_le64(r);
    if (r->bad || s->meta.base < 0 || count > reader_left(r) / (SEGMENT_POSITION_BYTES + skipped))
        return false;
    s->block_starts = mem_alloc((count + 1) * sizeof *s->block_starts);
    for (; s->block_count < count; s->block_count++) {
        struct mvcc_position *at = &s->block_starts[s->block_count];
        at->main = (mvcc_rev)read_le64(r);
        at->sub = read_le32(r);
        read_bytes(r, skipped);
        if (!position_is_before(last, *at))
            return false;
        last = *at;
    }
    return true;
}

/* Returns false if the metadata is missing or does not match its checksum. */
static bool fetch_meta(struct segment *s, struct buf *out)
{
    char key[] = SEGMENT_META_KEY;

    return dbfile_fetch(s->db, slice_of(key, sizeof key), out) == ST_OK && buf_len(out) >= SEGMENT_META_BYTES &&
           get_le32(out->data) == crc32c(0, out->data + 4, buf_len(out) - 4);
}

static enum status read_meta(struct segment *s, uint64_t sequence, const char *path, struct error *ret_error)
{
    struct buf b = {0};
    struct reader r;
    bool ok = fetch_meta(s, &b);
    uint32_t format;

    r = reader_of(buf_slice(&b));
    read_le32(&r); /* the checksum */
    format = read_le32(&r);
    s->overflow_count = format >> SEGMENT_OVERFLOW_SHIFT;
    format = s->meta.format = format & ((1u << SEGMENT_OVERFLOW_SHIFT) - 1);
    s->meta.sequence = read_le64(&r);
    s->meta.first_rev = (mvcc_rev)read_le64(&r);
    s->meta.next_rev = (mvcc_rev)read_le64(&r);
    s->meta.applied_index = read_le64(&r);
    s->meta.applied_term = read_le64(&r);
    s->meta.last_time_ns = (int64_t)read_le64(&r);
    s->meta.record_count = read_le64(&r);
    s->kind = format >= SEGMENT_FORMAT_PACKED ? &segment_packed : &segment_unpacked;
    if (ok && format > SEGMENT_FORMAT && format <= SEGMENT_FORMAT_CHUNKED)
        ok = read_block_starts(s, &r);
    if (ok)
        buf_append(&s->state, r.next, reader_left(&r));
    buf_fini(&b);
    if (ok && (format < SEGMENT_FORMAT || format > SEGMENT_FORMAT_CHUNKED))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: unsupported segment format %u; use a newer version of raftd", path, format);
    if (!ok || s->meta.sequence != sequence || s->meta.next_rev < s->meta.first_rev)
        return fail(ret_error, ST_CORRUPT, path, "corrupt segment: its metadata is invalid");
    return ST_OK;
}

/* Why a file that is there could not be opened, but for what it holds. A damaged one gives all kinds of others. */
static bool is_environment(int error)
{
    return error == EACCES || error == EPERM || error == EMFILE || error == ENFILE || error == ENOMEM || error == ELOOP || error == EBUSY;
}

/* On failure, errno says why and ret_path names the file. */
static bool attach_overflow_files(struct segment *s, char *ret_path)
{
    for (unsigned i = 0; i < s->overflow_count; i++) {
        segment_overflow_path(s->dir, s->meta.sequence, i, ret_path);
        if (!dbfile_attach(s->db, ret_path))
            return false;
    }
    return true;
}

static enum status fail_to_open(struct error *ret_error, const char *path)
{
    return fail(ret_error, is_environment(errno) ? ST_IO : ST_CORRUPT, path, "cannot open the segment: it is corrupt or unreadable");
}

enum status segment_open(const char *dir, uint64_t sequence, struct segment **ret_segment, struct error *ret_error)
{
    struct segment *s = mem_zero(sizeof *s);
    char path[MVCC_FILE_BYTES];
    uint64_t measured_bytes;
    enum status st;

    pthread_mutex_init(&s->lock, NULL);
    pthread_mutex_init(&s->background_lock, NULL);
    s->refs = 1;
    s->is_awake = true;
    segment_file(path, dir, sequence, ".tdb");
    s->dir = mem_text(dir);
    s->db = dbfile_open(path);
    st = s->db ? read_meta(s, sequence, path, ret_error) : fail_to_open(ret_error, path);
    if (st == ST_OK && !attach_overflow_files(s, path))
        st = fail_to_open(ret_error, path);
    if (st != ST_OK) {
        segment_close(s);
        return st;
    }
    measured_bytes = dbfile_bytes(s->db, &s->file_size);
    if (s->meta.format != SEGMENT_FORMAT_CHUNKED) /* its meta has the number */
        s->file_bytes = measured_bytes;
    *ret_segment = s;
    return ST_OK;
}

struct segment *segment_ref(struct segment *s)
{
    s->refs++;
    return s;
}

void segment_unref(struct segment *s)
{
    if (--s->refs)
        return;
    free(s->block_starts);
    free(s->dir);
    buf_fini(&s->block);
    buf_fini(&s->state);
    pthread_mutex_destroy(&s->lock);
    pthread_mutex_destroy(&s->background_lock);
    free(s);
}

void segment_close(struct segment *s)
{
    if (!s)
        return;
    pthread_mutex_lock(&s->lock);
    s->is_closed = true;
    pthread_mutex_unlock(&s->lock);
    segment_rest(s);
    dead_set_fini(&s->waste.dead);
    segment_unref(s);
}

void segment_release_file(struct segment *s)
{
    pthread_mutex_lock(&s->lock);
    if (!s->is_awake) {
        dbfile_close(s->db);
        s->db = NULL;
    }
    pthread_mutex_unlock(&s->lock);
}

void segment_rest(struct segment *s)
{
    s->is_awake = false;
    segment_release_file(s);
}

bool segment_rests(struct segment *s)
{
    return !s->is_awake;
}

/* With the lock. */
static enum status wake(struct segment *s)
{
    char path[MVCC_FILE_BYTES];
    enum status st;

    if (s->db)
        return ST_OK;
    if (s->is_closed)
        return ST_NOT_FOUND;
    segment_file(path, s->dir, s->meta.sequence, ".tdb");
    s->db = dbfile_open(path);
    if (s->db && attach_overflow_files(s, path))
        return ST_OK;
    st = is_environment(errno) ? ST_BUSY : ST_CORRUPT;
    dbfile_close(s->db);
    s->db = NULL;
    return st;
}

enum status segment_wake(struct segment *s)
{
    enum status st;

    pthread_mutex_lock(&s->lock);
    st = wake(s);
    s->is_awake = st == ST_OK;
    pthread_mutex_unlock(&s->lock);
    return st;
}

const struct segment_meta *segment_meta(const struct segment *s)
{
    return &s->meta;
}

struct segment_garbage *segment_get_garbage(struct segment *s)
{
    return &s->waste;
}

struct slice segment_state(const struct segment *s)
{
    return buf_slice(&s->state);
}

uint64_t segment_file_bytes(const struct segment *s)
{
    return s->file_bytes;
}

uint64_t segment_file_size(const struct segment *s)
{
    return s->file_size;
}

enum status segment_get(struct segment *s, int64_t main, int64_t sub, bool value, struct buf *out)
{
    enum status st;

    s->reads++;
    pthread_mutex_lock(&s->lock);
    st = wake(s);
    if (st == ST_OK)
        st = s->kind->get(s, (struct mvcc_position){main, sub}, value, out);
    pthread_mutex_unlock(&s->lock);
    return st;
}

/* ---- background reads ---- */

/* Returns a number that grows whenever this thread reads from the disk. */
static long count_disk_reads(void)
{
    struct rusage usage;

    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_majflt + usage.ru_inblock : 0;
}

struct background_read {
    long disk_reads;
    unsigned reads;
};

/* Locks the segment. Returns false if its file cannot be opened; end_background_read must follow in any case. */
static bool begin_background_read(struct segment *s, struct background_read *b)
{
    b->disk_reads = count_disk_reads();
    pthread_mutex_lock(&s->background_lock);
    pthread_mutex_lock(&s->lock);
    b->reads = s->reads;
    return wake(s) == ST_OK;
}

/* Unlocks the segment. Returns whether the read used the disk, and in that case first lets the store's thread finish its reads. */
static bool end_background_read(struct segment *s, struct background_read *b)
{
    bool waited;

    pthread_mutex_unlock(&s->lock);
    waited = count_disk_reads() != b->disk_reads;
    for (unsigned i = 0; waited && i < YIELD_STEPS && b->reads != s->reads; i++) {
        b->reads = s->reads;
        usleep(YIELD_US);
    }
    pthread_mutex_unlock(&s->background_lock);
    return waited;
}

uint64_t segment_record_bytes(struct segment *s, struct mvcc_position at)
{
    struct background_read b;
    uint64_t len = begin_background_read(s, &b) ? s->kind->weigh(s, at) : 0;

    end_background_read(s, &b);
    return len;
}

uint64_t segment_prefetch(struct segment *s, struct mvcc_position at, bool value, struct buf *scratch, bool *waited)
{
    uint64_t sum = 0;
    struct delta p;

    for (;; at = p.before) {
        struct background_read b;
        bool found = begin_background_read(s, &b) && s->kind->get(s, at, value, scratch) == ST_OK;
        *waited |= end_background_read(s, &b);
        sum += found ? buf_len(scratch) : 0;
        if (!found || !value || !delta_decode(buf_slice(scratch).data, &p) || !position_is_before(p.before, at) ||
            p.before.main < s->meta.first_rev)
            return sum;
    }
}

/* ---- in order ---- */

/* With the lock. */
static enum status seek(struct segment *s, struct mvcc_position *at)
{
    if (!s->meta.base)
        return ST_OK;
    if (!s->block_count) {
        *at = segment_block_start(s, 0);
        return ST_OK;
    }
    return wake(s) == ST_OK ? s->kind->seek(s, at) : ST_CORRUPT;
}

enum status segment_seek(struct segment *s, struct mvcc_position *at)
{
    enum status st;

    pthread_mutex_lock(&s->lock);
    st = seek(s, at);
    pthread_mutex_unlock(&s->lock);
    return st;
}

static enum status next(struct segment *s, struct mvcc_position *at, bool value, struct buf *out)
{
    enum status st;

    if (at->main >= s->meta.next_rev && !PLANTED(rewrite_reads_past_end)) /* the list of positions may be damaged where no reader looks */
        return ST_NOT_FOUND;
    pthread_mutex_lock(&s->lock);
    st = seek(s, at);
    if (st == ST_OK && at->main >= s->meta.next_rev)
        st = ST_NOT_FOUND;
    else if (st == ST_OK && (wake(s) != ST_OK || s->kind->get(s, *at, value, out) != ST_OK))
        st = ST_CORRUPT; /* it must be there */
    pthread_mutex_unlock(&s->lock);
    if (st == ST_OK)
        position_advance(at, record_is_last(out->data + out->start));
    return st;
}

enum status segment_next(struct segment *s, struct mvcc_position *at, struct buf *out)
{
    return next(s, at, true, out);
}

/* ---- corruption ---- */

enum status segment_salvage(struct segment *s, struct mvcc_position at, struct buf *out)
{
    bool ok;

    pthread_mutex_lock(&s->lock);
    ok = wake(s) == ST_OK && s->kind->salvage(s, at, out) == ST_OK;
    pthread_mutex_unlock(&s->lock);
    return ok ? ST_OK : ST_CORRUPT;
}

/* The first record of block i stands for parity group i, and that of block 0 also for the metadata. */
bool segment_verify_share(struct segment *s, struct mvcc_position at)
{
    size_t block = segment_find_block(s, at);
    struct buf meta = {0};
    bool ok;

    if (s->kind != &segment_packed ||
        (s->block_count && (block >= segment_parity_groups(s->block_count) || position_is_before(s->block_starts[block], at))))
        return true;
    pthread_mutex_lock(&s->lock);
    ok = wake(s) == ST_OK && (block || fetch_meta(s, &meta)) && (!s->block_count || packed_verify_group(s, block));
    pthread_mutex_unlock(&s->lock);
    buf_fini(&meta);
    return ok;
}

/* ---- the keys at a start ---- */

static enum status read_records(struct segment *s, segment_key_fn key_fn, void *arg, uint64_t *ret_count)
{
    struct mvcc_position at = {.main = s->meta.first_rev};
    struct buf b = {0};
    enum status st;

    for (*ret_count = 0; (st = next(s, &at, false, &b)) == ST_OK; ++*ret_count) {
        struct segment_key k;
        struct mvcc_kv kv;
        uint32_t flags;
        int64_t sub;
        record_decode(b.data + b.start, &kv, &sub, &flags);
        k = (struct segment_key){.key = kv.key,
                                 .main = kv.mod_rev,
                                 .sub = (uint32_t)sub,
                                 .tombstone = flags & RECORD_TOMBSTONE,
                                 .create_rev = kv.create_rev,
                                 .number = kv.version};
        key_fn(arg, &k);
    }
    buf_fini(&b);
    return st;
}

enum status segment_read_keys(struct segment *s, bool with_numbers, segment_key_fn key_fn, void *arg, struct error *ret_error)
{
    bool rests = segment_rests(s);
    char path[MVCC_FILE_BYTES];
    uint64_t seen = 0;
    enum status st;

    segment_file(path, s->dir, s->meta.sequence, ".keys");
    if (s->kind == &segment_unpacked && key_file_read(path, &s->meta, with_numbers, key_fn, arg))
        return ST_OK;
    st = rests ? segment_wake(s) : ST_OK;
    if (st == ST_OK)
        st = s->kind == &segment_packed ? packed_read_keys(s, key_fn, arg, &seen) : read_records(s, key_fn, arg, &seen);
    if (rests)
        segment_rest(s);
    if (st == ST_NOT_FOUND && seen == s->meta.record_count)
        return ST_OK;
    return error_set(ret_error, ST_CORRUPT, "%s/%016" PRIx64 ".tdb: corrupt after %" PRIu64 " of %" PRIu64 " records", s->dir,
                     s->meta.sequence, seen, s->meta.record_count);
}
