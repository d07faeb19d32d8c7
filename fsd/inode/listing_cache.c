/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/listing_cache.h"

#include "common/mem.h"
#include "fsd/inode/listing.h"
#include "fsd/inode/ino.h"

#define NUMBER_MAX INT32_MAX /* readdir offsets must be positive */

void listing_cache_init(struct listing_cache *k)
{
    *k = (struct listing_cache){0};
    TAILQ_INIT(&k->listings);
}

struct listing *listing_cache_new_listing(struct listing_cache *k)
{
    struct listing *l = mem_zero(sizeof *l);

    k->last_number = k->last_number % NUMBER_MAX + 1;
    l->number = k->last_number;
    l->restore_count = k->restore_count;
    l->refs = 1;
    return l;
}

void listing_cache_drop(struct listing_cache *k, struct ino *dir)
{
    struct listing *l = dir->listing;

    if (!l)
        return;
    dir->listing = NULL;
    l->dir = NULL;
    k->bytes -= l->cached_bytes;
    TAILQ_REMOVE(&k->listings, l, link);
    listing_unref(l);
}

void listing_cache_insert(struct listing_cache *k, struct ino *dir, struct listing *l)
{
    listing_cache_drop(k, dir);
    dir->listing = listing_ref(l);
    l->dir = dir;
    l->cached_bytes = 0;
    TAILQ_INSERT_TAIL(&k->listings, l, link);
}

void listing_cache_account(struct listing_cache *k, struct listing *l)
{
    if (!l->dir)
        return;
    l->cached_bytes = l->bytes.cap + l->cap * sizeof *l->children + l->attributes_cap * sizeof *l->attributes;
    k->bytes += l->cached_bytes;
}

struct ino *listing_cache_next_victim(const struct listing_cache *k)
{
    return k->bytes > LISTING_CACHE_BYTES_MAX ? TAILQ_FIRST(&k->listings)->dir : NULL;
}

struct listing *listing_cache_find(struct listing_cache *k, const struct ino *dir)
{
    struct listing *l = dir->listing;

    if (l) {
        TAILQ_REMOVE(&k->listings, l, link);
        TAILQ_INSERT_TAIL(&k->listings, l, link);
    }
    return l;
}
