/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the puts and deletes that turn a directory in the store, with its attributes (proto/attributes.h), into a copy of a local
 * tree. A file with the same value and mode is not touched, and other stored attributes, such as the owner, are preserved. Pure.
 */
#ifndef CTL_CONFIG_TREE_DIFF_H
#define CTL_CONFIG_TREE_DIFF_H

#include "ctl/client/key_set.h"
#include "ctl/config/change_list.h"
#include "ctl/config/local_tree.h"

struct target_key {
    struct slice key, value;
    bool is_written; /* false: the key stays as it is */
    bool is_stamp;   /* a directory's timestamp key, which needs no condition */
};

struct deleted_range {
    struct slice from, last; /* inclusive */
};

struct tree_diff {
    struct arena arena;
    struct target_key *targets; /* all keys of the result, sorted */
    size_t target_count, target_cap;
    struct deleted_range *removed;
    size_t removed_count, removed_cap;
    struct change_list summary; /* empty if the trees are equal */
};

/* The key ranges to read from the store, in key order. */
struct diff_ranges {
    struct buf own, own_stamp;   /* single keys: the directory's attributes and its stamp */
    struct buf below, below_end; /* attributes and stamps of everything below it */
    struct buf content, content_end;
};
void diff_ranges_init(struct diff_ranges *r, struct slice prefix);
void diff_ranges_fini(struct diff_ranges *r);
/* Appends the keys in the ranges to `current`. This is the only function here that is not pure. */
enum status diff_ranges_read(const struct diff_ranges *r, struct client *c, struct key_set *current, struct error *ret_error) MUST_CHECK;

/* `current` holds the keys in the ranges. The result points into `current` and `tree`. */
void tree_diff_compute(struct tree_diff *d, const struct diff_ranges *r, const struct key_set *current, const struct local_tree *tree);
void tree_diff_fini(struct tree_diff *d);

#endif
