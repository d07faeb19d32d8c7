/* SPDX-License-Identifier: Apache-2.0 */
/*
 * LRU cache of directory listings. A listing is its directory's current one from the moment it is requested until a name in the
 * directory is created or removed. A listing that is invalidated while it loads serves only the readers that it already has. Pure.
 *
 * The kernel caches one listing per directory, whichever reader filled it, and continues in it at each reader's offset. Offsets
 * therefore contain the listing's number, and the kernel may cache a listing only while all readers that use its cache read that same
 * listing. If the kernel then loses a reader's position, the reader comes back with an offset that is known here.
 */
#ifndef FSD_INODE_LISTING_CACHE_H
#define FSD_INODE_LISTING_CACHE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#define LISTING_CACHE_BYTES_MAX (128u << 20) /* total, enough for a million names; beyond it, listings are evicted */

struct ino;
struct listing;

struct listing_cache {
    TAILQ_HEAD(, listing) listings; /* least recently used first */
    size_t bytes;
    uint32_t last_number;
    unsigned restore_count; /* how often the store was restored; a listing from before that shows a lost history */
};

void listing_cache_init(struct listing_cache *k);
/* Returns an empty listing with a unique number and one reference. */
struct listing *listing_cache_new_listing(struct listing_cache *k);
/* Makes l the directory's current listing, and drops the previous one. */
void listing_cache_insert(struct listing_cache *k, struct ino *dir, struct listing *l);
/* Counts the memory of a listing that has finished loading. */
void listing_cache_account(struct listing_cache *k, struct listing *l);
/* Returns the directory whose listing the caller has to drop next, or NULL if the cache is within its limit. */
struct ino *listing_cache_next_victim(const struct listing_cache *k);
/* Returns the directory's current listing, which may still be loading, or NULL. Takes no reference. */
struct listing *listing_cache_find(struct listing_cache *k, const struct ino *dir);
/* Drops the directory's listing. Call it when a name is created or removed. */
void listing_cache_drop(struct listing_cache *k, struct ino *dir);

#endif
