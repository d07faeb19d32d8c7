/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the files of segments share. There are two kinds of them: in formats 1 and 2 each record stands by itself (read_unpacked.c), in format 3 they are
 * packed (read_packed.c). Both are read here through a row of functions.
 */
#ifndef MVCC_SEGMENT_LAYOUT_H
#define MVCC_SEGMENT_LAYOUT_H

#include <pthread.h>

#include "common/codec.h"
#include "mvcc/segment/segment.h"

#define SEGMENT_META_KEY "meta"
#define SEGMENT_META_BYTES 64
#define SEGMENT_PLACES_BYTES 16                        /* behind that, but for format 1: base, number of blocks */
#define SEGMENT_KEY_BYTES 16                           /* of a record that stands by itself: main, sub */
#define SEGMENT_HEAD_KEY_BYTES (SEGMENT_KEY_BYTES + 1) /* of its head. Releases that know no heads never ask for it */
#define SEGMENT_POSITIONS_KEY_BYTES 8                  /* of a block of positions: its number */
#define SEGMENT_BLOCK_KEY_BYTES 9                      /* of a part of a packed segment: its number, and which part */
#define SEGMENT_BLOCK_CRC_BYTES 4                     /* behind a packed block: its checksum */
#define SEGMENT_PARITY_BLOCKS 16u                       /* so many packed blocks have a sum (packed_xor), which mends one of them, */
#define SEGMENT_PARITY_GROUPS_MIN 16u                           /* or fewer: a sector of 4 KiB has no more than ten */
#define SEGMENT_POSITION_BYTES 12                      /* main, and what there is of sub */
#define SEGMENT_LONG_RECORD_BYTES 4096                 /* beside a longer one that stands by itself is its head */

#define SEGMENT_EXPECT_STEPS 4

/* Called with the lock, while the file is mapped. */
struct segment_ops {
    enum status (*get)(struct segment *s, struct mvcc_position at, bool value, struct buf *out);
    enum status (*seek)(struct segment *s, struct mvcc_position *at); /* of a segment with a base */
    /* What the meta says of where records are. False: nonsense. */
    bool (*read_places)(struct segment *s, struct reader *r);
    void (*expect[SEGMENT_EXPECT_STEPS])(struct segment_expected *e); /* in a mapped_read, without the lock; the last ones may be NULL */
};
extern const struct segment_ops segment_unpacked, segment_packed;

struct segment {
    pthread_mutex_t lock; /* who rewrites it on another thread reads through the same map */
    struct fill_map map;
    const struct segment_ops *kind;
    struct segment_meta meta;
    struct buf heads;              /* read_unpacked.c: the first position of each block */
    struct buf block;              /* the one that was asked last for the next record, */
    size_t block_at;               /* which is this one */
    struct segment_blocks *blocks; /* read_packed.c */
    struct segment_garbage waste;
    struct buf state;
    uint64_t file_bytes;
    char dir[4096];
};

/* The hash of a key of the TDB file. */
unsigned segment_hash(const void *key, size_t len);
static inline void segment_key(uint8_t *out, struct mvcc_position at)
{
    put_le64(put_le64(out, (uint64_t)at.main), (uint64_t)at.sub);
}
/* Of a packed segment: */
enum segment_part { PART_BLOCK, PART_VALUES, PART_PARITY };
static inline void segment_part_key(uint8_t *out, uint64_t number, enum segment_part part)
{
    put_u8(put_le64(out, number), (uint8_t)part);
}
/* Block i is in sum i % so many: neighbours, which a bad sector damages together, are in different ones. */
static inline uint64_t segment_parity_groups(uint64_t blocks)
{
    uint64_t least = blocks < SEGMENT_PARITY_GROUPS_MIN ? blocks : SEGMENT_PARITY_GROUPS_MIN,
             sums = (blocks + SEGMENT_PARITY_BLOCKS - 1) / SEGMENT_PARITY_BLOCKS;

    return sums > least ? sums : least;
}
/* A value of the TDB file; one that is longer than len_max is not even looked at: there is nothing in `out`. ST_NOT_FOUND, ST_CORRUPT. */
enum status segment_fetch(const struct segment *s, const void *key, size_t key_len, size_t len_max, struct buf *out) MUST_CHECK;

/* read_packed.c: the list of blocks as the meta has it: first where each begins, then, once that is known, its place in the file. */
void segment_blocks_append(struct buf *list, struct mvcc_position first);
void segment_blocks_place(struct buf *list, size_t i, uint32_t place);
/* segment_read_keys, while nobody else reads the segment, and it is mapped. ST_NOT_FOUND: these were all; ST_CORRUPT. */
enum status packed_read_keys(struct segment *s, segment_key_fn key_fn, void *arg, uint64_t *ret_count) MUST_CHECK;
struct segment_blocks *segment_blocks_ref(struct segment_blocks *b); /* NULL is fine, here and below */
void segment_blocks_unref(struct segment_blocks *b);

/* TDB makes the file for a segment in the making, under its temporary name. False: errno says why. */
bool segment_make_file(const char *dir, uint64_t sequence, uint32_t hash_size, bool no_sync, struct fill *ret_fill);

/* Of a file past the map (segment_prefetch). */
uint64_t single_touch(const struct fill_file *f, struct mvcc_position at, bool value, bool *waited);
uint64_t single_weigh(const struct fill_file *f, struct mvcc_position at);
uint64_t packed_touch(struct segment_file *f, struct mvcc_position at, bool value, bool *waited);
uint64_t packed_weigh(struct segment_file *f, struct mvcc_position at);

#endif
