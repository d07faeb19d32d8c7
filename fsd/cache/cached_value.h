/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Long values that this mount has already, in the plain tree or below .linearizable/. A revision of a key never changes: so the store is asked which
 * one is the newest, and for its bytes only if they are not here.
 */
#ifndef FSD_CACHE_CACHED_VALUE_H
#define FSD_CACHE_CACHED_VALUE_H

#include "fsd/client/op.h"

/* The inode that has the newest value of this key; NULL: none has one. */
const struct ino *cached_value_find(struct fs *fs, struct slice key);

/* For a read of a file in that view: is it to be asked for without its value? Then the answer goes through cached_value_complete. */
bool cached_value_can_omit(struct op *op, const struct view *view, struct slice key);
/* Gives the first key of the answer the value that was spared. False: it is of another revision; ask again, and nothing is spared. */
bool cached_value_complete(struct op *op, Etcdserverpb__TxnResponse *r);

#endif
