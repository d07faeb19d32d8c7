/* SPDX-License-Identifier: Apache-2.0 */
/* The two keys of a name in the directory with a given prefix: `key` is that of a file, and `end` the prefix of a directory. Pure. */
#ifndef FSD_TREE_CHILD_KEYS_H
#define FSD_TREE_CHILD_KEYS_H

#include "common/buf.h"
#include "common/slice.h"

void child_keys_set(struct slice prefix, struct slice component, struct buf *key, struct buf *end);
/* Updates the keys after a possible rename of the directory, and returns whether they have changed. An empty `end` stands for %value. */
bool child_keys_follow(struct slice prefix, struct slice component, struct buf *key, struct buf *end);

#endif
