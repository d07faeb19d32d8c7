/* SPDX-License-Identifier: Apache-2.0 */
#include "mvcc/segment/dbfile.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <tdb.h>
#include <unistd.h>

#include "common/codec.h"
#include "common/limits.h"
#include "common/mapped.h"
#include "common/mem.h"
#include "common/sanitized.h"

#define RECORD_OVERHEAD_BYTES 32u /* roughly what TDB adds to each record */
#define HASH_SIZE_MIN 101u
#define HASH_SIZE_MAX (1u << 26)
#define PRESIZE_BYTES_MAX (1u << 30)
#define PRESIZE_EXTRA_BYTES 16384u /* for the meta record */
#define SCAN_BYTES 65536u          /* the unit in which unused space is found and released */

struct dbfile {
    struct tdb_context *tdb;
    struct dbfile *next;
};

/* Protects libtdb's process-wide list of open files. */
static pthread_mutex_t open_lock = PTHREAD_MUTEX_INITIALIZER;

/* Hashes a key of formats 1 to 3: a block number (8 or 9 bytes) or a position (16 or 17 bytes). */
static unsigned legacy_hash_fn(TDB_DATA *key)
{
    if (key->dsize == 8 || key->dsize == 9)
        return (unsigned)get_le64(key->dptr);
    if (key->dsize == 16 || key->dsize == 17)
        return (unsigned)(get_le64(key->dptr) + get_le64(key->dptr + 8) * 2654435761u);
    return 0;
}

static TDB_DATA data_of(struct slice s)
{
    return (TDB_DATA){.dptr = (unsigned char *)(uintptr_t)s.data, .dsize = s.len};
}

static struct tdb_context *open_tdb(const char *path, unsigned hash_size, bool legacy_hash, int open_flags)
{
    int tdb_flags = TDB_NOLOCK | TDB_NOSYNC | (legacy_hash ? 0 : TDB_INCOMPATIBLE_HASH);
    struct tdb_context *tdb;

    pthread_mutex_lock(&open_lock);
    errno = 0;
    tdb =
        tdb_open_ex(path, (int)hash_size, tdb_flags, open_flags | O_CLOEXEC | O_NOFOLLOW, 0600, NULL, legacy_hash ? legacy_hash_fn : NULL);
    pthread_mutex_unlock(&open_lock);
    return tdb;
}

static void close_tdb(struct tdb_context *tdb)
{
    int last;

    if (!tdb)
        return;
    last = fcntl(tdb_fd(tdb), F_DUPFD_CLOEXEC, 0); /* the last close of a deleted file is slow, so it happens outside the lock */
    pthread_mutex_lock(&open_lock);
    tdb_close(tdb); /* the fsync of a written file reports any write error */
    pthread_mutex_unlock(&open_lock);
    if (last >= 0)
        close(last);
}

/* ---- writing ---- */

/* libtdb sets no errno after a short write, which means that the disk is full. It also reports ENOSPC for a file of 4 GiB. */
static int write_error(void)
{
    return errno ? errno : ENOSPC;
}

struct mapped_write {
    struct tdb_context *tdb;
    struct slice key, value;
    struct buf *out;
    int error;
};

static void run_wipe(void *arg)
{
    struct mapped_write *m = arg;

    m->error = tdb_wipe_all(m->tdb) == 0 ? 0 : write_error();
}

/*
 * TDB gives a new record a quarter more space than it needs, so that it can grow in place. These records never change. So four fifths of
 * one are stored first, and the whole record then fills that space. With another allocation policy, only the file's size would differ.
 */
static void run_store(void *arg)
{
    struct mapped_write *m = arg;
    size_t fifth = (m->key.len + m->value.len) / 5;
    struct slice part = slice_of(m->value.data, m->value.len > fifth ? m->value.len - fifth : 0);

    if (tdb_store(m->tdb, data_of(m->key), data_of(part), TDB_INSERT) != 0 ||
        tdb_store(m->tdb, data_of(m->key), data_of(m->value), TDB_MODIFY) != 0)
        m->error = write_error();
}

/* Writing to a hole raises SIGBUS if the disk is full. An I/O error is reported by the next sync. */
static int write_mapped(void (*write_fn)(void *arg), struct mapped_write m)
{
    errno = 0;
    return mapped_access(write_fn, &m) ? m.error : ENOSPC;
}

/* tdb_reopen would keep the old mapping and size. */
static int reopen(struct dbfile_writer *w)
{
    close_tdb(w->tdb);
    w->tdb = open_tdb(w->path, 0, false, O_RDWR);
    return w->tdb ? 0 : write_error();
}

/*
 * The file is mapped, because libtdb otherwise makes dozens of system calls per record. It starts as a sparse file of the expected size,
 * which tdb_wipe_all turns into free space. So the space that stays unused is never allocated on the disk.
 */
int dbfile_create(struct dbfile_writer *w, const char *path, uint64_t hash_size, uint64_t bytes, bool no_sync)
{
    int error;

    hash_size = MIN(MAX(hash_size, HASH_SIZE_MIN), HASH_SIZE_MAX);
    bytes = MIN(bytes, PRESIZE_BYTES_MAX);
    unlink(path);
    *w = (struct dbfile_writer){.no_sync = no_sync};
    if (snprintf(w->path, sizeof w->path, "%s", path) >= (int)sizeof w->path)
        return ENAMETOOLONG;
    w->tdb = open_tdb(path, (unsigned)hash_size | 1, false, O_RDWR | O_CREAT | O_EXCL);
    if (!w->tdb)
        return write_error();
    w->used_bytes = tdb_map_size(w->tdb);
    error = ftruncate(tdb_fd(w->tdb), (off_t)(w->used_bytes + bytes / 4 * 4 + PRESIZE_EXTRA_BYTES)) == 0 ? reopen(w) : errno;
    return error ? error : write_mapped(run_wipe, (struct mapped_write){.tdb = w->tdb});
}

/*
 * Closes the database before a sync, and returns a descriptor of its file. libtdb offers no msync(2), but unmapping hands all changes to the
 * file system. The kernel would also write-protect mapped pages one by one, and interrupt the other cores for each.
 */
static int unmap(struct dbfile_writer *w, int *ret_fd)
{
    int fd = fcntl(tdb_fd(w->tdb), F_DUPFD_CLOEXEC, 0);

    if (fd < 0)
        return write_error();
    dbfile_cancel(w);
    *ret_fd = fd;
    return 0;
}

static int sync_and_reopen(struct dbfile_writer *w)
{
    int fd = -1, error = unmap(w, &fd);

    if (error)
        return error;
    error = fdatasync(fd) == 0 ? 0 : errno;
    close(fd);
    return error ? error : reopen(w);
}

int dbfile_store(struct dbfile_writer *w, struct slice key, struct slice value)
{
    size_t size = tdb_map_size(w->tdb);
    int error = write_mapped(run_store, (struct mapped_write){.tdb = w->tdb, .key = key, .value = value});

    if (error)
        return error;
    if (tdb_map_size(w->tdb) > size)
        w->grown_from = size;
    w->used_bytes += key.len + value.len + RECORD_OVERHEAD_BYTES;
    w->unsynced_bytes += key.len + value.len;
    if (w->no_sync || w->unsynced_bytes < SEGMENT_SYNC_BYTES)
        return 0;
    w->unsynced_bytes = 0;
    return sync_and_reopen(w);
}

static int copy_value(TDB_DATA key, TDB_DATA value, void *out)
{
    (void)key;
    buf_append(out, value.dptr, value.dsize);
    return 0;
}

static void run_read_back(void *arg)
{
    struct mapped_write *m = arg;

    m->error = tdb_parse_record(m->tdb, data_of(m->key), copy_value, m->out) == 0 ? 0 : EIO;
}

int dbfile_read_back(struct dbfile_writer *w, struct slice key, struct buf *out)
{
    struct mapped_write m = {.tdb = w->tdb, .key = key, .out = out};

    buf_clear(out);
    return mapped_access(run_read_back, &m) ? m.error : EIO;
}

/*
 * Beyond the expected size, TDB grows a file with fallocate(2), by a quarter or by room for 100 more records, and fills the new space from
 * its end. This deallocates the rest of it; a failure only wastes space. It reads the bytes instead of using SEEK_HOLE, because some file
 * systems report recently written data as holes.
 */
static void release_unused_space(int fd, uint64_t grown_from)
{
    static const uint8_t zeroes[SCAN_BYTES];
    off_t start = (off_t)((grown_from / SCAN_BYTES + 1) * SCAN_BYTES), end = start;
    uint8_t *bytes = mem_alloc(SCAN_BYTES);

    while (pread(fd, bytes, SCAN_BYTES, end) == SCAN_BYTES && memcmp(bytes, zeroes, SCAN_BYTES) == 0)
        end += SCAN_BYTES;
    free(bytes);
    if (end > start)
        (void)fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, start, end - start);
}

int dbfile_finish(struct dbfile_writer *w)
{
    int fd = -1, error = unmap(w, &fd);

    if (error)
        return error;
    error = w->no_sync || fsync(fd) == 0 ? 0 : errno;
    if (!error && w->grown_from)
        release_unused_space(fd, w->grown_from);
    close(fd);
    return error;
}

void dbfile_cancel(struct dbfile_writer *w)
{
    close_tdb(w->tdb);
    w->tdb = NULL;
}

/* ---- reading ---- */

struct dbfile *dbfile_open(const char *path)
{
    struct tdb_context *tdb = open_tdb(path, 0, false, O_RDONLY);
    struct dbfile *f;

    if (!tdb)
        tdb = open_tdb(path, 0, true, O_RDONLY);
    if (!tdb)
        return NULL;
    if (tdb_hash_size(tdb) <= 0) { /* libtdb would divide by it */
        close_tdb(tdb);
        errno = 0;
        return NULL;
    }
    f = mem_zero(sizeof *f);
    f->tdb = tdb;
    return f;
}

bool dbfile_attach(struct dbfile *f, const char *path)
{
    struct dbfile *more = dbfile_open(path);

    if (!more)
        return false;
    more->next = f->next;
    f->next = more;
    return true;
}

void dbfile_close(struct dbfile *f)
{
    for (struct dbfile *next; f; f = next) {
        next = f->next;
        close_tdb(f->tdb);
        free(f);
    }
}

/* Finds the first hole at or after *end, and sets *start and *end to its bounds. Returns false if there is none. */
static bool next_hole(int fd, off_t size, off_t *start, off_t *end)
{
    *start = lseek(fd, *end, SEEK_HOLE);
    if (*start < 0 || *start >= size)
        return false;
    *end = lseek(fd, *start, SEEK_DATA);
    if (*end < 0 && errno == ENXIO)
        *end = size;
    return *end > *start;
}

uint64_t dbfile_bytes(struct dbfile *f, uint64_t *ret_size)
{
    uint64_t holes = 0;

    for (*ret_size = 0; f; f = f->next) {
        *ret_size += tdb_map_size(f->tdb);
        for (off_t start, end = 0; next_hole(tdb_fd(f->tdb), (off_t)tdb_map_size(f->tdb), &start, &end);)
            holes += (uint64_t)(end - start);
    }
    return *ret_size - holes;
}

struct lookup {
    struct tdb_context *tdb;
    struct slice key;
    dbfile_value_fn value_fn;
    dbfile_record_fn record_fn;
    void *arg;
    bool is_found;
};

static int on_value(TDB_DATA key, TDB_DATA value, void *arg)
{
    struct lookup *l = arg;

    (void)key;
    l->value_fn(l->arg, slice_of(value.dptr, value.dsize));
    return 0;
}

/* With TDB_NOLOCK a lookup holds no lock and no memory, so SIGBUS may abort it. libtdb detects cyclic hash chains itself. */
static void run_lookup(void *arg)
{
    struct lookup *l = arg;

    l->is_found = tdb_parse_record(l->tdb, data_of(l->key), on_value, l) == 0;
}

enum status dbfile_parse(struct dbfile *f, struct slice key, dbfile_value_fn value_fn, void *arg)
{
    struct lookup l = {.key = key, .value_fn = value_fn, .arg = arg};

    for (; f && !l.is_found; f = f->next) {
        l.tdb = f->tdb;
        if (!mapped_access(run_lookup, &l))
            return ST_CORRUPT;
    }
    return l.is_found ? ST_OK : ST_NOT_FOUND;
}

static void append_value(void *out, struct slice value)
{
    buf_append_slice(out, value);
}

enum status dbfile_fetch(struct dbfile *f, struct slice key, struct buf *out)
{
    buf_clear(out);
    return dbfile_parse(f, key, append_value, out);
}

static void on_rescued(TDB_DATA key, TDB_DATA value, void *arg)
{
    struct lookup *l = arg;

    l->record_fn(l->arg, slice_of(key.dptr, key.dsize), slice_of(value.dptr, value.dsize));
}

static void run_rescue(void *arg)
{
    struct lookup *l = arg;

    tdb_rescue(l->tdb, on_rescued, l);
}

void dbfile_rescue(struct dbfile *f, dbfile_record_fn record_fn, void *arg)
{
    bool is_complete = true;

    IGNORE_LEAKS_BEGIN(); /* tdb_rescue of libtdb 1.4.8 does not free its list of records; it runs once per corrupt segment */
    for (; f; f = f->next)
        is_complete &= mapped_access(run_rescue, &(struct lookup){.tdb = f->tdb, .record_fn = record_fn, .arg = arg});
    IGNORE_LEAKS_END();
    (void)is_complete; /* an unreadable page ends the scan, and the caller notices which records are missing */
}
