/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps the last listings of a few directories in memory, so that the next one transfers only what has changed (doc/formats/sync.md). Each
 * call still reads the store, with the user's current permissions. In any doubt it lists everything. The calls block.
 */
#ifndef CTL_TREE_LISTING_CACHE_H
#define CTL_TREE_LISTING_CACHE_H

#include "ctl/tree/listing.h"

#define LISTING_CACHE_SLOTS 3 /* a synced directory, its signed parent, and the directory of a rollout above that */

/* Initialize with zeros. */
struct listing_cache {
    struct cached_listing *slots[LISTING_CACHE_SLOTS]; /* the most recently used one first */
};

/*
 * Works as listing_read followed by listing_read_marker_sizes. `cache` may be NULL. The caller may change the list of `l`, but not its
 * keys. They belong to the cache, and last until it is cleared, or reads the same directory or LISTING_CACHE_SLOTS others.
 */
enum status listing_cache_read(struct listing_cache *cache, struct listing *l, struct client *c, struct slice prefix, int64_t rev,
                               struct error *ret_error) MUST_CHECK;
/* Call it when the client is opened again. */
void listing_cache_note_new_client(struct listing_cache *cache);
/* Frees all listings. The cache stays usable. */
void listing_cache_clear(struct listing_cache *cache);

#endif
