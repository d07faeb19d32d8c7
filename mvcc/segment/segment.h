/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A segment: a file with the records of contiguous revisions, written once and never changed (doc/formats/segment.md).
 * Keys stand together, so that a start reads them and not the values: in formats 3 and 4 in the file itself, else in one beside it.
 */
#ifndef MVCC_SEGMENT_SEGMENT_H
#define MVCC_SEGMENT_SEGMENT_H

#include "common/buf.h"
#include "common/error.h"
#include "mvcc/segment/dead_set.h"
#include "mvcc/record/memtable.h"

/* Only format 4 is written. The others are read until a rewrite replaces them. */
#define SEGMENT_FORMAT 1         /* holds every record of its revisions */
#define SEGMENT_FORMAT_SPARSE 2  /* holds those that were needed when it was written */
#define SEGMENT_FORMAT_PACKED 3  /* either, in blocks, with file offsets that are ignored */
#define SEGMENT_FORMAT_CHUNKED 4 /* blocks without file offsets, and TDB's own hash function */

/* Any thread may read; reads of one segment are serialized. Everything else belongs to the store's thread. */
struct segment;

/* What a segment says of itself. */
struct segment_meta {
    unsigned format;
    uint64_t sequence;            /* 1, 2, 3...: the order of sealing */
    mvcc_rev first_rev, next_rev; /* its main revisions: first_rev .. next_rev-1; may be none */
    uint64_t applied_index, applied_term;
    int64_t last_time_ns; /* of the newest record up to it */
    uint64_t record_count;
    mvcc_rev base; /* records of it and before may be missing: nobody needs them; 0: none is */
};

/* Writes a segment: records in order of (main, sub), then meta and state. All writers of a process must run on one thread. */
struct segment_writer;
/* records, bytes: about how many will come. */
struct segment_writer *segment_writer_new(const char *dir, uint64_t sequence, uint64_t records, uint64_t bytes, bool no_sync);
/* The record gets its checksum in place. What fails is told in the end. */
void segment_writer_add(struct segment_writer *w, uint8_t *record);
/* *ret_segment is open for reading. ST_NO_SPACE: nothing is left of it, and it may be tried again. Frees the writer. */
enum status segment_writer_end(struct segment_writer *w, const struct segment_meta *meta, struct slice state, struct segment **ret_segment,
                               struct error *ret_error) MUST_CHECK;
/* In place of the end: nothing is left of it. */
void segment_writer_cancel(struct segment_writer *w);
/* Replaces SEGMENT_FILE_BYTES_MAX for the whole process, so that tests get overflow files. No writer may exist. */
void segment_set_file_bytes_max(uint64_t bytes);

/* ST_CORRUPT with file and place; ST_BAD_ARGUMENT: of a newer format. */
enum status segment_open(const char *dir, uint64_t sequence, struct segment **ret_segment, struct error *ret_error) MUST_CHECK;
void segment_close(struct segment *s);
/* Keeps the handle valid for a background reader. After segment_close its reads find nothing. */
struct segment *segment_ref(struct segment *s);
void segment_unref(struct segment *s);
/* Closes the file again after a background reader has opened a resting segment. */
void segment_release_file(struct segment *s);
/* Between reads its file need not be open; a read opens it again. segment_wake: ST_BUSY: no file can be opened now; ST_CORRUPT. */
void segment_rest(struct segment *s);
bool segment_rests(struct segment *s);
enum status segment_wake(struct segment *s) MUST_CHECK;

const struct segment_meta *segment_meta(const struct segment *s);
/* What of its records nobody needs any more. */
struct segment_garbage {
    struct dead_set dead;
    size_t weighed;  /* so many were dead when their bytes were last told, */
    uint64_t bytes;  /* so many (estimate.c); 0: by their number */
    uint64_t kept;   /* of them deletions that were written all the same (gc.h), */
    mvcc_rev clean;  /* since older segments held something of keys that were deleted later than this */
    bool is_stuck;   /* a rewrite could not read a live record; it is tried again when another record has died */
    bool is_flawed;  /* it is corrupt in a way that has lost nothing, and that a rewrite repairs */
};
struct segment_garbage *segment_get_garbage(struct segment *s);
/* Its files, if it is not in use. */
void segment_remove(const char *dir, uint64_t sequence);
/* Names, MVCC_FILE_BYTES each: of a file with that suffix, */
void segment_file(char *ret_path, const char *dir, uint64_t sequence, const char *suffix);
/* of the segment's own, */
void segment_path(const char *dir, uint64_t sequence, char *ret_path);
void segment_keys_path(const char *dir, uint64_t sequence, char *ret_path); /* and of its side file */
struct slice segment_state(const struct segment *s);
/* The used bytes of its file, and its size including holes. */
uint64_t segment_file_bytes(const struct segment *s);
uint64_t segment_file_size(const struct segment *s);

/* The checked bytes of a record into out; without its value: of a long one its head (RECORD_HEAD), if there is one. ST_NOT_FOUND: not here; ST_CORRUPT. */
enum status segment_get(struct segment *s, int64_t main, int64_t sub, bool value, struct buf *out) MUST_CHECK;

/*
 * Background reads, for any thread but the store's. They hold the segment's lock while they wait for the disk. After each wait they
 * pause as long as segment_get is in use, so a run of reads on the store's thread waits for the disk at most once.
 */
/* Loads a record, and its delta bases in this segment, into the page cache. Returns the bytes read; sets *waited if the disk was used. */
uint64_t segment_prefetch(struct segment *s, struct mvcc_position at, bool value, struct buf *scratch, bool *waited);
/* Returns the file space that a record takes, or 0 if it cannot be read. */
uint64_t segment_record_bytes(struct segment *s, struct mvcc_position at);

/*
 * Where the next record is, at or behind *at; behind the segment's revisions: there is none. Where all records are, that is *at itself: a revision
 * begins there, or the record before it is not the last of its revision. ST_CORRUPT.
 */
enum status segment_seek(struct segment *s, struct mvcc_position *at) MUST_CHECK;
/* That record; *at moves behind it. ST_NOT_FOUND: there is none; ST_CORRUPT. */
enum status segment_next(struct segment *s, struct mvcc_position *at, struct buf *out) MUST_CHECK;

/*
 * Reads what is left of a corrupt record, repairing its row from parity: all of it if it has no value, else its head (RECORD_HEAD). Fails with
 * ST_CORRUPT.
 */
enum status segment_salvage(struct segment *s, struct mvcc_position at, struct buf *out) MUST_CHECK;
/*
 * Verifies the part of a packed segment's metadata, blocks and parity that is assigned to one record. Calls for all records, or one call
 * if there are none, cover everything. Returns false if the part is corrupt.
 */
bool segment_verify_share(struct segment *s, struct mvcc_position at);

struct segment_key {
    struct slice key;
    int64_t main;
    uint32_t sub;
    bool tombstone;
    int64_t create_rev, number; /* number: the version; 0 of a tombstone, and where it was not asked for */
    uint64_t value_bytes;       /* as stored, in formats 3 and 4; else 0 */
    uint64_t patch_bytes;       /* of a record that is patched, in formats 3 and 4; else 0 */
};
/* Calls key_fn for every record in order of (main, sub): from the side file, or from the records if that does not do. */
typedef void (*segment_key_fn)(void *arg, const struct segment_key *k);
enum status segment_read_keys(struct segment *s, bool with_numbers, segment_key_fn key_fn, void *arg, struct error *ret_error) MUST_CHECK;
/* Of a packed one that does not rest: is all there that mends what a start reads? */
bool segment_verify_parity(struct segment *s);

/* The sequences of all segments in dir, ascending, in a fresh array; files of seals that never ended are removed, but for who only looks. */
enum status segment_list(const char *dir, bool only_looks, uint64_t **ret_sequences, size_t *ret_count, struct error *ret_error) MUST_CHECK;
/* The names of all segments are durable then. ST_IO. */
enum status segment_sync_names(const char *dir, struct error *ret_error) MUST_CHECK;

#endif
