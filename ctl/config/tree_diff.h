/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What makes one tree of another: from the keys that the store has below a directory, and its attributes (proto/attributes.h), to those of a tree that
 * was read from a disk. A file whose value and mode are the same stays untouched, and whatever else the store keeps of a file, such as its owner, stays
 * with it. Pure.
 */
#ifndef CTL_CONFIG_TREE_DIFF_H
#define CTL_CONFIG_TREE_DIFF_H

#include "ctl/client/key_set.h"
#include "ctl/config/change_list.h"
#include "ctl/config/local_tree.h"

struct wanted {
    struct slice key, value;
    bool is_written; /* else it stays as it is */
    bool is_stamp;   /* nothing depends on it */
};

struct removed {
    struct slice from, last; /* with all that stands between them */
};

struct difference {
    struct arena arena;
    struct wanted *wanted; /* sorted by key */
    size_t wanted_count, wanted_cap;
    struct removed *removed;
    size_t removed_count, removed_cap;
    struct told told; /* nothing: both are the same */
};

/* What to ask the store for, in this order. */
struct difference_ranges {
    struct buf own, own_stamp;   /* two keys: the directory's attributes and its stamp */
    struct buf below, below_end; /* those of all below */
    struct buf content, content_end;
};
void difference_ranges_of(struct difference_ranges *r, struct slice prefix);
void difference_ranges_fini(struct difference_ranges *r);

/* there: what stands in these ranges. Its memory and the tree's are pointed to. */
void difference_make(struct difference *d, const struct difference_ranges *r, const struct keys *there, const struct tree *tree);
void difference_fini(struct difference *d);

#endif
