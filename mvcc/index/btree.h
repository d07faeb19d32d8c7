/* SPDX-License-Identifier: Apache-2.0 */
/* The nodes of the index's B+ tree (index.h). index.c modifies the tree; lookup.c and scan.c search it. */
#ifndef MVCC_INDEX_BTREE_H
#define MVCC_INDEX_BTREE_H

#include <string.h>

#include "common/codec.h"
#include "mvcc/index/index.h"

#define SLOTS 61 /* a leaf then takes 1 KiB and an inner node 2.5 KiB; malloc would round a larger node up by a quarter */
#define KEY_HEAD_BYTES offsetof(struct keyindex, key)

/*
 * All keys of a node share their first `skip` bytes. A head is the next 8 bytes of a key, big-endian. Most comparisons need only the
 * head, which saves a cache miss on the key.
 */
struct leaf {
    unsigned count, skip;
    uint64_t heads[SLOTS];
    struct keyindex *keys[SLOTS];
    struct leaf *next, *back;
    uint64_t alive;       /* a bit for each slot whose key is not deleted */
    mvcc_rev deleted_rev; /* none of the other keys was deleted after this revision */
};

struct inner {
    unsigned count, skip; /* skip does not apply to the first key */
    uint64_t heads[SLOTS];
    const struct keyindex *least[SLOTS]; /* a lower bound of each subtree; the first is unused */
    void *child[SLOTS];                  /* inner, or leaf in the lowest layer */
    int64_t alive[SLOTS];
    mvcc_rev deleted_rev[SLOTS]; /* as in a leaf, for each subtree */
};

/* An entry of the hash cache of recently found keys. */
struct recent {
    uint64_t hash;
    struct keyindex *key; /* or NULL */
};

struct index {
    void *root;
    unsigned depth; /* inner layers above the leaves */
    struct leaf *first, *last;
    struct recent *recent; /* a write looks up its key several times */
    unsigned recent_bits;
    int64_t alive, versions;
    struct key_pool keys;
    uint64_t bytes;             /* of the nodes */
    uint64_t list_bytes;        /* of the version lists */
    uint64_t deleted_key_bytes; /* of the deleted keys, with their share of the leaves */
    version_list_forget_fn forget_fn;
    void *forget_arg;
};

static inline uint64_t bits_below(unsigned slot)
{
    return ((uint64_t)1 << slot) - 1;
}

static inline uint64_t head_of(struct slice key, size_t skip)
{
    uint8_t bytes[8] = {0};

    if (key.len >= skip + 8)
        return get_be64(key.data + skip);
    if (key.len > skip)
        memcpy(bytes, key.data + skip, key.len - skip);
    return get_be64(bytes);
}

/* Returns the slot where the key is or belongs. Sets *ret_equal if it is there. */
unsigned index_locate(const struct index *x, struct slice key, struct path *ret_path, bool *ret_equal);
/* Looks only in the cache of recent keys, so NULL does not mean that the key is missing. */
struct keyindex *index_find_recent(const struct index *x, struct slice key);
/* Removes a key from that cache before it is freed. */
void index_forget_recent(const struct index *x, const struct keyindex *k);

#endif
