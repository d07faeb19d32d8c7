/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the contents of a raftd backup or an etcd snapshot: records and leases go to an import, the rest to a struct backup_info. */
#ifndef RAFTD_CONVERT_BACKUP_INFO_H
#define RAFTD_CONVERT_BACKUP_INFO_H

#include "auth/auth.h"
#include "raftd/convert/backup_file.h"
#include "raftd/state/members/members.h"

/* Initialize with zeros, and free even after a failure. */
struct backup_info {
    struct buf end; /* the last frame of a raftd backup */
    mvcc_rev revision;
    uint64_t cluster_id;
    struct slice state;     /* contains the summary of the leases */
    struct members members; /* of an etcd snapshot, only the cluster version and the compact revision */
    struct auth auth;
    int64_t written_ns; /* time of the last write, since the Unix epoch; 0 if unknown */
    uint64_t records_bytes;
    struct etcd_contents etcd; /* its users and roles are moved to `auth` */
    /* Optional. Receives each frame of a raftd backup after the import has accepted it. */
    enum status (*frame_fn)(void *arg, uint32_t kind, struct slice payload, struct error *ret_error);
    void *frame_arg;
};

void backup_info_fini(struct backup_info *c);

/* Reads the whole file, but does not finish the import. `label` is shown in the progress line. */
enum status backup_read(struct backup_file *f, const char *label, struct mvcc_import *import, struct backup_info *c,
                        struct error *ret_error) MUST_CHECK;
/* Reads the file as a restore would, but writes nothing. */
enum status backup_verify(struct backup_file *f, const char *label, struct backup_info *c, struct error *ret_error) MUST_CHECK;

#endif
