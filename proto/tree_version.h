/* SPDX-License-Identifier: Apache-2.0 */
/* The version of a directory of the store. */
#ifndef PROTO_TREE_VERSION_H
#define PROTO_TREE_VERSION_H

#include <stdint.h>

/*
 * Identifies the state of a tree. Every write raises changed_rev, and a deletion without a write lowers key_count, so two states of a tree
 * are equal if both numbers are.
 */
struct tree_version {
    int64_t read_rev;    /* the store's revision at which the tree was read */
    int64_t changed_rev; /* the highest mod revision of its keys */
    int64_t key_count;   /* including the attribute keys */
    uint64_t cluster_id; /* a restore changes it, and reuses the revisions */
};

#endif
