/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blocks of packed segments (doc/formats/segment.md). A block has one row per record with everything but the value; the values are
 * concatenated and stored separately. A row is encoded relative to the block's first record, so it can be decoded without the other
 * rows. Decoding restores the record byte for byte.
 */
#ifndef MVCC_SEGMENT_BLOCK_H
#define MVCC_SEGMENT_BLOCK_H

#include "common/buf.h"
#include "common/status.h"
#include "mvcc/segment/segment.h"

#define PACKED_ROWS 32u            /* a block is full at this many rows, */
#define PACKED_ROWS_BYTES 4096u    /* bytes of rows, */
#define PACKED_VALUES_BYTES 65536u /* or bytes of values */

/* Builds a block. A zeroed packer is empty. */
struct packer {
    /* The first record's fields, relative to which the rows are encoded. */
    mvcc_rev main;
    uint64_t time, lease;
    struct buf key, author;

    struct buf rows, values;
    uint16_t places[PACKED_ROWS]; /* offsets of the rows */
    unsigned count;
    struct buf head; /* scratch space for the checksum of a record's head */
};

/* Adds a record that has its checksum. */
void packer_add(struct packer *p, const uint8_t *record);
bool packer_is_full(const struct packer *p);
/* Appends the block to `out` and empties the packer. */
void packer_end(struct packer *p, struct buf *out);
void packer_fini(struct packer *p);

/* Returns the length of the block at the start of `bytes`, or 0 if its header is invalid. */
size_t packed_len(struct slice bytes);
unsigned packed_count(struct slice block);
/* Returns the first row at or after a position, or the number of rows if there is none. */
unsigned packed_seek(struct slice block, struct mvcc_position at);
/* Finds the row of exactly this position. */
bool packed_find(struct slice block, struct mvcc_position at, unsigned *ret_row);

/* These two do not verify the row, so corruption can give a wrong result. i must be less than the number of rows. */
struct mvcc_position packed_position(struct slice block, unsigned i);
uint64_t packed_value_len(struct slice block, unsigned i);
/*
 * Decodes row i into `out`. With with_value the record has a gap for its value, which the caller fills from *ret_value_offset of the
 * block's values. Without, the result is the record's head, which has the value's length in place of the value. The caller then checks
 * the record with record_is_valid().
 * Returns false if the row is malformed or the value is longer than value_max.
 */
bool packed_record(struct slice block, unsigned i, bool with_value, uint64_t value_max, struct buf *out,
                   uint64_t *ret_value_offset) MUST_CHECK;
/*
 * Decodes the fields of row i that the index needs; ret->key points into `key`. The caller must have verified the block's checksum.
 * Returns false for a malformed row.
 */
bool packed_key(struct slice block, unsigned i, struct segment_key *ret, struct buf *key) MUST_CHECK;

/* XORs a block into a parity buffer, padding with zeroes. The parity and all other blocks of a group restore a lost block. */
void packed_xor(struct buf *sum, struct slice block);

#endif
