/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The removed directories above the files that an undo brings back. A key alone would recreate them with the default mode and owner, which
 * would open a private directory to all users, and close a shared one to its group.
 */
#ifndef CTL_TREE_UNDO_PARENTS_H
#define CTL_TREE_UNDO_PARENTS_H

#include "ctl/tree/undo.h"

/* Adds their markers and attributes to ch->head, after undo_build. It leaves out those that the user may not read. Blocks. */
enum status undo_restore_parents(struct undo *u, struct client *c, struct changes *ch, struct error *ret_error) MUST_CHECK;

#endif
