/* SPDX-License-Identifier: Apache-2.0 */
/* Cursors that skip deleted keys, by whole subtrees where they can. */
#include "mvcc/index/btree.h"

enum direction { BACKWARD = -1, FORWARD = 1 };

static bool is_deleted_after(mvcc_rev deleted_rev, mvcc_rev rev)
{
    return rev && deleted_rev > rev;
}

/* Returns a bit for each slot whose key may exist at rev. */
static uint64_t candidates(const struct leaf *l, mvcc_rev rev)
{
    return is_deleted_after(l->deleted_rev, rev) ? bits_below(l->count) : l->alive;
}

/* Returns the first leaf with candidates below a node of that depth, from one of its slots on, or NULL. */
static struct leaf *search_node(const struct inner *n, unsigned depth, int slot, enum direction step, mvcc_rev rev)
{
    for (; slot >= 0 && slot < (int)n->count; slot += step) {
        const struct inner *below = n->child[slot];
        struct leaf *l = n->child[slot];
        if (!n->alive[slot] && !is_deleted_after(n->deleted_rev[slot], rev))
            continue;
        if (depth > 1)
            l = search_node(below, depth - 1, step == FORWARD ? 0 : (int)below->count - 1, step, rev);
        if (l && candidates(l, rev))
            return l;
    }
    return NULL;
}

/* Returns l if it has candidates, else the nearest leaf in that direction that has, or NULL. l may be NULL. */
static struct leaf *nearest_leaf(const struct index *x, struct leaf *l, enum direction step, mvcc_rev rev)
{
    struct leaf *found = NULL;
    struct path p;
    bool equal;

    if (!l || candidates(l, rev))
        return l;
    if (!l->count) /* only the root can be empty */
        return NULL;
    index_locate(x, keyindex_key(l->keys[0]), &p, &equal);
    for (unsigned d = x->depth; d-- > 0 && !found;)
        found = search_node(p.node[d], x->depth - d, (int)p.slot[d] + step, step, rev);
    return found;
}

static struct cursor skip_forward(const struct index *x, struct cursor c, mvcc_rev rev)
{
    uint64_t bits = c.leaf ? candidates(c.leaf, rev) & ~bits_below(c.at) : 0;

    if (c.leaf && !bits) {
        c.leaf = nearest_leaf(x, c.leaf->next, FORWARD, rev);
        bits = c.leaf ? candidates(c.leaf, rev) : 0;
    }
    return (struct cursor){c.leaf, bits ? (unsigned)__builtin_ctzll(bits) : 0};
}

struct cursor index_seek_at(const struct index *x, struct slice key, mvcc_rev rev)
{
    return skip_forward(x, index_seek(x, key), rev);
}

void cursor_next_at(const struct index *x, struct cursor *c, mvcc_rev rev)
{
    *c = skip_forward(x, (struct cursor){c->leaf, c->at + 1}, rev);
}

bool cursor_back_at(const struct index *x, struct cursor *c, mvcc_rev rev)
{
    uint64_t bits = c->leaf ? candidates(c->leaf, rev) & bits_below(c->at) : 0;

    if (!bits) {
        c->leaf = nearest_leaf(x, c->leaf ? c->leaf->back : x->last, BACKWARD, rev);
        bits = c->leaf ? candidates(c->leaf, rev) : 0;
    }
    c->at = bits ? 63 - (unsigned)__builtin_clzll(bits) : 0;
    return bits;
}
