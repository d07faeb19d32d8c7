/* SPDX-License-Identifier: Apache-2.0 */
/* The local user behind a kernel request, for the permission checks that the kernel cannot do itself. */
#ifndef FSD_ACCESS_CALLER_H
#define FSD_ACCESS_CALLER_H

#include "common/clock.h"
#include "fsd/access/modes.h"
#include "fsd/client/op.h"

#define OLD_MODES_NS NS_PER_S /* from the kernel's check to its open request, at most */

/* Returns whether the caller is subject to checks: the kernel checks modes on this mount, and the caller is not root. */
bool caller_needs_checks(fuse_req_t req);

/* Reads the caller's credentials, which need local_user_fini(). The groups come from /proc, and are unknown if it hides the caller. */
void caller_read_user(fuse_req_t req, struct local_user *ret_user);
/* Returns whether /proc hides the caller, so that only the kernel knows its groups and capabilities. */
bool caller_is_hidden(fuse_req_t req);

/* Returns whether the file's modes let the caller open it with these flags. */
bool caller_may_open(struct op *op, struct ino *file, int flags);
/* `rights` is R_OK, X_OK, both or 0. */
bool caller_may_use_directory(fuse_req_t req, struct ino *dir, unsigned rights);
/*
 * Checks an open of op->ino that the kernel has allowed, perhaps against the modes from before a change. If it returns false, the op has
 * failed or will fail.
 */
bool caller_confirm_open(struct op *op, int flags);
/* Returns whether a writer that comes through a bind mount or /proc has to go to the file's named inode, because op->ino may lack its modes. */
bool caller_needs_current_modes(const struct op *op);
/* Returns whether the caller may not write a file whose new modes the kernel may have ignored (fsd/tree/watched_file.h). */
bool caller_has_lost_write_access(struct op *op, struct ino *file);
/* Returns whether the caller may write a file that has replaced op->ino, and has these attributes (NULL for the defaults). */
bool caller_may_write_successor(struct op *op, const struct attributes *stored);
/* Returns whether the caller may remove only its own entries from `dir`, which may be NULL. */
bool caller_is_bound_by_sticky_bit(struct op *op, struct ino *dir);
/*
 * Returns whether the caller may open an existing file in op->parent with these flags and attach it to a lease. The kernel does not check
 * that: it takes the file for a new one. The end of the lease deletes the file, so the caller must also be allowed to delete it.
 */
bool caller_may_attach(struct op *op, struct ino *file, int flags);

#endif
