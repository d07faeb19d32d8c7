/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A slab allocator for index keys, which avoids malloc's rounding to 16 bytes. Keys of one size share pages, and a page is freed with
 * its last key. Longer keys come from malloc.
 */
#ifndef MVCC_INDEX_KEY_POOL_H
#define MVCC_INDEX_KEY_POOL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#define POOL_ALIGNMENT 2u
#define POOL_SLOT_BYTES_MAX 256u

/* A zeroed pool is empty. A pool must not be moved. */
struct key_pool {
    LIST_HEAD(, pool_page) partial[POOL_SLOT_BYTES_MAX / POOL_ALIGNMENT + 1]; /* pages with free slots, by slot size */
    uint64_t bytes;                                                           /* total taken from malloc */
    uint64_t used_bytes;                                                      /* of the allocated slots */
};

void *key_pool_alloc(struct key_pool *p, size_t size) __attribute__((returns_nonnull));
/* Frees a slot. size must be the size that it was allocated with. */
void key_pool_free(struct key_pool *p, void *slot, size_t size);

/* Returns the unused bytes of the pages, or 0 if they are too few to be worth packing. */
uint64_t key_pool_gap_bytes(const struct key_pool *p);
/* Returns whether a slot is in a sparse page. The owner packs the pool by replacing each such slot with a new one. */
bool key_pool_should_move(const struct key_pool *p, const void *slot, size_t size);

#endif
