/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Records of a segment of format 3 or 4, packed: their values stand one behind the other, and apart from them what else there is, in blocks of rows
 * (doc/format-segment.md). A row tells in what it differs from the first of its block, so it is read without the others. What comes out is the record as it
 * went in, byte for byte.
 */
#ifndef MVCC_SEGMENT_BLOCK_H
#define MVCC_SEGMENT_BLOCK_H

#include "common/buf.h"
#include "common/status.h"
#include "mvcc/mvcc.h"

#define PACKED_ROWS 32u            /* of a block, at most */
#define PACKED_ROWS_BYTES 4096u    /* a block that has so many is full, */
#define PACKED_VALUES_BYTES 65536u /* or so many of values */

/* A block in the making. Zeros: an empty one. */
struct packer {
    /* of the first record */
    mvcc_rev main;
    uint64_t time, lease;
    struct buf key, author;
    struct buf rows, values;
    uint16_t places[PACKED_ROWS]; /* of the rows */
    unsigned count;
    struct buf head; /* of the last record */
};

/* A record that is sealed. */
void packer_add(struct packer *p, const uint8_t *record);
bool packer_is_full(const struct packer *p);
/* Appends the block, and is empty then. */
void packer_end(struct packer *p, struct buf *out);
void packer_fini(struct packer *p);

/* How long the block is that begins there; 0: nothing that could be one does. */
size_t packed_len(struct slice bytes);
unsigned packed_count(struct slice block);
/* The first row at or behind a position: the number of rows, if there is none. */
unsigned packed_seek(struct slice block, struct mvcc_position at);
/* Finds the row of exactly this position. */
bool packed_find(struct slice block, struct mvcc_position at, unsigned *ret_row);

/* A row is read on its own: what is damaged in it may come out of the first two, and the checksums tell in the end. i is less than the count. */
struct mvcc_position packed_position(struct slice block, unsigned i);
uint64_t packed_value_len(struct slice block, unsigned i);
/*
 * Decodes row i into `out`: the record with a gap for its value, or its head (RECORD_HEAD) if with_value is false. The caller copies the
 * value from *ret_value_offset of the block's values into record_stored_value() and then checks the record with record_is_valid().
 * Returns false if the row is malformed or the value is longer than value_max.
 */
bool packed_record(struct slice block, unsigned i, bool with_value, uint64_t value_max, struct buf *out, uint64_t *ret_value_offset)
    MUST_CHECK;
/* What an index has of it. It is not checked: whoever asks knows that the whole block is as it was written. False: it is no row. */
struct packed_key {
    struct mvcc_position at;
    mvcc_rev create_rev;
    int64_t version;
    bool tombstone;
    uint64_t patch_bytes; /* of the record, if it is patched; else 0 */
};
bool packed_key(struct slice block, unsigned i, struct packed_key *ret, struct buf *key) MUST_CHECK;

/* The exclusive or of blocks: what is left of it without all but one is that one, with zeroes behind it. Adding and taking away are the same. */
void packed_xor(struct buf *sum, struct slice block);

#endif
