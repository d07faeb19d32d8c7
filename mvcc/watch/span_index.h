/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An interval tree of key ranges: finds the spans that contain a key in O(log n) plus the number of results. The caller owns the nodes
 * and embeds them in its own structs. An empty tree is a NULL root.
 */
#ifndef MVCC_WATCH_SPAN_INDEX_H
#define MVCC_WATCH_SPAN_INDEX_H

#include "mvcc/mvcc.h"

struct span_node {
    struct mvcc_span span; /* must not change while the node is in the tree; the caller owns its bytes */
    struct span_node *child[2];
    const struct mvcc_span *furthest; /* the span that ends last in this subtree */
    int height;
};

/* Returns the node with an equal span, or NULL. */
struct span_node *span_index_find(struct span_node *root, const struct mvcc_span *span);
/* The tree must not hold an equal span. */
void span_index_add(struct span_node **root, struct span_node *node);
void span_index_remove(struct span_node **root, const struct span_node *node);

/* Called for each span that contains the key, in order. Must not change the tree. */
typedef void (*span_index_found_fn)(void *arg, struct span_node *node);
void span_index_each_containing(struct span_node *root, struct slice key, span_index_found_fn found_fn, void *arg);

#endif
