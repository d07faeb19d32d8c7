/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The owner of a lease: the local user and the store user that created it. A caller may hold, renew, change or end a lease only if it is
 * that local user or root, and the mount's store user is that store user or has the root role.
 *
 * The local user is recorded in the value of the lease's name key (raftfs.LeaseOwner). A lease without that record belongs to the user who
 * mounted. raftd enforces the store user itself. The mount checks it too, because open(2) must fail before raftd sees a request, and
 * because etcd knows no owners.
 */
#ifndef FSD_VIEWS_LEASE_OWNER_H
#define FSD_VIEWS_LEASE_OWNER_H

#include "common/limits.h"
#include "fsd/client/op.h"

struct lease_owner {
    bool has_local_user;
    uid_t uid;
    gid_t gid;
    bool is_this_mount;    /* this raftfs process created the lease */
    size_t store_user_len; /* 0: unknown */
    uint8_t store_user[AUTHOR_NAME_BYTES_MAX];
};

/* Appends the value of the name key for a lease that the caller of op creates. */
void lease_owner_encode(const struct op *op, struct buf *out);
/* Reads the owner from a name key that was fetched with its author. */
void lease_owner_decode(struct fs *fs, const Mvccpb__KeyValue *name_key, struct lease_owner *ret_owner);
/* Returns whether the local user passes the local half of the rule. */
bool lease_owner_admits(const struct fs *fs, const struct lease_owner *owner, uid_t uid);

/* Finds a lease like lease_find, and calls then(op) if the local user and the mount may control it. Otherwise fails op with EACCES. */
void lease_find_owned(struct op *op, struct slice name, uid_t uid, void (*then)(struct op *op));

#endif
