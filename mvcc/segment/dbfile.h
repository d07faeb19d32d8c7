/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A TDB file that is written once and then only read. This is the only code that calls libtdb.
 *
 * A handle must not be used by two threads at once. libtdb opens a file only once per process, so threads have to share the handle
 * under a lock. A handle holds a file descriptor for each of its files.
 */
#ifndef MVCC_SEGMENT_DBFILE_H
#define MVCC_SEGMENT_DBFILE_H

#include <limits.h>
#include <stdbool.h>

#include "common/buf.h"
#include "common/status.h"

struct tdb_context;
struct dbfile;

/* ---- writing: each function returns 0 or an errno value ---- */

struct dbfile_writer {
    struct tdb_context *tdb;
    char path[PATH_MAX];
    uint64_t used_bytes; /* an estimate of the file space in use, which does not depend on the file system */
    uint64_t grown_from; /* the size before TDB last enlarged the file, or 0 */
    size_t unsynced_bytes;
    bool no_sync;
};

/* Creates a file for about `bytes` of records, replacing any old one. */
int dbfile_create(struct dbfile_writer *w, const char *path, uint64_t hash_size, uint64_t bytes, bool no_sync);
/*
 * Stores a new key. Syncs after every SEGMENT_SYNC_BYTES, so that a sync of the log never waits for a large write. The caller must keep
 * used_bytes well below 4 GiB, because a full file fails like a full disk.
 */
int dbfile_store(struct dbfile_writer *w, struct slice key, struct slice value);
/* Replaces the contents of out with a value that was stored. */
int dbfile_read_back(struct dbfile_writer *w, struct slice key, struct buf *out);
/* Releases unused space, syncs and closes the file. */
int dbfile_finish(struct dbfile_writer *w);
/* Closes the file if it is still open. */
void dbfile_cancel(struct dbfile_writer *w);

/* ---- reading ---- */

/* Opens a file with either hash function. Returns NULL and sets errno on failure; a corrupt file can give any errno, including 0. */
struct dbfile *dbfile_open(const char *path);
/* Adds the records of another file to a handle. Fails like dbfile_open. */
bool dbfile_attach(struct dbfile *f, const char *path) MUST_CHECK;
/* Accepts NULL. */
void dbfile_close(struct dbfile *f);
/* Returns the size of the files without the holes that the file system reports, and with them in *ret_size. Only for statistics. */
uint64_t dbfile_bytes(struct dbfile *f, uint64_t *ret_size);

/* The value is valid only during the call. An unreadable page aborts the call, so the function must not take a lock (common/mapped.h). */
typedef void (*dbfile_value_fn)(void *arg, struct slice value);
/* Calls value_fn with the value of a key. Returns ST_CORRUPT for an unreadable page, and ST_NOT_FOUND also for a broken hash chain. */
enum status dbfile_parse(struct dbfile *f, struct slice key, dbfile_value_fn value_fn, void *arg) MUST_CHECK;
/* Replaces the contents of out with the value of a key. Fails like dbfile_parse. */
enum status dbfile_fetch(struct dbfile *f, struct slice key, struct buf *out) MUST_CHECK;
/* Scans a whole corrupt file and calls record_fn for everything that looks like a record, whether or not a hash chain leads to it. */
typedef void (*dbfile_record_fn)(void *arg, struct slice key, struct slice value);
void dbfile_rescue(struct dbfile *f, dbfile_record_fn record_fn, void *arg);

#endif
