/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A sorted map with cheap copy-on-write copies. Each row is a key followed by a value whose size is fixed per table. Rows are stored
 * in reference-counted chunks, so copying a million rows only increments a few thousand counters. A shared chunk is duplicated before
 * it is changed. A copy therefore never changes, and another thread may read and free it.
 *
 * Values are aligned if keys have 8 bytes and the value size is a multiple of 8. Pointers are valid until the table changes.
 */
#ifndef RAFTD_STATE_LEASE_CHUNK_TABLE_H
#define RAFTD_STATE_LEASE_CHUNK_TABLE_H

#include <stdbool.h>

#include "common/slice.h"

struct rows_chunk;

/* A position between two rows. */
struct rows_cursor {
    size_t chunk;
    unsigned row;
};

struct rows {
    size_t tail_bytes;
    struct rows_chunk **chunks; /* in key order; never empty */
    size_t chunk_count, chunk_cap;
    size_t count;
};

/* Finds or inserts a row and returns its value, which is zeroed if the row is new. */
uint8_t *rows_put(struct rows *r, struct slice key, bool *ret_is_new);
/* Return a row's value for reading or for writing, or NULL if the key does not exist. */
const uint8_t *rows_get(const struct rows *r, struct slice key);
uint8_t *rows_edit(struct rows *r, struct slice key);
/* Removes a row. Returns false if the key does not exist. */
bool rows_remove(struct rows *r, struct slice key);

/* Returns the position before the first row whose key is >= key. */
struct rows_cursor rows_seek(const struct rows *r, struct slice key);
/* Returns the next row and advances the cursor, or returns false at the end. ret_value may be NULL. */
bool rows_next(const struct rows *r, struct rows_cursor *cursor, struct slice *ret_key, const uint8_t **ret_value);

/* Returns a copy-on-write copy. */
struct rows rows_copy(const struct rows *r);
void rows_fini(struct rows *r);

#endif
