/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repeats the kernel's check of a directory whose modes have just changed.
 *
 * The kernel ignores a getattr reply that an invalidation has overtaken, and checks the caller against the modes that it had before.
 * raftfs cannot tell that if the invalidation came before it read the request. So it remembers each thread that the new modes restrict,
 * and checks that thread's requests in the directory for OLD_MODES_NS. Other threads may have come another way, such as a bind mount.
 */
#ifndef FSD_ACCESS_PATH_CHECKS_H
#define FSD_ACCESS_PATH_CHECKS_H

#include "fsd/client/op.h"

#define PATH_CHECKS_MAX 64 /* a further one replaces the oldest */

struct path_checks {
    struct path_check {
        int32_t pid;
        uint64_t dir; /* its node ID */
        int64_t until_ns;
    } entries[PATH_CHECKS_MAX];
    unsigned newest;
};

/* Call it before the reply to a getattr of the directory op->ino. */
void path_checks_note_getattr(struct op *op);
/* Returns whether the caller may reach this inode. `rights` is what the request needs of the inode itself, if it is such a directory. */
bool path_checks_allow(fuse_req_t req, fuse_ino_t id, unsigned rights);

#endif
