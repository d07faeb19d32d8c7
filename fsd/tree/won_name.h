/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Programs lock with calls that only one of them can win: mkdir, O_EXCL, symlink and RENAME_NOREPLACE. The winner must see what the last
 * holder wrote, so its call returns only when the watch has delivered all earlier revisions. That takes no request, because the watch
 * reports the call's own commit, and usually no time, because it does so together with the response.
 *
 * The caller holds its directory's lock in the kernel, so the invalidation of names finishes only just after the reply. Access to
 * a file that existed does not depend on it, but a name that the kernel remembers as absent does.
 */
#ifndef FSD_TREE_WON_NAME_H
#define FSD_TREE_WON_NAME_H

#include "fsd/client/op.h"

/*
 * Calls go(op) when the caches hold nothing older than op->rev, the revision of the op's commit. The name is taken, so this neither fails
 * nor can be interrupted: if the watch needs more than a second, the caches are dropped instead. `key` is that of the won file, or the
 * prefix of the directory. It is empty for a name outside the tree.
 */
void won_name_catch_up(struct op *op, struct slice key, op_go_fn go);
/* Returns whether a winner may have reached this removed file by an outdated name. ESTALE then makes the kernel look the name up. */
bool won_name_hides(const struct fs *fs, const struct ino *i);

#endif
