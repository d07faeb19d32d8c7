/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Computes the puts and deletes that turn a directory in the store, with its attributes (proto/attributes.h), into a copy of a local
 * tree. A file with the same value and mode is not touched, and other stored attributes, such as the owner, are preserved. Pure.
 */
#ifndef CTL_TREE_TREE_DIFF_H
#define CTL_TREE_TREE_DIFF_H

#include "ctl/tree/changes.h"
#include "ctl/tree/summary.h"
#include "ctl/tree/tree.h"

struct target_key {
    struct slice key, value;
    bool is_written; /* false: the key stays as it is */
};

struct tree_diff {
    struct arena arena;
    struct target_key *targets; /* all keys of the result, sorted */
    size_t target_count, target_cap;
    struct summary summary; /* empty if the trees are equal */
    bool has_touched;       /* it writes the attributes of an equal entry */
};

/*
 * Adds the writes to `ch`, with the condition that `current`, the keys of a comparable listing, is unchanged. Both results point into
 * `current` and `tree`, and `ch` points into d. ch->confirm_seconds must be set. An equal entry that was last written before touch_rev
 * gets its attributes written again, so that every reader of it sees a write. Except in a dry run, each changed file must have its value.
 */
void tree_diff_compute(struct tree_diff *d, const struct key_set *current, const struct tree *tree, int64_t touch_rev, struct changes *ch);
void tree_diff_fini(struct tree_diff *d);

#endif
