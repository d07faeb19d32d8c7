/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rows in the order of their keys, as many as there are: each is a key, and behind it a tail that is as long in all rows of a table. They lie in
 * chunks, which are counted: a copy of a million rows costs a count for each of some thousand chunks, and whoever changes a row in one that has
 * several owners gets a chunk of its own first. So a copy stays as it is, and may be read and ended on another thread. Pure.
 *
 * Where keys have 8 bytes and tails a multiple of that, tails are aligned. Pointers are valid until the next change of the table.
 */
#ifndef RAFTD_NODE_LEASES_ROWS_H
#define RAFTD_NODE_LEASES_ROWS_H

#include <stdbool.h>

#include "common/slice.h"

struct rows_chunk;

/* A place between rows. */
struct rows_cursor {
    size_t chunk;
    unsigned row;
};

struct rows {
    size_t tail_bytes;
    struct rows_chunk **chunks; /* ascending; none is empty */
    uint64_t *heads;            /* how the first key of each begins: whoever looks for one need not go there */
    size_t chunk_count, chunk_cap, head_cap;
    struct rows_cursor last; /* the row that was changed last: the next one is often behind it */
    size_t count;
};

/* The tail of that row, zeroed if it is new. */
uint8_t *rows_put(struct rows *r, struct slice key, bool *ret_is_new);
/* NULL: there is none; to read, and to write. */
const uint8_t *rows_get(const struct rows *r, struct slice key);
uint8_t *rows_edit(struct rows *r, struct slice key);
/* False: there is none. */
bool rows_remove(struct rows *r, struct slice key);

/* Before the first row whose key is not below that one. */
struct rows_cursor rows_seek(const struct rows *r, struct slice key);
/* The row behind it, which it passes. False: there is none. ret_tail: NULL is fine. */
bool rows_next(const struct rows *r, struct rows_cursor *place, struct slice *ret_key, const uint8_t **ret_tail);

/* As it is now. */
struct rows rows_copy(const struct rows *r);
void rows_fini(struct rows *r);

#endif
