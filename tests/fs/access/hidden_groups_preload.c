/* SPDX-License-Identifier: Apache-2.0 */
/* Hides the groups of all callers from raftfs, as a /proc with hidepid does. */
#include <errno.h>
#include <sys/types.h>

int fuse_req_getgroups(void *, int, gid_t *)
{
    return -EIO;
}
