/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lets the store decide whether an op's directories are still the ones that the kernel has named (fsd/inode/dir_identity.h). A working
 * directory may have been replaced long ago, and a mount need not have a watch.
 *
 * op_call adds the guard to every transaction and move, for op->parent and op->directory. A write compares one key of each. A read gets
 * two more ranges for each. Neither takes another request.
 */
#ifndef FSD_CLIENT_DIR_GUARD_H
#define FSD_CLIENT_DIR_GUARD_H

#include "fsd/client/op.h"

#define DIR_GUARD_RANGES 2u /* for each directory: its marker and its stamp */

/* Appends the compares and ranges to a transaction, and records the directories in op->call.guard. */
void dir_guard_add(struct op *op, struct buf *txn);
/*
 * Removes the guard's results from the end of a response, and checks them. Fails with ST_STALE if a directory was replaced, or with
 * ST_NOT_FOUND if it is gone.
 */
enum status dir_guard_check(struct op *op, Etcdserverpb__TxnResponse *r) MUST_CHECK;
/* Returns whether a write has failed only because the guard compared an outdated key of the same directory. It is then sent again. */
bool dir_guard_was_outdated(struct op *op, struct slice response);

#endif
