/* SPDX-License-Identifier: Apache-2.0 */
/* The private parts of the store, shared by the files of this room. */
#ifndef MVCC_STORE_INTERNAL_H
#define MVCC_STORE_INTERNAL_H

#include <sys/queue.h>

#include "common/buf.h"
#include "common/limits.h"
#include "mvcc/counters.h"
#include "mvcc/index/delta_chains.h"
#include "mvcc/segment/dead_set.h"
#include "mvcc/index/history_size.h"
#include "mvcc/index/index.h"
#include "mvcc/record/memtable.h"
#include "mvcc/segment/segment_set.h"

#define CACHE_BITS 16u

/* The log entry that is being applied (write.c, staged_write.c). */
struct store_txn {
    bool writing;
    int64_t subs;   /* changes so far */
    int64_t staged; /* behind them: in the memtable, and not in the index */
    uint64_t staged_bytes;
    bool rests;             /* others have their turn */
    int64_t write_time_ns;  /* of its changes, at least */
    bool corrects_times;    /* see mvcc_correct_future_times */
    struct buf author;      /* of its changes */
    uint64_t previous_term; /* applied_term before it */
};

/* Garbage collection after a compaction: first of the index (compact.c), then of the files (rewrite.c). */
struct store_gc {
    mvcc_rev sealed_compact;         /* the compact revision, as the owner's state in the last checkpoint has it */
    mvcc_rev seen_from;              /* the store's base or the next revision: nobody looks at what was before it */
    bool is_trimming;                /* the index may still know of it, */
    struct buf trim_next;            /* from here on */
    bool is_packing;                 /* the trim is in its second pass, which closes the gaps of the first (index_pack) */
    const struct slice *forgets_key; /* the index forgets versions of this key alone; NULL: of none that is in a chain */
    struct dead_set dead;                /* what is gone and in no segment yet */
    LIST_HEAD(, mvcc_hold) holds;
    struct mvcc_rewrite *rewrite; /* under way */
    uint64_t room_bytes;          /* of the disk; */
    bool is_scarce;               /* so more is worth it */
};

/* Record lookup (store.c, read.c). The slices that a read returns point into these buffers. */
struct store_reader {
    struct buf scratch; /* the last record that came from disk, or was made whole, */
    struct buf event;   /* and that of the event that somebody is told of */
    struct buf whole;   /* one that is being made whole */
    struct buf scratch_key;
    bool damaged; /* a record did not match its checksum, or was not there: */
    int64_t damaged_main, damaged_sub;
};

struct mvcc {
    char dir[4096];
    uint64_t memtable_limit, entries_limit, step_bytes, spill_bytes;
    bool no_sync, only_looks;
    struct index *index;
    struct delta_chains chains;
    struct history_size history;
    struct value_sum *value_sums; /* hash.c; NULL until a delta is hashed */
    uint64_t patch_read_bytes;
    struct segment_set segments;
    struct segment *checkpoint; /* the one that was sealed last; NULL: none was */
    uint64_t sequence;          /* of the newest file */
    struct memtable *frozen;    /* being sealed, or NULL */
    struct mvcc_seal *seal;     /* of the frozen one */
    struct memtable *memtable;
    struct memtable *sealed; /* was, and is freed bit by bit (mvcc_trim); or NULL */
    mvcc_rev revision;
    mvcc_rev compact_revision; /* nobody reads what was before it */
    mvcc_rev base;             /* what was overwritten or deleted at or before it is gone, or goes; 0: nothing is */
    int64_t last_time_ns;      /* of the newest record */
    uint64_t applied_index, applied_term;
    struct store_txn txn;
    struct store_gc gc;
    struct store_reader reader;
    struct mvcc_counters counters;
    mvcc_change_fn change_fn;
    void *change_arg;
    size_t times_mask;
    struct known_times {
        mvcc_rev main;
        int64_t sub, create_ns, mod_ns;
    } times[]; /* of records (write.c): who overwrites one asks for them several times */
};

/* Has the write under way changed something, for who reads now? */
static inline bool store_shows_write(const struct mvcc *s)
{
    return s->txn.writing && !s->txn.rests && s->txn.subs;
}

static inline void store_notify_change(struct mvcc *s, const struct mvcc_kv *kv, bool tombstone)
{
    s->counters.puts += !tombstone;
    s->counters.put_bytes += tombstone ? 0 : kv->key.len + kv->value.len;
    if (s->change_fn)
        s->change_fn(s->change_arg, kv, tombstone);
}

/* seal.c, for mvcc_close. NULL is fine. */
void seal_free(struct mvcc_seal *seal);

/* store.c: remembers the first record that was needed and could not be read (mvcc_is_damaged). */
void store_note_damage(struct mvcc *s, int64_t main, int64_t sub);
/* store.c: starts the memtable of the next revisions. */
void store_begin_memtable(struct mvcc *s);
/* store.c: the memtable that holds this main revision; NULL: it is sealed. */
const struct memtable *store_memtable_of(const struct mvcc *s, int64_t main);
/* write.c: accounts for the record that has just become k's newest. A chained delta keeps the earlier records of its chain alive. */
void store_count_record(struct mvcc *s, struct keyindex *k, uint64_t value_bytes, bool is_chained);
/* write.c: fills in the next version of a key, except for its value. Fails with ST_CORRUPT or ST_IO. */
enum status store_next_version(struct mvcc *s, struct slice key, int64_t lease, struct mvcc_kv *ret_kv) MUST_CHECK;
/* write_delta.c: what the next record of a key has for a value, and its flags. k: NULL if the key is not there. ST_CORRUPT, ST_IO. */
enum status store_encode_patch(struct mvcc *s, const struct keyindex *k, struct slice key, const struct patch *patch, struct buf *out,
                               uint32_t *ret_flags) MUST_CHECK;

/* What is wanted of a record, at least. */
enum record_extent {
    RECORD_WITHOUT_VALUE,
    RECORD_AS_STORED, /* the value, or what has changed of it */
    RECORD_WHOLE,
};

/* A record, and what a walk over all of them makes of it. */
struct change {
    const uint8_t *record; /* another thread may be writing its checksum; valid until the next call into the store */
    struct mvcc_kv kv;
    int64_t sub;
    uint32_t flags;
    bool is_hidden; /* overwritten or deleted at or before the base, or the deletion; its value may be missing */
    bool is_corrupt; /* only if it is hidden: `record` is what segment_salvage has found */
};
/*
 * store.c: the next record, as stored, at or behind *at, which moves behind it; as of a base that is not before the store's. ST_NOT_FOUND: there is none up to
 * revision upto, and *at is behind that; ST_CORRUPT, ST_IO.
 */
enum status store_next(struct mvcc *s, struct mvcc_position *at, mvcc_rev upto, mvcc_rev base, struct change *ret_change) MUST_CHECK;

/* store.c: the record of (main, sub), wherever it is. */
enum status store_find(struct mvcc *s, struct mvcc_position at, enum record_extent extent, const uint8_t **ret_record) MUST_CHECK;
/* That, decoded; flags as in record.h. RECORD_AS_STORED: with a part in place of the value, if the record tells one. */
enum status store_read(struct mvcc *s, int64_t main, int64_t sub, enum record_extent extent, struct mvcc_kv *ret_kv,
                       uint32_t *ret_flags) MUST_CHECK;

#endif
