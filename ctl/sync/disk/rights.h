/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rights of an entry are its ACLs and its security label, which are extended attributes. No function follows a symbolic link in the last
 * component. They need /proc. Each returns false after an error, which is in errno.
 */
#ifndef CTL_SYNC_DISK_RIGHTS_H
#define CTL_SYNC_DISK_RIGHTS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#define RIGHTS_HAS_ACL 1u /* in a digest: the entry has a POSIX ACL, so the group bits of its mode are the mask */

struct place {
    int dir_fd;
    const char *name; /* empty, except for rights_chmod: dir_fd is the entry itself, which others cannot replace by a rename */
};

/* Returns a number that is equal for equal rights, or 0 if they cannot be read. */
uint64_t rights_digest(struct place p);
/* Gives `to` the rights of `from`, and removes an ACL that `from` lacks. It goes on after an error. */
bool rights_copy(struct place from, struct place to);
/* Like rights_copy, but it leaves the access ACL, which new entries of a directory do not inherit. */
bool rights_copy_inherited(struct place from, struct place to);
/*
 * Like chmod(2), for an entry that is no link, but the users and groups that an ACL names keep their access, as far as the owner has it.
 * The owning group then loses bits in its ACL entry. They are added to *revoked, and come back with a mode that has them.
 */
bool rights_chmod(struct place p, mode_t mode, mode_t *revoked);
/* Returns whether the set-group-ID bit of a directory with this group survives when this process sets its mode or its access ACL. */
bool rights_keep_set_gid(gid_t gid);
/*
 * Returns whether a directory of another user is open to this unprivileged process as Kubernetes opens a volume to a pod's fsGroup.
 * That happens at each start of the pod, which may then have a new user ID.
 */
bool rights_are_handed_over(const struct stat *s);
/* Sets the owner and the group or, if this process may not, only the group. */
bool rights_chown(struct place p, uid_t uid, gid_t gid);
/* Returns whether errno says that this process or this file system cannot set the attribute at all. */
bool rights_are_refused(void);
/* Gives `to` the owner, the rights and the mode of `from`. Of the first two, it leaves out what is refused. */
bool rights_clone(struct place from, struct place to);
/* Removes the default ACL of a directory, if it has one. */
void rights_drop_default(int fd);

#endif
