/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Long values that this mount has already, in the plain tree or below .linearizable/. A revision of a key never changes: so the store is asked which
 * one is the newest, and for its bytes only if they are not here.
 */
#ifndef FSD_CACHE_CACHED_VALUE_H
#define FSD_CACHE_CACHED_VALUE_H

#include "fsd/client/op.h"

/* The inode that has the newest value of this key; NULL: none has one. */
const struct ino *at_hand_find(struct fs *fs, struct slice key);

/* For a read of a file in that view: is it to be asked for without its value? Then the answer goes through at_hand_complete. */
bool at_hand_spares(struct op *op, const struct view *view, struct slice key);
/* Gives the first key of the answer the value that was spared. False: it is of another revision; ask again, and nothing is spared. */
bool at_hand_complete(struct op *op, Etcdserverpb__TxnResponse *r);

#endif
