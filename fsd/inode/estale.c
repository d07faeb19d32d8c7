/* SPDX-License-Identifier: Apache-2.0 */
#include "fsd/inode/estale.h"

/* All callers from other PID namespaces have PID 0, so an earlier ESTALE may have gone to a different one. */
enum open_attempt estale_attempt(uint64_t retried_ino, uint64_t ino, int32_t pid)
{
    if (!retried_ino)
        return ATTEMPT_FIRST;
    if (!pid)
        return ATTEMPT_UNKNOWN;
    return retried_ino == ino ? ATTEMPT_SAME_INODE : ATTEMPT_OTHER_INODE;
}

enum stale_action estale_decide(const struct stale_open *c)
{
    if (c->attempt == ATTEMPT_FIRST)
        return STALE_RETRY; /* the lookup finds the new file, reports ENOENT, or lets O_CREAT create it */
    if (c->is_deleted && c->is_blind)
        return STALE_OPEN_BY_NAME; /* the write goes to the next file of that name */
    if (c->is_deleted)
        return c->has_content ? STALE_OPEN_INODE : STALE_NOT_FOUND; /* as if the open had come before the delete */
    if (c->attempt == ATTEMPT_OTHER_INODE && c->has_content && !c->writes)
        return STALE_OPEN_INODE;                                             /* only that content fits the kernel's size and pages */
    if (c->attempt != ATTEMPT_SAME_INODE || (c->needs_newest && !c->writes)) /* the latter is a bind mount of the file, for example */
        return STALE_OPEN_BY_NAME;
    if (c->writes && !c->accepts_writers)
        return STALE_FAIL;
    return c->has_content ? STALE_OPEN_INODE : STALE_FAIL;
}
