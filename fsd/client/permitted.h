/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Supports a user who may read only some of the mount's keys. The store denies a request that touches any other key, so requests are
 * narrowed to the permitted ranges. A directory that contains permitted keys can be entered, and shows only those.
 */
#ifndef FSD_CLIENT_PERMITTED_H
#define FSD_CLIENT_PERMITTED_H

#include "fsd/client/op.h"

/* Returns the mode bits to clear because the store denies the mount's user that access. */
mode_t permitted_denied_modes(const struct fs *fs, const struct ino *i);
bool permitted_key(const struct fs *fs, struct slice key); /* for reading */
/* Returns whether all keys below the prefix may be read. */
bool permitted_directory(const struct fs *fs, struct slice prefix);
/* Returns a key of the mount that may be read, for a request that needs only the response header. Use it at once. */
struct slice permitted_any_key(const struct fs *fs);
/*
 * Checks write permission at open, because the error of a deferred commit might not reach the writer. If it returns false, the op has
 * failed, or again(op) is called after the permissions have been refreshed.
 */
bool permitted_to_write(struct op *op, struct slice key, op_go_fn again);
/* Returns whether only a part of the directory may be read. */
bool permitted_is_partial(const struct fs *fs, struct slice prefix);
enum permitted { PERMITTED_REQUEST, PERMITTED_DIRECTORY, PERMITTED_NOTHING };
/* Clears op->key and op->end where they may not be read. PERMITTED_DIRECTORY: a partly readable directory; send no request. */
enum permitted permitted_name(struct op *op);
/* Sets op->key and op->end to the directory's first readable range from `at` on. Returns false if there is none. */
bool permitted_next_range(struct op *op, struct slice prefix, struct slice at);

/* Returns whether the user is known to have no permission on any key of the mount. */
bool permitted_has_none(const struct fs *fs);

#endif
