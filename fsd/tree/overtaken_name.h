/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The kernel stores a reply only when its caller runs again. An invalidation that overtakes the reply usually waits for it, behind the lock
 * of the directory. Otherwise it is lost, and a removed name stays until the invalidation is repeated (inode/tell.h). The next holder of a
 * lock must not find that name. Two kinds of reply lack the protection:
 *
 * - The first reply for a name, on Linux 6.19 to 7.1, which take the lock only if they have the name already. There the name's timeout is
 *   zero until a request on the inode shows that the kernel has the name. Meanwhile raftfs caches it in the kernel's place.
 * - The revalidation of an expired name, on every kernel. The inode exists then, so the invalidation of its attributes does arrive. The
 *   next stat gets ESTALE, and the kernel looks the name up again.
 */
#ifndef FSD_TREE_OVERTAKEN_NAME_H
#define FSD_TREE_OVERTAKEN_NAME_H

#include "fsd/client/op.h"

/* Returns whether the kernel must not cache the name of i yet, and then caches it in raftfs. Call it for a reply that may be cached. */
bool overtaken_name_defers(const struct fs *fs, struct ino *i);
/* Returns whether raftfs caches the name that op has resolved. Then it sets op->ino. */
bool overtaken_name_recall(struct op *op);
/* Returns whether op->ino may have been reached through a name that the kernel should have dropped. Only a path can have led to it. */
bool overtaken_name_may_lead_here(const struct op *op);

#endif
