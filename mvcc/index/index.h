/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every key that is, or was since the base revision, in byte order, with its revisions in order: a B+ tree in memory. Inner nodes
 * know how many keys are alive at the newest revision below each child, so counting a span is two descents. A deleted key keeps its
 * history until that is trimmed. A full leaf gives keys to a neighbour before it is split, and small ones merge; an inner node goes when it is empty.
 *
 * Beside its own bytes a key takes 25 for its struct keyindex, and 17 to 22 of the tree, in whatever order keys come.
 */
#ifndef MVCC_INDEX_INDEX_H
#define MVCC_INDEX_INDEX_H

#include "common/buf.h"
#include "common/slice.h"
#include "mvcc/index/version_list.h"
#include "mvcc/index/key_pool.h"
#include "mvcc/mvcc.h"

struct keyindex {
    int64_t main; /* of its newest version */
    struct version_list *older;
    uint32_t sub : 31, tombstone : 1;
    uint32_t key_len;
    /* For the index's owner, and 0 in a new key: the size of the newest whole record (history_size.h), and whether deltas follow it. */
    uint8_t size_class : 7, has_deltas : 1;
    uint8_t key[];
} __attribute__((packed, aligned(POOL_ALIGNMENT)));

struct index;

/* The cache of recently used keys has 2^cache_bits slots; cache_bits is at least 1. */
struct index *index_new(unsigned cache_bits);
void index_free(struct index *x);

static inline struct slice keyindex_key(const struct keyindex *k)
{
    return slice_of(k->key, k->key_len);
}

static inline bool keyindex_is_alive(const struct keyindex *k)
{
    return !k->tombstone;
}

static inline struct version keyindex_newest(const struct keyindex *k)
{
    return (struct version){.main = k->main, .sub = k->sub, .tombstone = k->tombstone};
}

/* The version that was the newest at rev (0: now), and its generation as it was then (NULL is fine). False: the key was not there. */
bool keyindex_at(const struct keyindex *k, mvcc_rev rev, struct version *ret_version, struct generation *ret_generation);
/* Of the newest version. */
static inline struct generation keyindex_generation(const struct keyindex *k)
{
    return version_list_generation(k->older, k->main);
}

/* A change of a key, newer than all before; a tombstone only for a key that is alive. These three return the key. */
struct keyindex *index_add(struct index *x, struct slice key, int64_t main, uint32_t sub, bool tombstone);
/* One of that generation. If those before it are not all known, it comes in place of what is. */
struct keyindex *index_restore(struct index *x, struct slice key, int64_t main, uint32_t sub, int64_t create_rev, int64_t number);
/* The same for a deletion. */
struct keyindex *index_restore_deletion(struct index *x, struct slice key, int64_t main, uint32_t sub);
/* Forget the key. */
void index_remove(struct index *x, struct slice key);

/*
 * Forget what nobody sees who looks at seen_from or later, but no change behind `base`, of so many keys from `from` on at most. False: there are more,
 * from *ret_next on. No cursor is valid after it.
 */
bool index_trim(struct index *x, struct slice from, mvcc_rev base, mvcc_rev seen_from, unsigned keys_max, struct buf *ret_next);
/* Returns the memory of the gaps that removed keys have left, or 0 if it is too little for index_pack to be worthwhile. */
uint64_t index_gap_bytes(const struct index *x);
/*
 * Moves keys out of sparse pages, which frees those. Visits at most keys_max keys from *next on, and advances it. Returns true at the end.
 * It invalidates pointers to keys.
 */
bool index_pack(struct index *x, struct buf *next, unsigned keys_max);
/* fn is told of each version that is forgotten, whatever does it. */
void index_on_forget(struct index *x, version_list_forget_fn fn, void *arg);

const struct keyindex *index_find(const struct index *x, struct slice key);
/*
 * These are asked for next. On the way to a key each step waits for the memory; here all of them wait together. *ret_found: what seems to be each one's,
 * or NULL.
 */
#define INDEX_EXPECT_MAX 16u
void index_expect(const struct index *x, const struct slice *keys, unsigned count, const struct keyindex **ret_found);

/* A place between keys. Valid until the next index_add of a new key, or until one goes. */
struct cursor {
    struct leaf *leaf; /* NULL: past the end */
    unsigned at;
};
/* The first key >= key. */
struct cursor index_seek(const struct index *x, struct slice key);
const struct keyindex *cursor_key(const struct cursor *c); /* NULL: past the end */
void cursor_next(struct cursor *c);

#define DEPTH_MAX 16

/* The path from the root to a leaf. */
struct path {
    struct inner *node[DEPTH_MAX];
    unsigned slot[DEPTH_MAX];
    struct leaf *leaf;
    unsigned at; /* the slot in the leaf; set by index_locate */
};

/*
 * A cursor for a reader of one revision (0: now), which skips deleted keys by whole subtrees. For an older revision, it stops at every key
 * of a leaf in which one was deleted since, so the caller still needs keyindex_at. It is valid as long as a struct cursor.
 */
struct scan {
    const struct index *index;
    mvcc_rev rev;
    struct path path;
};
/* These return the key that they have moved to, or NULL at the end. scan_from starts at the first key >= from. */
const struct keyindex *scan_from(struct scan *c, const struct index *x, mvcc_rev rev, struct slice from);
const struct keyindex *scan_next(struct scan *c);
/* Starts at the last key < *to, or at the very last if `to` is NULL. */
const struct keyindex *scan_before(struct scan *c, const struct index *x, mvcc_rev rev, const struct slice *to);
const struct keyindex *scan_previous(struct scan *c);

/* Keys alive now that are < key. */
int64_t index_rank(const struct index *x, struct slice key);
int64_t index_alive(const struct index *x);
int64_t index_versions(const struct index *x);
/* What its keys, their histories and its nodes have of malloc. */
uint64_t index_bytes(const struct index *x);
/* Estimates the part of that which older versions and deleted keys take. */
uint64_t index_history_bytes(const struct index *x);

#endif
