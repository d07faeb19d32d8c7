/* SPDX-License-Identifier: Apache-2.0 */
/* The POSIX permission check, for the modes that the kernel cannot check because no inode shows them. Pure. */
#ifndef FSD_ACCESS_MODES_H
#define FSD_ACCESS_MODES_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* The permission bits and the owner of a file or directory. */
struct modes {
    mode_t bits;
    uid_t uid;
    gid_t gid;
};

/* A local user. */
struct local_user {
    uid_t uid;
    gid_t gid;
    gid_t *groups; /* supplementary; allocated */
    size_t group_count;
    bool are_groups_unknown;
};

/*
 * Returns whether the user has all of `rights`, a mask of R_OK, W_OK and X_OK. If the supplementary groups are unknown, a right counts only
 * if the user would have it both as a member of the file's group and as a non-member.
 */
bool modes_allow(const struct modes *m, const struct local_user *user, unsigned rights);

void local_user_fini(struct local_user *user);

#endif
