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

/* Points the path at the first leaf with candidates below its node of level d, from one of that node's slots on. */
static bool find_leaf(struct scan *c, unsigned d, int slot, enum direction step)
{
    struct path *p = &c->path;
    const struct inner *n = p->node[d];

    for (; slot >= 0 && slot < (int)n->count; slot += step) {
        if (!n->alive[slot] && !is_deleted_after(n->deleted_rev[slot], c->rev))
            continue;
        p->slot[d] = (unsigned)slot;
        if (d + 1 == c->index->depth) {
            p->leaf = n->child[slot];
            if (candidates(p->leaf, c->rev))
                return true;
            continue;
        }
        p->node[d + 1] = n->child[slot];
        if (find_leaf(c, d + 1, step == FORWARD ? 0 : (int)p->node[d + 1]->count - 1, step))
            return true;
    }
    return false;
}

/* Moves to the nearest candidate among the slots of the current leaf that `mask` has, or else in the leaves beyond it. */
static const struct keyindex *move(struct scan *c, uint64_t mask, enum direction step)
{
    struct path *p = &c->path;
    uint64_t bits = candidates(p->leaf, c->rev) & mask;

    for (unsigned d = c->index->depth; !bits && d-- > 0;)
        if (find_leaf(c, d, (int)p->slot[d] + step, step))
            bits = candidates(p->leaf, c->rev);
    if (!bits)
        return NULL;
    p->at = (unsigned)(step == FORWARD ? __builtin_ctzll(bits) : 63 - __builtin_clzll(bits));
    return p->leaf->keys[p->at];
}

const struct keyindex *scan_from(struct scan *c, const struct index *x, mvcc_rev rev, struct slice from)
{
    bool equal;

    c->index = x;
    c->rev = rev;
    return move(c, ~bits_below(index_locate(x, from, &c->path, &equal)), FORWARD);
}

const struct keyindex *scan_next(struct scan *c)
{
    return move(c, ~bits_below(c->path.at + 1), FORWARD);
}

static void locate_end(const struct index *x, struct path *p)
{
    void *node = x->root;

    for (unsigned d = 0; d < x->depth; d++) {
        p->node[d] = node;
        p->slot[d] = p->node[d]->count - 1;
        node = p->node[d]->child[p->slot[d]];
    }
    p->leaf = node;
    p->at = p->leaf->count;
}

const struct keyindex *scan_before(struct scan *c, const struct index *x, mvcc_rev rev, const struct slice *to)
{
    bool equal;

    c->index = x;
    c->rev = rev;
    if (to)
        index_locate(x, *to, &c->path, &equal);
    else
        locate_end(x, &c->path);
    return scan_previous(c);
}

const struct keyindex *scan_previous(struct scan *c)
{
    return move(c, bits_below(c->path.at), BACKWARD);
}
