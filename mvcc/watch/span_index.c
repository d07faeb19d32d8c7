/* SPDX-License-Identifier: Apache-2.0 */
/* An interval tree, balanced as an AVL tree. Recursion is bounded by its height: 44 levels hold a billion spans. */
#include "mvcc/watch/span_index.h"

/* Compares the ends of two spans. A single key ends after a range that excludes that key. */
static int compare_ends(const struct mvcc_span *a, const struct mvcc_span *b)
{
    int c;

    if (a->open || b->open)
        return a->open - b->open;
    c = slice_compare(a->point ? a->from : a->to, b->point ? b->from : b->to);
    return c ? c : a->point - b->point;
}

static int compare_spans(const struct mvcc_span *a, const struct mvcc_span *b)
{
    int c = slice_compare(a->from, b->from);

    return c ? c : compare_ends(a, b);
}

/* Returns whether the span ends after the key. */
static bool reaches(const struct mvcc_span *span, struct slice key)
{
    return compare_ends(span, &(struct mvcc_span){.from = key, .point = true}) >= 0;
}

/* ---- the tree ---- */

static int height(const struct span_node *n)
{
    return n ? n->height : 0;
}

static void update_node(struct span_node *n)
{
    n->furthest = &n->span;
    n->height = 1;
    for (int side = 0; side < 2; side++) {
        const struct span_node *c = n->child[side];
        if (!c)
            continue;
        if (compare_ends(c->furthest, n->furthest) > 0)
            n->furthest = c->furthest;
        if (c->height >= n->height)
            n->height = c->height + 1;
    }
}

/* Rotates the child on that side into n's position, and returns it. */
static struct span_node *rotate(struct span_node *n, int side)
{
    struct span_node *c = n->child[side];

    n->child[side] = c->child[!side];
    c->child[!side] = n;
    update_node(n);
    update_node(c);
    return c;
}

/* Rebalances n after a change below it. Returns the new root of the subtree. */
static struct span_node *balance(struct span_node *n)
{
    update_node(n);
    for (int side = 0; side < 2; side++) {
        struct span_node *c = n->child[side];
        if (height(c) <= height(n->child[!side]) + 1)
            continue;
        if (height(c->child[!side]) > height(c->child[side]))
            n->child[side] = rotate(c, !side);
        return rotate(n, side);
    }
    return n;
}

static struct span_node *insert_node(struct span_node *n, struct span_node *node)
{
    int side;

    if (!n)
        return balance(node);
    side = compare_spans(&node->span, &n->span) > 0;
    n->child[side] = insert_node(n->child[side], node);
    return balance(n);
}

static struct span_node *remove_first(struct span_node *n, struct span_node **ret_first)
{
    if (!n->child[0]) {
        *ret_first = n;
        return n->child[1];
    }
    n->child[0] = remove_first(n->child[0], ret_first);
    return balance(n);
}

static struct span_node *remove_node(struct span_node *n, const struct span_node *node)
{
    struct span_node *next, *right;
    int side;

    if (n != node) {
        side = compare_spans(&node->span, &n->span) > 0;
        n->child[side] = remove_node(n->child[side], node);
        return balance(n);
    }
    if (!n->child[1])
        return n->child[0];
    right = remove_first(n->child[1], &next);
    next->child[0] = n->child[0];
    next->child[1] = right;
    return balance(next);
}

/* ---- public functions ---- */

struct span_node *span_index_find(struct span_node *root, const struct mvcc_span *span)
{
    while (root) {
        int c = compare_spans(span, &root->span);
        if (!c)
            break;
        root = root->child[c > 0];
    }
    return root;
}

void span_index_add(struct span_node **root, struct span_node *node)
{
    node->child[0] = node->child[1] = NULL;
    *root = insert_node(*root, node);
}

void span_index_remove(struct span_node **root, const struct span_node *node)
{
    *root = remove_node(*root, node);
}

void span_index_each_containing(struct span_node *root, struct slice key, span_index_found_fn found_fn, void *arg)
{
    while (root && reaches(root->furthest, key)) {
        span_index_each_containing(root->child[0], key, found_fn, arg);
        if (slice_compare(root->span.from, key) > 0)
            return; /* the right subtree starts after the key too */
        if (reaches(&root->span, key))
            found_fn(arg, root);
        root = root->child[1];
    }
}
