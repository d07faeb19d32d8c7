/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The multi-version store: keys to generations of revisions in memory, records on disk. Revision rules are
 * etcd's: an empty store is at revision 1, every changing log entry takes the next main revision, its changes
 * sub-revisions 0, 1, 2... in order; a key's version starts at 1 with each generation and a delete ends it.
 *
 * Records of new revisions live in the memtable (the write-ahead log makes them durable) until it is sealed into an
 * immutable segment (one TDB file, format: doc/formats/segment.md). Sealing freezes the memtable on the owner's thread,
 * writes the file on any thread, and is taken over on the owner's thread again. A segment carries the applied index
 * and term and the owner's small state as of its freezing: the newest one plus the log behind it is the whole node.
 *
 * Everything but mvcc_seal_write belongs to one thread. No clock, no randomness, no logging; iteration is in key or
 * revision order only. Slices handed out are valid until the next call into the store.
 * A record that does not match its checksum gives ST_CORRUPT, never a wrong value.
 */
#ifndef MVCC_MVCC_H
#define MVCC_MVCC_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/buf.h"
#include "common/error.h"
#include "common/invariant.h"
#include "common/patch.h"
#include "common/slice.h"
#include "common/status.h"

#define MVCC_AUTHOR_BYTES_MAX 65535u
#define MVCC_FILE_BYTES 4200 /* the name of a file of a store, at most */

typedef int64_t mvcc_rev; /* a main revision; 0 as an argument: now */

struct mvcc;

/* A change: they are ordered by main revision, then by sub-revision. */
struct mvcc_position {
    mvcc_rev main;
    int64_t sub;
};

struct mvcc_kv {
    struct slice key;
    struct slice value;    /* empty where the query did not ask for values */
    uint64_t value_len;    /* always filled */
    struct patch part;     /* of an event whose value is not here: what has changed of it, */
    mvcc_rev part_of;      /* since that revision; 0: the value is here */
    mvcc_rev create_rev, mod_rev;
    int64_t version;
    int64_t lease;         /* 0: none */
    int64_t create_time_ns, mod_time_ns; /* wall clock of the commits; see mvcc_begin */
    struct slice author;   /* of mod_rev, as mvcc_set_author was told */
    bool group;            /* stands for all keys that begin with `key` (see mvcc_query.delimiter) */
    bool group_is_key;     /* one of them is `key` itself */
};

/* ---- spans of keys -------------------------------------------------------------------------------- */

/* etcd's (key, range_end), normalised once; what is checked is what is executed. Borrows the bytes. */
struct mvcc_span {
    struct slice from; /* inclusive */
    struct slice to;   /* exclusive; unused for a point and an open end */
    bool point;        /* just `from` */
    bool open;         /* everything from `from` on */
};

/* range_end empty: the point; one NUL byte: open; else [key, range_end), possibly empty. */
struct mvcc_span mvcc_span_of(struct slice key, struct slice range_end);
bool mvcc_span_contains(const struct mvcc_span *span, struct slice key);
bool mvcc_span_is_empty(const struct mvcc_span *span);

/* ---- opening --------------------------------------------------------------------------------------- */

struct mvcc_options {
    const char *dir;       /* made with mode 0700 if missing; segments and nothing else */
    uint64_t memtable_bytes; /* seal when the memtable holds so many; MEMTABLE_BYTES */
    uint64_t seal_entries;   /* or when so many entries were applied, whether they changed anything or not; SEAL_ENTRIES_MAX */
    uint64_t spill_bytes;    /* the records of one revision beyond this size wait for the flush in a file; 0: in memory */
    uint64_t index_bytes_max; /* mvcc_open fails with ST_OVER_MEMORY if the index needs more; 0: no limit */
    uint64_t step_bytes;     /* a value in parts: reading one more costs as much as so many bytes; 0: PATCH_STEP_BYTES */
    unsigned cache_bits;     /* the caches of keys and of their times have 2^cache_bits slots; 0: the default */
    bool no_sync;          /* tests only: sealed files are not synced */
    bool only_looks;       /* opening changes nothing on the disk, and nothing may be flushed: for reading a stopped member's files */
    /* How much of the store opening has read: told after each segment; may be NULL. */
    void (*progress_fn)(void *arg, uint64_t records, uint64_t whole);
    void *progress_arg;
};

/*
 * Reads the segments' keys into the index; removes files of seals that never ended. ST_CORRUPT with file and
 * place for damage or a gap between segments; ST_BAD_ARGUMENT for a newer format.
 */
enum status mvcc_open(const struct mvcc_options *options, struct mvcc **ret_store,
                      struct error *ret_error) MUST_CHECK;
/*
 * These two are the halves of mvcc_open, and fail like it. The first verifies the segments' keys, and needs no memory for them. Until the
 * second has succeeded, the store only tells its base and its checkpoint with the pieces, and can be closed.
 */
enum status mvcc_open_without_index(const struct mvcc_options *options, struct mvcc **ret_store, struct error *ret_error) MUST_CHECK;
enum status mvcc_load_index(struct mvcc *s, const struct mvcc_options *options, struct error *ret_error) MUST_CHECK;
/* Frees the index of a store that is about to be closed. Its keys must not be read or written afterwards. */
void mvcc_drop_index(struct mvcc *s);
void mvcc_close(struct mvcc *s); /* NULL is fine; unsealed records are the log's to bring back */

/* The owner's small state as of the newest segment, and where the log goes on. Zeros and empty for a new store. */
struct mvcc_checkpoint {
    uint64_t applied_index, applied_term;
    struct slice state; /* opaque to the store; valid until mvcc_close */
};
void mvcc_get_checkpoint(const struct mvcc *s, struct mvcc_checkpoint *ret_checkpoint);
/* What the owner had beside that, in order (mvcc_seal_attach). ST_CORRUPT, ST_IO, or what piece_fn says. */
typedef enum status (*mvcc_piece_fn)(void *arg, struct slice piece);
enum status mvcc_read_pieces(const struct mvcc *s, mvcc_piece_fn piece_fn, void *arg, struct error *ret_error) MUST_CHECK;

/* ---- reading ---------------------------------------------------------------------------------------- */

mvcc_rev mvcc_revision(const struct mvcc *s);         /* of the last committed change; 1 when empty */
mvcc_rev mvcc_compact_revision(const struct mvcc *s); /* -1: never compacted */

struct mvcc_query {
    struct mvcc_span span;
    mvcc_rev rev;          /* 0: now, inside a write with its changes so far */
    bool is_held;          /* who asks holds rev (mvcc_hold), and reads there whatever is compacted */
    int64_t limit;         /* emit at most so many; 0: all */
    mvcc_rev min_mod;      /* keys with a lower mod revision are counted, but not read or emitted; not with grouped */
    bool values;           /* read values, too */
    bool count_only;       /* emit nothing */
    bool no_count;         /* the count is not needed: stop with the last one emitted */
    bool descending;       /* emit from the end of the span */
    int64_t visit_max;     /* a slice of a long walk: stop after so many keys of the index; 0: go to the end */
    uint64_t visit_bytes_max; /* with visit_max: stop as well after so many bytes of keys and values that were read */
    /*
     * Listing a directory: with grouped set, keys that hold `delimiter` at or behind offset group_offset are emitted
     * once for all that share the bytes up to and including the first such delimiter, as a kv with group set, key =
     * those bytes, no value, and else what the first of them has. The walk seeks from group to group, so it costs children, not keys. count is
     * then the number emitted; with count_only that of all groups, whatever the limit. Ascending only.
     */
    bool grouped;
    uint8_t delimiter;
    size_t group_offset;
};

struct mvcc_range_result {
    int64_t count; /* keys in the span at rev, whatever the limit */
    bool more;     /* the limit cut something off */
    mvcc_rev rev;  /* the revision that was read */
    int64_t visited; /* keys of the index, */
    uint64_t bytes;  /* and bytes of keys and values: what it took */
    /*
     * The slice is over. To go on: rev as above, and next as span.from (descending: as span.to, no longer open).
     * count is then what this slice saw. next is valid until the next call into the store.
     */
    bool unfinished;
    struct slice next;
};

/* Return false to stop emitting. */
typedef bool (*mvcc_emit_fn)(const struct mvcc_kv *kv, void *arg);

/* How many keys of the span are alive now, with the write under way: O(log n), whatever the span. */
int64_t mvcc_count(const struct mvcc *s, const struct mvcc_span *span);
/* Returns the total length of those keys. Walks the span. */
uint64_t mvcc_key_bytes(const struct mvcc *s, const struct mvcc_span *span);
/* Is that the count at rev, too? */
bool mvcc_counts_at(const struct mvcc *s, mvcc_rev rev);

/* Counting at the newest revision costs O(log n), too; at an old one a walk. ST_COMPACTED, ST_FUTURE_REV, ST_CORRUPT, ST_IO. */
enum status mvcc_range(struct mvcc *s, const struct mvcc_query *query, mvcc_emit_fn emit_fn, void *arg,
                       struct mvcc_range_result *ret_result) MUST_CHECK;

/* Reads nothing, but calls place_fn for each record that mvcc_range would read, in that order; sizes are not known, so it may be told of more. */
typedef void (*mvcc_place_fn)(void *arg, struct slice key, struct mvcc_position at);
/* Returns how many keys of the index it walked over; a point takes no walk. */
int64_t mvcc_foresee(struct mvcc *s, const struct mvcc_query *query, mvcc_place_fn place_fn, void *arg);

/* One key. ST_NOT_FOUND; else as mvcc_range. */
enum status mvcc_get(struct mvcc *s, struct slice key, mvcc_rev rev, bool value,
                     struct mvcc_kv *ret_kv) MUST_CHECK;

/* Those of a key, without its record. False: it is not there. */
bool mvcc_revisions(const struct mvcc *s, struct slice key, mvcc_rev *ret_create, mvcc_rev *ret_mod);

/* Returns whether the key exists, or was deleted after the compact revision. Every replica then has it in its index. */
bool mvcc_has_history(const struct mvcc *s, struct slice key);
/* Returns whether the key was written or deleted after rev. All replicas agree if rev is not compacted. */
bool mvcc_changed_after(const struct mvcc *s, struct slice key, mvcc_rev rev);

/* Was it there at rev, and not written by that revision? rev is of a change that is held (mvcc_hold), or not compacted. */
bool mvcc_was_left(const struct mvcc *s, struct slice key, mvcc_rev rev);

/* Is rev readable? rev 0 is. ST_OK, ST_COMPACTED or ST_FUTURE_REV; below 0 means compacted. */
enum status mvcc_check_rev(const struct mvcc *s, mvcc_rev rev) MUST_CHECK;

/* Gets the time of a revision's first change. Fails with ST_COMPACTED, ST_FUTURE_REV, ST_CORRUPT or ST_IO. */
enum status mvcc_revision_time(struct mvcc *s, mvcc_rev rev, int64_t *ret_time_ns) MUST_CHECK;

struct mvcc_event {
    bool is_delete;    /* then kv holds the key, mod_rev and mod_time_ns only */
    struct mvcc_kv kv;
    int64_t sub;       /* sub-revision */
    bool is_last;      /* of its revision */
};
/* May read the store meanwhile: the event's bytes stay. But for mvcc_history. */
typedef bool (*mvcc_event_fn)(const struct mvcc_event *event, void *arg);

/* Every change from main revision `from` to `to` inclusive, in order of (main, sub). ST_COMPACTED, ST_CORRUPT, ST_IO. */
enum status mvcc_history(struct mvcc *s, mvcc_rev from, mvcc_rev to, mvcc_event_fn event_fn, void *arg) MUST_CHECK;
/* The whole value of an event that has a part: of whoever is told of it, until the next call into the store. ST_CORRUPT, ST_IO. */
enum status mvcc_event_value(struct mvcc *s, const struct mvcc_event *event, struct slice *ret_value) MUST_CHECK;
/* As mvcc_history, but for the first `sub` changes of `from`, which has more; and with parts, where the store knows them. */
enum status mvcc_history_from(struct mvcc *s, mvcc_rev from, int64_t sub, mvcc_rev to, mvcc_event_fn event_fn, void *arg) MUST_CHECK;

/* ---- writing ---------------------------------------------------------------------------------------- */

/*
 * One applied log entry: begin, changes, end. Entries that change nothing are begun and ended as well, so that the
 * applied index moves. time_ns is the entry's, and the time of its changes; only a key that has such a time or a later one already
 * gets the next nanosecond. Index must be the last one's successor.
 */
void mvcc_begin(struct mvcc *s, uint64_t index, uint64_t term, int64_t time_ns);
/* Before its first change: who makes them, in the owner's bytes (copied). They are kept with each of them; without any nothing is. */
void mvcc_set_author(struct mvcc *s, struct slice author);
/* Before its first change: it is later than all before it, whatever their keys. */
void mvcc_outlast_all(struct mvcc *s);
/* Call it before the entry's first change. A key whose time is more than MVCC_TIME_AHEAD_MAX_NS after the entry's then gets the entry's. */
#define MVCC_TIME_AHEAD_MAX_NS INT64_C(60000000000)
void mvcc_correct_future_times(struct mvcc *s);
/* In place of the end, of an entry that has changed nothing: it is not applied, and may be begun again. */
void mvcc_cancel(struct mvcc *s);
/* ST_CORRUPT, ST_IO: what stood there cannot be read, nothing was changed; without it this replica would differ from the others. */
enum status mvcc_put(struct mvcc *s, struct slice key, struct slice value, int64_t lease) MUST_CHECK;
/* Likewise, of the value that is there with a part of it changed. What is stored is as long as the part, as a rule. */
enum status mvcc_patch(struct mvcc *s, struct slice key, const struct patch *patch, int64_t lease) MUST_CHECK;
/* These keys are put, or with their values read next: what is looked at for that comes into the processor's cache for all of them together. */
void mvcc_expect(const struct mvcc *s, const struct slice *keys, size_t count, bool values);
/* Could all be read that mvcc_put has to? ST_CORRUPT, ST_IO. */
enum status mvcc_foresee_put(struct mvcc *s, struct slice key) MUST_CHECK;
/* How long that value is, once all could be read that mvcc_patch has to. ST_NOT_FOUND: there is none. ST_CORRUPT, ST_IO. */
enum status mvcc_foresee_patch(struct mvcc *s, struct slice key, uint64_t *ret_len) MUST_CHECK;
/* Is called for each change while it is made. The value of a patch is not the whole value. */
typedef void (*mvcc_change_fn)(void *arg, const struct mvcc_kv *kv, bool is_delete);
void mvcc_on_change(struct mvcc *s, mvcc_change_fn fn, void *arg);
/* Deletes what is alive in the span, in key order; returns how many. */
int64_t mvcc_delete(struct mvcc *s, const struct mvcc_span *span);
/* The revision that a change now would get, or got: committed + 1; and whether this entry changed anything so far. */
mvcc_rev mvcc_pending_revision(const struct mvcc *s);
bool mvcc_has_changes(const struct mvcc *s);
/* Returns the store's revision after it. */
mvcc_rev mvcc_end(struct mvcc *s);

/*
 * A write that is too much for one turn (staged_write.c). First its changes are staged: they have their place in the revision, and nobody sees them.
 * Then they are made, in that order. It rests between turns: who reads meanwhile finds what was committed before it began, and nothing else
 * is written.
 *
 *     mvcc_begin;  stage some;  mvcc_rest...  mvcc_resume;  stage the last;  mvcc_make some;  mvcc_rest...  mvcc_resume;  mvcc_make the last;  mvcc_end
 *
 * A key that exists takes either one mvcc_stage_update, or a delete and then a mvcc_stage_put, which begins a new generation.
 */
/* What is there in the span, after so many keys of the index at most. False: there is more, from *ret_next on. */
bool mvcc_stage_deletes(struct mvcc *s, const struct mvcc_span *span, unsigned *keys_left, struct buf *ret_next);
/* Stages the delete of one key, if it exists. */
void mvcc_stage_delete(struct mvcc *s, struct slice key);
/* Also from an emit_fn, with what that was given. */
void mvcc_stage_put(struct mvcc *s, struct slice key, struct slice value, int64_t lease);
/* Stages what mvcc_put would write without a lease. No other change of the key may be staged. Fails like mvcc_put. */
enum status mvcc_stage_update(struct mvcc *s, struct slice key, struct slice value) MUST_CHECK;
/* The number of keys in a span, and their lowest and highest mod revision. All zero without keys. */
struct mvcc_mod_range {
    int64_t keys;
    mvcc_rev min, max;
};
/* Adds the span's keys to *range. Reads only the index, so it ignores staged changes. Works in batches like mvcc_stage_deletes. */
bool mvcc_scan_mod_range(const struct mvcc *s, const struct mvcc_span *span, unsigned *keys_left, struct mvcc_mod_range *range,
                         struct buf *ret_next);
uint64_t mvcc_staged_bytes(const struct mvcc *s);
/* Forget all of them. None was made. */
void mvcc_unstage(struct mvcc *s);
/* As many of them as there are keys left; false: there are more. */
bool mvcc_make(struct mvcc *s, unsigned *keys_left);
void mvcc_rest(struct mvcc *s);
void mvcc_resume(struct mvcc *s);

/* The part of the newest revision that is in memory only because it could not be spilled (mvcc_options.spill_bytes). */
struct mvcc_spill_backlog {
    uint64_t bytes;
    int error; /* an errno, or 0 */
    bool is_disk_full;
};
/* Tries again to spill it, and returns what remains. */
struct mvcc_spill_backlog mvcc_retry_spill(struct mvcc *s);

uint64_t mvcc_applied_index(const struct mvcc *s);
/* What changes took in memory since the last seal began. */
uint64_t mvcc_written_bytes(const struct mvcc *s);
/* Returns the memory of the index. Unlike mvcc_get_stats, it takes constant time. */
uint64_t mvcc_index_bytes(const struct mvcc *s);
/* Is some value stored as changes of an older one? */
bool mvcc_has_parts(const struct mvcc *s);
/* Of values that were read whole since it was opened, to change a part of them. */
uint64_t mvcc_patch_read_bytes(const struct mvcc *s);
/* A record that was read since it was opened was damaged: it did not match its checksum, or was not where it must be.
 * A rewrite of its segment ends that. */
bool mvcc_is_damaged(const struct mvcc *s);
/* Which, the first that was found. */
void mvcc_get_damage(const struct mvcc *s, struct error *ret_what);

/* ---- sealing ---------------------------------------------------------------------------------------- */

struct mvcc_seal;

/* The memtable is over its size, or the log behind the newest segment over its length, and no seal is under way. */
bool mvcc_wants_seal(const struct mvcc *s);
/* Freeze it, with the owner's small state (copied). The store's until mvcc_seal_end. NULL if a seal is under way, a write rests, or nothing was applied since the last. */
struct mvcc_seal *mvcc_seal_begin(struct mvcc *s, struct slice state);
/*
 * What the owner has beside its small state, and is too large for one piece: asked for while the seal is written, on that thread, and the same
 * whenever it is. arg stays until mvcc_seal_end.
 */
struct mvcc_pieces {
    size_t count;
    void (*append_fn)(const void *arg, size_t number, struct buf *out);
    const void *arg;
};
void mvcc_seal_attach(struct mvcc_seal *seal, const struct mvcc_pieces *pieces);
/* Called while it is written, on that thread, after each SEGMENT_SYNC_BYTES of records: others need the disk, too. */
void mvcc_seal_pace(struct mvcc_seal *seal, void (*rest_fn)(void *arg), void *arg);
/*
 * Write, sync, rename, sync the directory. Any thread; touches only the frozen part. ST_NO_SPACE: nothing is left of the attempt, and
 * the same seal may be written again from the beginning; any other failure is final for the process.
 */
enum status mvcc_seal_write(struct mvcc_seal *seal, struct error *ret_error) MUST_CHECK;
/* Take the segment into use, free the memtable; tells up to where the log can be released. Frees the seal. */
enum status mvcc_seal_end(struct mvcc *s, struct mvcc_seal *seal, uint64_t *ret_index, uint64_t *ret_term,
                          struct error *ret_error) MUST_CHECK;

/* ---- compaction -------------------------------------------------------------------------------------- */

/*
 * Nobody reads at a revision before `rev` any more: a log entry of its own says so, and it holds at once, on every replica. What nobody needs then
 * goes when there is time: out of the index by mvcc_trim, out of the files by rewriting them. ST_COMPACTED: that was said before;
 * ST_FUTURE_REV.
 */
enum status mvcc_compact(struct mvcc *s, mvcc_rev rev) MUST_CHECK;
/* After mvcc_open: the store does not remember it, its owner does. */
void mvcc_set_compacted(struct mvcc *s, mvcc_rev rev);
/* Estimates what a compaction of all history would free. It takes constant time. */
struct mvcc_history_size {
    uint64_t disk_bytes;  /* of the records that have been replaced since the compact revision */
    uint64_t index_bytes; /* of older versions and deleted keys, also of compacted ones until they are trimmed */
};
struct mvcc_history_size mvcc_history_size(const struct mvcc *s);
/* A slice of so many keys, or of the memory of what was sealed; true: there is more. */
bool mvcc_trim(struct mvcc *s, unsigned keys_max);
bool mvcc_has_to_trim(const struct mvcc *s);
/* All that was compacted is out of the index: there is nothing to trim, and nobody holds any of it (below). */
bool mvcc_is_trimmed(const struct mvcc *s);

/* All changes behind a revision stay for whoever holds them, whatever is compacted. A zeroed one holds nothing. */
struct mvcc_hold {
    mvcc_rev rev;
    bool is_held;
    LIST_ENTRY(mvcc_hold) link;
};
/* Until it is released, moved on, or the store is closed. */
void mvcc_hold(struct mvcc *s, struct mvcc_hold *h, mvcc_rev rev);
void mvcc_release(struct mvcc_hold *h);
/* The store is about to go over to another thread, to be closed there. */
void mvcc_release_all(struct mvcc *s);

/*
 * Segments that are mostly dead become a new one without the dead. Begun and ended on the store's thread, written and freed (which removes the old
 * files) on the one that seals; one at a time. NULL: there is nothing that is worth it.
 */
struct mvcc_rewrite;
struct mvcc_rewrite *mvcc_rewrite_begin(struct mvcc *s);
/* So much space there is for that; before it is told, any amount. When it is scarce a segment is worth it that is dead to an eighth. */
void mvcc_set_room(struct mvcc *s, uint64_t bytes, bool is_scarce);
/* There will be something, once what is in memory was sealed. */
bool mvcc_rewrite_awaits_seal(const struct mvcc *s);
/*
 * A slice: as many bytes as are sealed at once, so that others have their turn on that thread. Again, until it is whole or fails, which changes
 * nothing: ST_NO_SPACE, ST_IO; ST_CORRUPT: a record cannot be read.
 */
enum status mvcc_rewrite_write(struct mvcc_rewrite *r, bool *ret_is_whole, struct error *ret_error) MUST_CHECK;
/* Whether it was written or not, or in part. */
void mvcc_rewrite_end(struct mvcc *s, struct mvcc_rewrite *r);
/* After mvcc_rewrite_end: returns whether it has replaced a corrupt segment without losing data. */
bool mvcc_rewrite_has_repaired(const struct mvcc_rewrite *r);
void mvcc_rewrite_free(struct mvcc_rewrite *r); /* NULL is fine */
/*
 * Whether a segment is mostly dead is told by the number of its dead records. Where records are long their bytes count, too, and have to be read
 * first: when mvcc_rewrite_begin has nothing to do, and after it that is asked again. Begun and ended on the store's thread. NULL: there are none.
 */
struct mvcc_weighing;
struct mvcc_weighing *mvcc_weigh_begin(struct mvcc *s);
bool mvcc_weigh(struct mvcc_weighing *w); /* a slice; true: it was the last */
void mvcc_weigh_end(struct mvcc *s, struct mvcc_weighing *w); /* and frees it */
void mvcc_weigh_free(struct mvcc_weighing *w); /* NULL is fine */

/* ---- looking at it ------------------------------------------------------------------------------------ */

struct mvcc_stats {
    int64_t keys;            /* alive */
    int64_t revisions;       /* in the index, tombstones included */
    uint64_t index_bytes, memtable_bytes, disk_bytes;
    uint64_t frozen_bytes;   /* of memtable_bytes: being sealed */
    unsigned segments;
};
void mvcc_get_stats(const struct mvcc *s, struct mvcc_stats *ret_stats);

/*
 * A hash of what a revision saw: CRC-32C over every record up to it that the compaction has left, in order of (main, sub). Equal on equal
 * replicas with one compact revision, whatever is sealed and rewritten. Records never change, so it is made in slices, with any writes
 * between them; a store that was installed in place of this one goes on with it as well. A compaction ends it.
 *
 *     st = mvcc_hash_begin(s, rev, &h);
 *     while (st == ST_OK && !mvcc_hash_is_done(&h))
 *         st = mvcc_hash_step(s, &h, INT64_MAX, records, bytes);
 */
struct mvcc_hasher {
    mvcc_rev rev;  /* up to here */
    mvcc_rev base; /* what was overwritten or deleted at or before it does not count */
    mvcc_rev main; /* the next record */
    int64_t sub;
    uint32_t crc;  /* of those before it; once done: the hash */
    uint64_t value_bytes; /* that were read for those */
};

/* rev 0: now; below it nothing, which has a hash as well (etcd). ST_COMPACTED, ST_FUTURE_REV. */
enum status mvcc_hash_begin(const struct mvcc *s, mvcc_rev rev, struct mvcc_hasher *ret_hash) MUST_CHECK;
/*
 * So many records, up to revision upto inclusive, or until they have so many bytes; at least one, if there is one up to there.
 * ST_COMPACTED: they are gone meanwhile; ST_CORRUPT, ST_IO.
 */
enum status mvcc_hash_step(struct mvcc *s, struct mvcc_hasher *h, mvcc_rev upto, unsigned records_max, size_t bytes_max) MUST_CHECK;
static inline bool mvcc_hash_is_done(const struct mvcc_hasher *h)
{
    return h->main > h->rev;
}
/* In one go: a walk over everything, for checks and not for the loop. */
enum status mvcc_hash(struct mvcc *s, mvcc_rev rev, uint32_t *ret_hash) MUST_CHECK;

#endif
