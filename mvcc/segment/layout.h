/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Internals of a segment, shared by its reader and writer (doc/formats/segment.md). Formats 1 and 2 store one TDB record per change;
 * formats 3 and 4 pack changes into blocks. Each of the two layouts has a table of read operations.
 */
#ifndef MVCC_SEGMENT_LAYOUT_H
#define MVCC_SEGMENT_LAYOUT_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/codec.h"
#include "common/mem.h"
#include "mvcc/segment/dbfile.h"
#include "mvcc/record/record.h"
#include "mvcc/segment/segment.h"

#define SEGMENT_META_KEY "meta"
#define SEGMENT_META_BYTES 64
#define SEGMENT_PLACES_BYTES 16   /* after the fixed meta, except in format 1: base and number of blocks */
#define SEGMENT_POSITION_BYTES 12 /* main, and the low half of sub */
#define SEGMENT_OVERFLOW_SHIFT 16 /* the high half of the meta's format field is the number of overflow files */

/* Formats 1 and 2 */
#define SEGMENT_KEY_BYTES 16                           /* key of a record: main, sub */
#define SEGMENT_HEAD_KEY_BYTES (SEGMENT_KEY_BYTES + 1) /* key of a record's head; release 0.1.0 wrote no heads */
#define SEGMENT_POSITIONS_KEY_BYTES 8                  /* key of a block of positions: its number */
#define SEGMENT_LONG_RECORD_BYTES 4096                 /* a longer record also has its head stored separately */

/* Formats 3 and 4 */
#define SEGMENT_BLOCK_KEY_BYTES 9                             /* block number, enum segment_part */
#define SEGMENT_CHUNK_KEY_BYTES (SEGMENT_BLOCK_KEY_BYTES + 4) /* format 4: followed by the chunk number */
#define SEGMENT_CHUNK_BYTES 8192u     /* format 4 splits a block's values, because TDB grows a file by 100 times the record size */
#define SEGMENT_BLOCK_CRC_BYTES 4     /* checksum after a block */
#define SEGMENT_PARITY_BLOCKS 16u     /* blocks per parity group; the parity repairs one of them */
#define SEGMENT_PARITY_GROUPS_MIN 16u /* minimum number of parity groups: a 4 KiB sector holds at most ten blocks */

/* Called with the segment locked and its file open. */
struct segment_ops {
    enum status (*get)(struct segment *s, struct mvcc_position at, bool value, struct buf *out);
    /* Moves *at to the first record at or after it. Only called for a segment with a base and at least one block. */
    enum status (*seek)(struct segment *s, struct mvcc_position *at);
    /* Implements segment_salvage. */
    enum status (*salvage)(struct segment *s, struct mvcc_position at, struct buf *out);
    /* Returns the stored length of a record, or 0 if it cannot be read. */
    uint64_t (*weigh)(struct segment *s, struct mvcc_position at);
};
extern const struct segment_ops segment_unpacked, segment_packed;

struct segment {
    /* Constant after segment_open */
    const struct segment_ops *kind;
    struct segment_meta meta;
    struct mvcc_position *block_starts; /* the first position of each block */
    size_t block_count;
    unsigned overflow_count;
    struct buf state;
    uint64_t file_size, file_bytes; /* with and without unused space */
    char *dir;

    atomic_uint refs;
    atomic_uint reads;               /* counts calls of segment_get, so that background readers can yield to them */
    atomic_bool is_awake;            /* the store wants the file to stay open */
    pthread_mutex_t background_lock; /* admits one background reader at a time; taken before lock */

    pthread_mutex_t lock; /* protects the following fields */
    struct dbfile *db;    /* NULL while the file is closed */
    bool is_closed;       /* by its owner: the file must not be opened again */
    struct buf block;     /* a verified copy of the block that was last searched, or empty */
    size_t block_at;      /* its number */
    struct buf *rescued;  /* while the keys of a corrupt file are read: the blocks that a scan found, by number */

    struct segment_garbage waste; /* store thread only */
};

static inline void segment_key(uint8_t *out, struct mvcc_position at)
{
    put_le64(put_le64(out, (uint64_t)at.main), (uint64_t)at.sub);
}

enum segment_part { PART_BLOCK, PART_VALUES, PART_PARITY };

static inline struct slice segment_part_key(uint8_t *out, uint64_t number, enum segment_part part)
{
    put_u8(put_le64(out, number), (uint8_t)part);
    return slice_of(out, SEGMENT_BLOCK_KEY_BYTES);
}

static inline struct slice segment_chunk_key(uint8_t *out, uint64_t block, uint64_t chunk)
{
    put_le32(out + segment_part_key(out, block, PART_VALUES).len, (uint32_t)chunk);
    return slice_of(out, SEGMENT_CHUNK_KEY_BYTES);
}

/* Returns the number of parity groups. Block i is in group i modulo that number, so adjacent blocks are in different groups. */
static inline uint64_t segment_parity_groups(uint64_t blocks)
{
    uint64_t least = blocks < SEGMENT_PARITY_GROUPS_MIN ? blocks : SEGMENT_PARITY_GROUPS_MIN,
             sums = (blocks + SEGMENT_PARITY_BLOCKS - 1) / SEGMENT_PARITY_BLOCKS;

    return sums > least ? sums : least;
}

/* Returns the number of the last block that starts at or before a position, or 0 if none does. */
static inline size_t segment_find_block(const struct segment *s, struct mvcc_position at)
{
    size_t low = 0;

    for (size_t count = s->block_count; count > 1; count -= count / 2) {
        for (size_t eighth = 1; eighth < 8; eighth += 2) /* the candidates two steps ahead, so that the cache misses overlap */
            mem_expect_line(&s->block_starts[low + count * eighth / 8]);
        low += position_is_before(at, s->block_starts[low + count / 2]) ? 0 : count / 2;
    }
    return low;
}

/* Returns the first position of block i, or the end of the segment if there is no such block. */
static inline struct mvcc_position segment_block_start(const struct segment *s, size_t i)
{
    return i < s->block_count ? s->block_starts[i] : (struct mvcc_position){.main = s->meta.next_rev};
}

/* Returns the path of an overflow file, which holds TDB records that do not fit into the segment's own file. Numbers start at 0. */
void segment_overflow_path(const char *dir, uint64_t sequence, unsigned number, char *ret_path);

/* Returns whether a parity group and all of its blocks are intact. The segment must be locked, and its file open. */
bool packed_verify_group(struct segment *s, size_t group);

/* Implements segment_read_keys for a packed segment with an open file. Returns ST_NOT_FOUND after the last key, or ST_CORRUPT. */
enum status packed_read_keys(struct segment *s, segment_key_fn key_fn, void *arg, uint64_t *ret_count) MUST_CHECK;

#endif
