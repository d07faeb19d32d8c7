/* SPDX-License-Identifier: Apache-2.0 */
/* What a new name gets from a directory with the setgid bit: the directory's group, and for a subdirectory the bit too. */
#ifndef FSD_TREE_INHERITANCE_H
#define FSD_TREE_INHERITANCE_H

#include "fsd/client/op.h"

/* Copies that from op->parent into op's struct opening, and calls go(op). It asks the store if the cache lacks the directory's mode. */
void inheritance_take(struct op *op, op_go_fn go);

#endif
