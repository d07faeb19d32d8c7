/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Segments as TDB files. Filled in one go under a temporary name, and read through a memory map (fill.h). No locks: nobody writes.
 */
#include "mvcc/segment/layout.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <tdb.h>
#include <unistd.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/file.h"
#include "common/mapped.h"
#include "common/mem.h"
#include "common/planted.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/key_file.h"

static enum status fail(struct error *ret_error, enum status st, const char *path, const char *what)
{
    return error_set(ret_error, st, "%s: %s%s%s", path, what, st == ST_IO ? ": " : "",
                     st == ST_IO ? strerror(errno) : "");
}

/* Even chains, and neighbours stay neighbours: measured three times as fast to traverse as TDB's own. */
unsigned segment_hash(const void *key, size_t len)
{
    if (len == SEGMENT_POSITIONS_KEY_BYTES || len == SEGMENT_BLOCK_KEY_BYTES)
        return (unsigned)get_le64(key);
    if (len != SEGMENT_KEY_BYTES && len != SEGMENT_HEAD_KEY_BYTES)
        return 0;
    return (unsigned)(get_le64(key) + get_le64((const uint8_t *)key + 8) * 2654435761u);
}

static unsigned int hash_for_tdb(TDB_DATA *key)
{
    return segment_hash(key->dptr, key->dsize);
}

/* TDB lists what the process has open, and segments are written on another thread than they are read on. */
static pthread_mutex_t tdb_lock = PTHREAD_MUTEX_INITIALIZER;

static struct tdb_context *tdb_for(const char *path, int hash_size, int open_flags)
{
    struct tdb_context *tdb;

    pthread_mutex_lock(&tdb_lock);
    /* No logging context: TDB is quiet then. One without a function it would call all the same. */
    tdb = tdb_open_ex(path, hash_size, TDB_NOLOCK | TDB_NOSYNC | TDB_NOMMAP, open_flags | O_CLOEXEC | O_NOFOLLOW, 0600, NULL,
                      hash_for_tdb);
    pthread_mutex_unlock(&tdb_lock);
    return tdb;
}

static int tdb_done(struct tdb_context *tdb)
{
    int result;

    pthread_mutex_lock(&tdb_lock);
    result = tdb_close(tdb);
    pthread_mutex_unlock(&tdb_lock);
    return result;
}

bool segment_make_file(const char *dir, uint64_t sequence, uint32_t hash_size, bool no_sync, struct fill *ret_fill)
{
    char tmp[MVCC_FILE_BYTES];
    struct tdb_context *tdb;

    segment_file(tmp, dir, sequence, ".tdb.tmp");
    unlink(tmp); /* of an attempt that failed */
    tdb = tdb_for(tmp, (int)hash_size, O_RDWR | O_CREAT | O_EXCL);
    return tdb && tdb_done(tdb) == 0 && fill_begin(ret_fill, tmp, hash_size, no_sync || PLANTED(segment_not_synced));
}

/* ---- reading ---- */

struct fetching {
    const struct fill_map *map;
    struct slice key;
    size_t len_max; /* a longer value is not even looked at: there is nothing in `out` */
    struct buf *out;
    enum status status;
};

static void read_record(void *arg)
{
    struct fetching *f = arg;
    struct slice value;
    enum status st = fill_map_find(f->map, segment_hash(f->key.data, f->key.len), f->key, &value);

    if (st == ST_OK) {
        buf_clear(f->out);
        if (value.len <= f->len_max)
            buf_append_slice(f->out, value);
    }
    f->status = st;
}

enum status segment_fetch(const struct segment *s, const void *key, size_t key_len, size_t len_max, struct buf *out)
{
    struct fetching f = {.map = &s->map, .key = slice_of(key, key_len), .len_max = len_max, .out = out, .status = ST_CORRUPT};

    return mapped_read(read_record, &f) ? f.status : ST_CORRUPT;
}

static enum status read_meta(struct segment *s, uint64_t sequence, const char *path, struct error *ret_error)
{
    char key[] = SEGMENT_META_KEY;
    struct buf b = {0};
    struct reader r;
    bool ok = segment_fetch(s, key, sizeof key, SIZE_MAX, &b) == ST_OK;
    uint32_t crc, format;

    ok = ok && buf_len(&b) >= SEGMENT_META_BYTES;
    r = reader_of(buf_slice(&b));
    crc = read_le32(&r);
    ok = ok && crc == crc32c(0, b.data + 4, buf_len(&b) - 4);
    format = s->meta.format = read_le32(&r);
    s->meta.sequence = read_le64(&r);
    s->meta.first_rev = (mvcc_rev)read_le64(&r);
    s->meta.next_rev = (mvcc_rev)read_le64(&r);
    s->meta.applied_index = read_le64(&r);
    s->meta.applied_term = read_le64(&r);
    s->meta.last_time_ns = (int64_t)read_le64(&r);
    s->meta.record_count = read_le64(&r);
    s->kind = format == SEGMENT_FORMAT_PACKED ? &segment_packed : &segment_unpacked;
    if (ok && format >= SEGMENT_FORMAT && format <= SEGMENT_FORMAT_PACKED)
        ok = s->kind->read_places(s, &r);
    if (ok)
        buf_append(&s->state, r.next, reader_left(&r));
    buf_fini(&b);
    if (ok && (format < SEGMENT_FORMAT || format > SEGMENT_FORMAT_PACKED))
        return error_set(ret_error, ST_BAD_ARGUMENT, "%s: format %u is not known to this version", path, format);
    if (!ok || s->meta.sequence != sequence || s->meta.next_rev < s->meta.first_rev)
        return fail(ret_error, ST_CORRUPT, path, "damaged: no valid description of itself");
    return ST_OK;
}

/* Why a file that is there could not be opened, but for what it holds. A damaged one gives all kinds of others. */
static bool is_environment(int error)
{
    return error == EACCES || error == EPERM || error == EMFILE || error == ENFILE || error == ENOMEM || error == ELOOP;
}

/* TDB says whether it is one of its files, and is done. */
static bool open_map(struct segment *s, const char *path)
{
    struct tdb_context *tdb;
    int error;
    bool ok;

    errno = 0; /* what TDB leaves there for some files that are none of its own */
    tdb = tdb_for(path, 0, O_RDONLY);
    ok = tdb && fill_map_open(&s->map, tdb_fd(tdb));
    error = errno;
    if (tdb)
        tdb_done(tdb);
    errno = error;
    return ok;
}

enum status segment_open(const char *dir, uint64_t sequence, struct segment **ret_segment, struct error *ret_error)
{
    struct segment *s = mem_zero(sizeof *s);
    char path[MVCC_FILE_BYTES];
    enum status st;

    pthread_mutex_init(&s->lock, NULL);
    segment_file(path, dir, sequence, ".tdb");
    snprintf(s->dir, sizeof s->dir, "%s", dir);
    if (!open_map(s, path)) {
        st = fail(ret_error, is_environment(errno) ? ST_IO : ST_CORRUPT, path, "cannot be opened: damaged");
        segment_close(s);
        return st;
    }
    s->file_bytes = s->map.len;
    st = read_meta(s, sequence, path, ret_error);
    if (st != ST_OK) {
        segment_close(s);
        return st;
    }
    *ret_segment = s;
    return ST_OK;
}

void segment_close(struct segment *s)
{
    if (!s)
        return;
    segment_rest(s);
    buf_fini(&s->heads);
    buf_fini(&s->block);
    segment_blocks_unref(s->blocks);
    dead_fini(&s->waste.dead);
    buf_fini(&s->state);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

void segment_rest(struct segment *s)
{
    pthread_mutex_lock(&s->lock);
    fill_map_close(&s->map);
    pthread_mutex_unlock(&s->lock);
}

bool segment_rests(struct segment *s)
{
    bool rests;

    pthread_mutex_lock(&s->lock);
    rests = !s->map.bytes;
    pthread_mutex_unlock(&s->lock);
    return rests;
}

static enum status open_again(struct segment *s)
{
    char path[MVCC_FILE_BYTES];

    segment_file(path, s->dir, s->meta.sequence, ".tdb");
    if (open_map(s, path))
        return ST_OK;
    return is_environment(errno) ? ST_BUSY : ST_CORRUPT;
}

/* With the lock. */
static inline enum status wake(struct segment *s)
{
    return s->map.bytes ? ST_OK : open_again(s);
}

enum status segment_wake(struct segment *s)
{
    enum status st;

    pthread_mutex_lock(&s->lock);
    st = wake(s);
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

enum status segment_get(struct segment *s, int64_t main, int64_t sub, bool value, struct buf *out)
{
    enum status st;

    pthread_mutex_lock(&s->lock);
    st = wake(s);
    if (st == ST_OK)
        st = s->kind->get(s, (struct mvcc_position){main, sub}, value, out);
    pthread_mutex_unlock(&s->lock);
    return st;
}

void segment_expect(struct segment *s, int64_t main, int64_t sub, bool value, struct segment_expected *ret)
{
    pthread_mutex_lock(&s->lock);
    *ret = (struct segment_expected){.segment = s, .map = s->map, .at = {main, sub}, .value = value};
    pthread_mutex_unlock(&s->lock);
}

struct expecting {
    struct segment_expected *list;
    unsigned count;
};

static void expect_records(void *arg)
{
    const struct expecting *e = arg;

    for (unsigned step = 0; step < SEGMENT_EXPECT_STEPS; step++)
        for (unsigned i = 0; i < e->count; i++)
            if (e->list[i].map.bytes && e->list[i].segment->kind->expect[step])
                e->list[i].segment->kind->expect[step](&e->list[i]);
}

void segment_expect_records(struct segment_expected *list, unsigned count)
{
    /* A page that is missing is told to who reads it. */
    if (count && !mapped_read(expect_records, &(struct expecting){list, count}))
        return;
}

uint64_t segment_record_bytes(struct segment_file *f, struct mvcc_position at)
{
    return f->blocks ? packed_weigh(f, at) : single_weigh(&f->file, at);
}

uint64_t segment_prefetch(struct segment_file *f, struct mvcc_position at, bool value, bool *waited)
{
    return f->blocks ? packed_touch(f, at, value, waited) : single_touch(&f->file, at, value, waited);
}

/* ---- in order ---- */

/* With the lock. */
static enum status seek(struct segment *s, struct mvcc_position *at)
{
    if (!s->meta.base)
        return ST_OK;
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

    if (at->main >= s->meta.next_rev) /* the list of positions may be damaged where no reader looks */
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
    if (!s->blocks && key_file_read(path, &s->meta, with_numbers, key_fn, arg))
        return ST_OK;
    st = rests ? segment_wake(s) : ST_OK;
    if (st == ST_OK)
        st = s->blocks ? packed_read_keys(s, key_fn, arg, &seen) : read_records(s, key_fn, arg, &seen);
    if (rests)
        segment_rest(s);
    if (st == ST_NOT_FOUND && seen == s->meta.record_count)
        return ST_OK;
    return error_set(ret_error, ST_CORRUPT, "%s/%016" PRIx64 ".tdb: damaged behind %" PRIu64 " of %" PRIu64 " records", s->dir,
                     s->meta.sequence, seen, s->meta.record_count);
}
