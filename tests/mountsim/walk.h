/* SPDX-License-Identifier: Apache-2.0 */
/* The simulated kernel's lookups, attribute refreshes and permission checks. The functions return 0 or an errno, and may wait. */
#ifndef TESTS_MOUNTSIM_WALK_H
#define TESTS_MOUNTSIM_WALK_H

#include "tests/mountsim/caches.h"

/* One attempt of a system call. The kernel makes a second one after ESTALE. */
struct attempt {
    const struct caller *caller;
    bool is_retry; /* LOOKUP_REVAL */
};

/* Runs call_fn, and once more if it returns ESTALE. */
int walk_with_retry(const struct caller *c, int (*call_fn)(const struct attempt *a, void *arg), void *arg);

/* Finds the directory of a path's last name. *ret_dir gets a reference. */
int walk_parent(const struct attempt *a, const char *path, struct inode **ret_dir, const char **ret_name);
/* Finds a path's inode, with a reference. The root is "". */
int walk_path(const struct attempt *a, const char *path, struct inode **ret_inode);
/*
 * Looks a name up while the caller holds its directory's lock. insists: even a valid dentry is checked, as for an exclusive creation.
 * *ret_inode gets a reference, or NULL if the name is absent.
 */
int walk_locked(const struct attempt *a, struct inode *dir, const char *name, bool insists, struct inode **ret_inode);
/* Returns the inode of a name whose dentry is valid or can be revalidated, with a reference, or NULL. */
struct inode *walk_cached(const struct attempt *a, struct inode *dir, const char *name);

/* Sends GETATTR if the size or the times are not cached. fh may be NULL. *ret_attr is what stat(2) reports. */
int walk_refresh(const struct caller *c, struct inode *i, const uint64_t *fh, struct fuse_attr *ret_attr);
/* Checks the mode for S_IROTH, S_IWOTH or S_IXOTH, if the mount has default_permissions. */
int walk_permit(const struct caller *c, struct inode *i, mode_t access);

#endif
