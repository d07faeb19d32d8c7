/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Avoids fetching a large value that is already cached in the plain tree or below .linearizable/. A revision of a key never changes,
 * so the mount requests only the latest revision number, and fetches the value if that differs.
 */
#ifndef FSD_CACHE_CACHED_VALUE_H
#define FSD_CACHE_CACHED_VALUE_H

#include "fsd/client/op.h"

/* Returns the inode with the newest cached value of the key, or NULL. */
const struct ino *cached_value_find(struct fs *fs, struct slice key);

/* Returns whether the read can be keys-only. If so, pass its response to cached_value_complete. */
bool cached_value_can_omit(struct op *op, const struct view *view, struct slice key);
/* Fills the cached value into the first key of the response. Returns false if it is outdated: the caller repeats the read. */
bool cached_value_complete(struct op *op, Etcdserverpb__TxnResponse *r);

#endif
