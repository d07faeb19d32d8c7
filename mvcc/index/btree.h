/* SPDX-License-Identifier: Apache-2.0 */
/* What the B+ tree of keys is made of (index.h): index.c changes it, and lookup.c looks at it. */
#ifndef MVCC_INDEX_BTREE_H
#define MVCC_INDEX_BTREE_H

#include <string.h>

#include "common/codec.h"
#include "mvcc/index/index.h"

#define SLOTS 62 /* so a leaf takes 1 KB and an inner node 2: malloc would round a few bytes more up by a quarter */
#define DEPTH_MAX 16
#define RECENT_BITS 16

/*
 * A head is 8 bytes of a key, big-endian, behind what all keys of its node begin with: `skip` bytes. Most comparisons end there, and spare the way to
 * the key.
 */
struct leaf {
    unsigned count, skip;
    uint64_t heads[SLOTS];
    struct keyindex *keys[SLOTS];
    struct leaf *next, *back;
};

struct inner {
    unsigned count, skip; /* skip: but for the first */
    uint64_t heads[SLOTS];
    const struct keyindex *least[SLOTS]; /* a lower bound of what is below; the first one's is not looked at */
    void *child[SLOTS];                  /* inner, or leaf in the lowest layer */
    int64_t alive[SLOTS];
};

/* Found lately, by its hash: the way to the key itself is long. */
struct recent {
    uint64_t hash;
    struct keyindex *key; /* or NULL */
};

struct index {
    void *root;
    unsigned depth; /* inner layers above the leaves */
    struct leaf *first, *last;
    struct recent *recent; /* who writes a key asks for it several times */
    int64_t alive, versions;
    struct pool keys;
    uint64_t bytes; /* of all else */
    history_forget_fn forget_fn;
    void *forget_arg;
};

/* The way down to a leaf. */
struct path {
    struct inner *node[DEPTH_MAX];
    unsigned slot[DEPTH_MAX];
    struct leaf *leaf;
};

static inline uint64_t head_of(struct slice key, size_t skip)
{
    uint8_t bytes[8] = {0};

    if (key.len >= skip + 8)
        return get_be64(key.data + skip);
    if (key.len > skip)
        memcpy(bytes, key.data + skip, key.len - skip);
    return get_be64(bytes);
}

/*
 * Who asks for a key that is there needs not compare what the keys of a node begin with: a hope that fails leads to a place without that key.
 * That saves the way to one key in each node.
 */
enum trust { HOPEFULLY, SURELY };

void index_descend(const struct index *x, struct slice key, enum trust trust, struct path *ret_path);
/* Where the key is, or belongs; *ret_equal if it is there. */
unsigned index_locate(const struct index *x, struct slice key, struct path *ret_path, bool *ret_equal);
/* If it was found lately; NULL: it may be there all the same. */
struct keyindex *index_find_recent(const struct index *x, struct slice key);
/* The key goes. */
void index_forget_recent(const struct index *x, const struct keyindex *k);

#endif
