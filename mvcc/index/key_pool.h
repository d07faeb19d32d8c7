/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Memory for the keys of the index: those of one size lie in pages, without a byte between them. malloc would round each up to 16 bytes or more. A page goes
 * back when its last key does. What is too long for a page is malloc's.
 */
#ifndef MVCC_INDEX_KEY_POOL_H
#define MVCC_INDEX_KEY_POOL_H

#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#define POOL_ALIGNMENT 2u
#define POOL_PIECE_BYTES_MAX 256u

/* Zeroed: empty. It may not be moved in memory. */
struct pool {
    LIST_HEAD(, pool_page) with_room[POOL_PIECE_BYTES_MAX / POOL_ALIGNMENT + 1]; /* by the size of their pieces */
    uint64_t bytes;                                                              /* that it has of malloc */
};

void *pool_take(struct pool *p, size_t size) __attribute__((returns_nonnull));
/* With the size that it was taken with. */
void pool_give_back(struct pool *p, void *piece, size_t size);

#endif
