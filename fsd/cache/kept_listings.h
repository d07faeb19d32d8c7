/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Listings that stand for their directories, here and in the kernel's cache. One does so from the moment it is asked for until a
 * name in the directory comes or goes: one that was overtaken on its way is its readers' alone. Pure.
 *
 * The kernel keeps one listing a directory, whoever filled it in, and continues in it at the place where a reader is. So places
 * bear their listing's number, and the kernel may keep a listing only while all who read through its cache read that one: then
 * a reader whose place it has lost comes back with one that is known here.
 */
#ifndef FSD_CACHE_KEPT_LISTINGS_H
#define FSD_CACHE_KEPT_LISTINGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#define LISTING_CACHE_BYTES_MAX (128u << 20) /* of all of them, enough for a million names; beyond, the longest unused ones go */

struct ino;
struct listing;

struct listing_cache {
    TAILQ_HEAD(, listing) listings; /* the longest unused first */
    size_t bytes;
    uint32_t last_number;
};

void listing_cache_init(struct listing_cache *k);
/* A listing to be read, with a number of its own; one reference. */
struct listing *listing_cache_new_listing(struct listing_cache *k);
/* It stands for this directory; the former one does not. */
void listing_cache_insert(struct listing_cache *k, struct ino *dir, struct listing *l);
/* It was read and is as large as it gets: older ones make room for it. */
void listing_cache_account(struct listing_cache *k, struct listing *l);
/* What stands for the directory, perhaps still on its way; or NULL. No reference. */
struct listing *listing_cache_find(struct listing_cache *k, const struct ino *dir);
/* A name came or went. */
void listing_cache_drop(struct listing_cache *k, struct ino *dir);

#endif
