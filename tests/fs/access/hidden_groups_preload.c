/* SPDX-License-Identifier: Apache-2.0 */
/* Hides the groups of all callers from raftfs, as a /proc with hidepid does. */
#include <errno.h>
#include <sys/types.h>

int fuse_req_getgroups(void *request, int size, gid_t *groups)
{
    (void)request, (void)size, (void)groups;
    return -EIO;
}
