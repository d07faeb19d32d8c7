/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Decides what an undo does with expiring files, which are the files that have a lease (doc/design/requests.md). Such a file returns only
 * with its lease. Without expiring files, undo_check_leases sends no request. The calls with a client block.
 */
#ifndef CTL_TREE_UNDO_LEASES_H
#define CTL_TREE_UNDO_LEASES_H

#include "ctl/tree/undo.h"

/*
 * Sets the fate of each file, and removes the files that need no change from the list, which may become empty. Call it before undo_build,
 * and again after a conflict.
 */
enum status undo_check_leases(struct undo *u, struct client *c, struct error *ret_error) MUST_CHECK;
/* Removes the files from the list that the revision of undo_read created with a lease, and that are gone already. */
enum status undo_forget_expired(struct undo *u, struct client *c, struct error *ret_error) MUST_CHECK;
/* Returns whether undo_check_leases has decided not to undo the change of this file. */
bool undo_leaves_out(const struct undo *u, struct slice key);
/* Names those files on standard error. */
void undo_print_leases(const struct undo *u);

#endif
