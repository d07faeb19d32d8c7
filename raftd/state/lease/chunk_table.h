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

struct chunk_table_chunk;

/* A position between two rows. */
struct chunk_table_cursor {
    size_t chunk;
    unsigned row;
};

struct chunk_table {
    size_t tail_bytes;
    struct chunk_table_chunk **chunks; /* in key order; never empty */
    size_t chunk_count, chunk_cap;
    size_t count;
};

/* Finds or inserts a row and returns its value, which is zeroed if the row is new. */
uint8_t *chunk_table_put(struct chunk_table *r, struct slice key, bool *ret_is_new);
/* Return a row's value for reading or for writing, or NULL if the key does not exist. */
const uint8_t *chunk_table_get(const struct chunk_table *r, struct slice key);
uint8_t *chunk_table_edit(struct chunk_table *r, struct slice key);
/* Removes a row. Returns false if the key does not exist. */
bool chunk_table_remove(struct chunk_table *r, struct slice key);

/* Returns the position before the first row whose key is >= key. */
struct chunk_table_cursor chunk_table_seek(const struct chunk_table *r, struct slice key);
/* Returns the next row and advances the cursor, or returns false at the end. ret_value may be NULL. */
bool chunk_table_next(const struct chunk_table *r, struct chunk_table_cursor *cursor, struct slice *ret_key, const uint8_t **ret_value);

/* Returns a copy-on-write copy. */
struct chunk_table chunk_table_copy(const struct chunk_table *r);
void chunk_table_fini(struct chunk_table *r);

#endif
