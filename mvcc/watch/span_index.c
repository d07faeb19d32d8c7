/* SPDX-License-Identifier: Apache-2.0 */
/* An AVL tree of spans. Recursion goes as deep as it is high: 44 levels hold a thousand million of them. */
#include "mvcc/watch/span_index.h"

/* Where a span ends: a point behind all that could come before its key. */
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

/* Does it reach as far as the key? */
static bool reaches(const struct mvcc_span *span, struct slice key)
{
    return compare_ends(span, &(struct mvcc_span){.from = key, .point = true}) >= 0;
}

/* ---- the tree ---- */

static int height(const struct span_node *n)
{
    return n ? n->height : 0;
}

static void renew(struct span_node *n)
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

/* The child of that side comes into its place. */
static struct span_node *lift(struct span_node *n, int side)
{
    struct span_node *c = n->child[side];

    n->child[side] = c->child[!side];
    c->child[!side] = n;
    renew(n);
    renew(c);
    return c;
}

/* Below it something has changed. Returns what stands in its place. */
static struct span_node *balance(struct span_node *n)
{
    renew(n);
    for (int side = 0; side < 2; side++) {
        struct span_node *c = n->child[side];
        if (height(c) <= height(n->child[!side]) + 1)
            continue;
        if (height(c->child[!side]) > height(c->child[side]))
            n->child[side] = lift(c, !side);
        return lift(n, side);
    }
    return n;
}

static struct span_node *add(struct span_node *n, struct span_node *node)
{
    int side;

    if (!n)
        return balance(node);
    side = compare_spans(&node->span, &n->span) > 0;
    n->child[side] = add(n->child[side], node);
    return balance(n);
}

static struct span_node *take_first(struct span_node *n, struct span_node **ret_first)
{
    if (!n->child[0]) {
        *ret_first = n;
        return n->child[1];
    }
    n->child[0] = take_first(n->child[0], ret_first);
    return balance(n);
}

static struct span_node *take(struct span_node *n, const struct span_node *node)
{
    struct span_node *next, *behind;
    int side;

    if (n != node) {
        side = compare_spans(&node->span, &n->span) > 0;
        n->child[side] = take(n->child[side], node);
        return balance(n);
    }
    if (!n->child[1])
        return n->child[0];
    behind = take_first(n->child[1], &next);
    next->child[0] = n->child[0];
    next->child[1] = behind;
    return balance(next);
}

/* ---- what others call ---- */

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
    *root = add(*root, node);
}

void span_index_remove(struct span_node **root, const struct span_node *node)
{
    *root = take(*root, node);
}

void span_index_each_containing(struct span_node *root, struct slice key, span_index_found_fn found_fn, void *arg)
{
    while (root && reaches(root->furthest, key)) {
        span_index_each_containing(root->child[0], key, found_fn, arg);
        if (slice_compare(root->span.from, key) > 0)
            return; /* as all behind it */
        if (reaches(&root->span, key))
            found_fn(arg, root);
        root = root->child[1];
    }
}
