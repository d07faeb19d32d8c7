/* SPDX-License-Identifier: Apache-2.0 */
/* The private parts of the store, shared by the files of this room. */
#ifndef MVCC_STORE_INTERNAL_H
#define MVCC_STORE_INTERNAL_H

#include <sys/queue.h>

#include "common/buf.h"
#include "common/limits.h"
#include "mvcc/index/delta_chains.h"
#include "mvcc/segment/dead_set.h"
#include "mvcc/index/index.h"
#include "mvcc/record/memtable.h"
#include "mvcc/gc/gc.h"
#include "mvcc/segment/segment.h"

#define KNOWN_TIMES 65536u

struct mvcc {
    char dir[4096];
    uint64_t memtable_limit, entries_limit, step_bytes;
    enum mvcc_format format;
    bool no_sync, only_looks;
    bool damaged; /* a record did not match its checksum, or was not there: */
    int64_t damaged_main, damaged_sub;
    struct index *index;
    struct chains chains;
    uint64_t patch_read_bytes;
    struct segment **segments; /* ascending revisions */
    size_t segment_count, segment_cap;
    struct segment *checkpoint; /* the one that was sealed last; NULL: none was */
    uint64_t sequence;          /* of the newest file */
    struct segment *awake[SEGMENTS_OPEN_MAX]; /* those with an open file: a ring, the oldest makes room */
    size_t awake_next, awake_max;
    struct memtable *frozen; /* being sealed, or NULL */
    struct mvcc_seal *seal;  /* of the frozen one */
    struct memtable *memtable;
    struct memtable *sealed; /* was, and is freed bit by bit (mvcc_trim); or NULL */
    mvcc_rev revision;
    mvcc_rev compact_revision; /* nobody reads what was before it */
    mvcc_rev sealed_compact;   /* the same, as the owner's state in the last checkpoint has it */
    /* compact.c */
    mvcc_rev base;          /* what was overwritten or deleted at or before it is gone, or goes; 0: nothing is */
    mvcc_rev seen_from;     /* that or the next one: nobody looks at what was before it */
    bool is_trimming;       /* the index may still know of it, */
    struct buf trim_next;   /* from here on */
    const struct slice *forgets_key; /* the index forgets versions of this key alone; NULL: of none that is in a chain */
    struct dead dead;       /* what is gone and in no segment yet */
    LIST_HEAD(, mvcc_hold) holds;
    struct mvcc_rewrite *rewrite; /* under way */
    uint64_t room_bytes;          /* of the disk; */
    bool is_scarce;               /* so more is worth it */
    int64_t last_time_ns; /* of the newest record */
    uint64_t applied_index, applied_term;
    uint64_t previous_term; /* applied_term before the write under way */
    /* the write under way */
    bool writing;
    int64_t subs;          /* changes so far */
    int64_t staged;        /* behind them: in the memtable, and not in the index */
    uint64_t staged_bytes;
    bool rests;            /* others have their turn */
    int64_t write_time_ns; /* of its changes, at least */
    struct buf author;     /* of its changes */
    mvcc_lease_fn lease_fn;
    void *lease_arg;
    struct known_times {
        mvcc_rev main;
        int64_t sub, create_ns, mod_ns;
    } times[KNOWN_TIMES];  /* of records (write.c): who overwrites one asks for them several times */
    struct buf scratch;    /* the last record that came from disk, or was made whole, */
    struct buf event;      /* and that of the event that somebody is told of */
    struct buf whole;      /* one that is being made whole */
    struct buf scratch_key;
};

/* May a new delta build on a record in another segment? Only packed segments let a restart rebuild such chains. */
static inline bool store_chains_deltas(const struct mvcc *s)
{
    return s->format >= MVCC_FORMAT_0_3;
}

/* Has the write under way changed something, for who reads now? */
static inline bool store_shows_write(const struct mvcc *s)
{
    return s->writing && !s->rests && s->subs;
}

static inline void store_tell_lease(const struct mvcc *s, const struct mvcc_kv *kv, bool tombstone)
{
    if (s->lease_fn)
        s->lease_fn(s->lease_arg, kv->key, tombstone ? 0 : kv->lease);
}

/* seal.c */
struct mvcc_seal {
    char dir[4096];
    enum mvcc_format format;
    bool no_sync;
    struct memtable *frozen;
    struct segment_meta meta;
    struct buf state;
    uint64_t previous; /* the last checkpoint, or 0 */
    struct mvcc_pieces pieces;
    void (*rest_fn)(void *arg); /* or NULL */
    void *rest_arg;
    mvcc_rev compact_revision;
    struct record_filter sieve;      /* what of it is written */
    struct segment *segment; /* the result */
};

/* NULL is fine. */
void seal_free(struct mvcc_seal *seal);

/* store.c: the segment that holds this main revision; NULL: none does. */
struct segment *store_segment_of(const struct mvcc *s, int64_t main);
/* store.c: likewise; NULL: it is sealed. */
const struct memtable *store_memtable_of(const struct mvcc *s, int64_t main);
/* store.c: at the end of the others; and out of their list, which frees nothing. */
void store_add_segment(struct mvcc *s, struct segment *seg);
void store_drop_segment(struct mvcc *s, size_t at);
/* compact.c: nobody needs that record any more. */
void store_forget(void *store, int64_t main, int64_t sub);
/* compact.c: nobody reads that version any more (history_forget_fn); a later one may still build on its record. */
void store_forget_version(void *store, int64_t main, int64_t sub);
/* write_delta.c: what the next record of a key has for a value, and its flags. k: NULL if the key is not there. ST_CORRUPT, ST_IO. */
enum status store_encode_patch(struct mvcc *s, const struct keyindex *k, struct slice key, const struct patch *patch, struct buf *out,
                               uint32_t *ret_flags) MUST_CHECK;
/* estimate.c: does mvcc_weigh_begin have something to do? */
bool store_awaits_weighing(const struct mvcc *s);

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
};
/*
 * store.c: the next record at or behind *at, which moves behind it; as of a base that is not before the store's. ST_NOT_FOUND: there is none up to
 * revision upto, and *at is behind that; ST_CORRUPT, ST_IO.
 */
enum status store_next(struct mvcc *s, struct mvcc_position *at, mvcc_rev upto, mvcc_rev base, enum record_extent extent,
                       struct change *ret_change) MUST_CHECK;

/* store.c: the record of (main, sub), wherever it is. */
enum status store_find(struct mvcc *s, struct mvcc_position at, enum record_extent extent, const uint8_t **ret_record) MUST_CHECK;
/* That, decoded; flags as in record.h. RECORD_AS_STORED: with a part in place of the value, if the record tells one. */
enum status store_read(struct mvcc *s, int64_t main, int64_t sub, enum record_extent extent, struct mvcc_kv *ret_kv, uint32_t *ret_flags)
    MUST_CHECK;

#endif
