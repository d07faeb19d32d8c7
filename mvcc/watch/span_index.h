/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A set of spans, and which of them hold a key: O(log n), and what is found. It is a balanced tree in the order in which spans begin; each node knows how
 * far what is below it reaches. Nodes are the caller's, in a struct of his; an empty set is a root of NULL.
 */
#ifndef MVCC_WATCH_SPAN_INDEX_H
#define MVCC_WATCH_SPAN_INDEX_H

#include "mvcc/mvcc.h"

struct span_node {
    struct mvcc_span span; /* the caller's, as are its bytes; it stays as it is while it is in the set */
    struct span_node *child[2];
    const struct mvcc_span *furthest; /* the one that ends last, of this and all below */
    int height;
};

/* The equal one; NULL: there is none. */
struct span_node *spans_find(struct span_node *root, const struct mvcc_span *span);
/* No equal one is there. */
void spans_add(struct span_node **root, struct span_node *node);
void spans_remove(struct span_node **root, const struct span_node *node);

/* Is told of each that holds the key, in order. It does not change the set. */
typedef void (*spans_found_fn)(void *arg, struct span_node *node);
void spans_holding(struct span_node *root, struct slice key, spans_found_fn found_fn, void *arg);

#endif
