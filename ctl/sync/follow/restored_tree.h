/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides whether a host that keeps its files after a restore can install a tree that has been written since. A host installs only whole
 * trees, so a write to one part must not bring the backup's files into the others. Pure.
 *
 * A path is renewed if its file was written after the restore, or if a directory above it was published after the restore.
 */
#ifndef CTL_SYNC_FOLLOW_RESTORED_TREE_H
#define CTL_SYNC_FOLLOW_RESTORED_TREE_H

#include "ctl/tree/manifest.h"

struct restored_tree {
    const struct listing *listing;
    struct slice prefix;
    int64_t rev; /* of the restore's lease (keep_lease.h) */
};

/* Returns the last write to a file's key or to its attributes, or 0 if the listing lacks the file. */
int64_t restored_tree_write_rev(const struct listing *l, struct slice key);
/* Returns whether the whole tree is renewed. */
bool restored_tree_is_renewed(const struct restored_tree *t);
/* Returns whether `plan`, which has the tree's digests, changes or deletes a file of `current` whose path is not renewed. */
bool restored_tree_reverts(const struct restored_tree *t, const struct manifest *plan, const struct manifest *current);

#endif
