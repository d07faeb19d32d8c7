/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maps the hash of a key to the ID of its lease. Keys can share a hash, so the caller confirms each candidate against the lease's
 * keys. The table uses extendible hashing: a directory, indexed by the top bits of the hash, points to fixed-size pages. A full page
 * is split in two, so an insert never rehashes the whole table.
 */
#ifndef RAFTD_STATE_LEASE_KEY_OWNERS_H
#define RAFTD_STATE_LEASE_KEY_OWNERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct key_owners_page;

struct key_owners {
    struct key_owners_page **pages; /* 2^bits entries; adjacent entries may point to the same page */
    unsigned bits;
    size_t count;
};

/* Adds an entry, even if others have the same hash. id must not be 0. */
void key_owners_add(struct key_owners *o, uint64_t hash, int64_t id);
/* Removes an entry, which must exist. */
void key_owners_remove(struct key_owners *o, uint64_t hash, int64_t id);
/* Iterates over the IDs with this hash. Start with *at = 0. Returns 0 at the end. */
int64_t key_owners_next(const struct key_owners *o, uint64_t hash, unsigned *at);
void key_owners_fini(struct key_owners *o);

#endif
