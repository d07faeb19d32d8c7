/* SPDX-License-Identifier: Apache-2.0 */
/*
 * In a sticky directory, a user may remove or replace only the entries that the user owns. The kernel checks the cached entry, but
 * unlink, rmdir and rename act on whatever has the name in the store. So these calls read the stored owner, and their write requires that
 * it has not changed.
 *
 * All functions do nothing for a directory whose sticky bit does not restrict the caller.
 */
#ifndef FSD_TREE_STICKY_H
#define FSD_TREE_STICKY_H

#include "fsd/client/op.h"

/* A name in `dir`: the key that it has as a file, and the prefix that it has as a directory. Either may be empty. */
struct sticky_name {
    struct ino *dir;
    struct slice key, prefix;
};

/* Appends the reads of the names' owners to op->request. Call it after the transaction's other reads. */
void sticky_add_reads(struct op *op, const struct sticky_name *names, size_t count, bool serializable);
/*
 * Removes the results of those reads from r, and returns 0, EPERM if another user owns one of the names, or EIO. Stores in
 * op->sticky.conditions the compares that the write must have.
 */
int sticky_check(struct op *op, const struct sticky_name *names, size_t count, Etcdserverpb__TxnResponse *r) MUST_CHECK;

#endif
