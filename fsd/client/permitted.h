/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mount whose user may read only some of its keys. The store refuses a question that touches any other, so it is asked for less: a name as a file or as
 * a directory, as far as that is permitted. A directory that holds something permitted can be entered, and shows just that.
 */
#ifndef FSD_CLIENT_PERMITTED_H
#define FSD_CLIENT_PERMITTED_H

#include "fsd/client/op.h"

/* Mode bits that nobody has here, because the store refuses the mount's user what they stand for. */
mode_t permitted_denied_modes(const struct fs *fs, const struct ino *i);
bool permitted_key(const struct fs *fs, struct slice key); /* to be read */
/* Returns whether all keys below the prefix may be read. */
bool permitted_directory(const struct fs *fs, struct slice prefix);
/* Returns a key of the mount that may be read, for a request that needs only the response header. It is valid until the op's next call. */
struct slice permitted_any_key(struct op *op);
/*
 * A file that is opened to be written: what is held back until later must not be refused then, when nobody hears of it. False: op was answered, or again(op)
 * follows when the store has told once more what the user may do.
 */
bool permitted_to_write(struct op *op, struct slice key, op_go_fn again);
/* Is there something in this directory that may be read, and something that may not? */
bool permitted_is_partial(const struct fs *fs, struct slice prefix);
enum permitted { PERMITTED_REQUEST, PERMITTED_DIRECTORY, PERMITTED_NOTHING };
/* What op->key and op->end may be asked for: what may not is taken out of them. PERMITTED_DIRECTORY: not to be asked for, but there is one on the way. */
enum permitted permitted_name(struct op *op);
/* The first stretch of a directory's keys behind at that may be read: into op->key and op->end. False: there is no more. */
bool permitted_next_range(struct op *op, struct slice prefix, struct slice at);

/* Returns whether the user is known to have no permission on any key of the mount. */
bool permitted_has_none(const struct fs *fs);

#endif
