/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What etcd 3.4 to 3.7 store in their bbolt file. Numbers are big-endian.
 *
 *     bucket      key                           value
 *     key         revision, see below           mvccpb.KeyValue; of a deletion, only the key
 *     meta        scheduledCompactRev           revision: the last compaction that was requested
 *                 finishedCompactRev            revision: the last one whose records have been removed
 *                 storageVersion                "3.6.0" or higher; earlier versions do not write it
 *     cluster     clusterVersion                for example "3.5.0"
 *     lease       8 bytes lease ID              Lease (proto/etcd_backend.proto)
 *     auth        authEnabled, authRevision     1 byte, 8 bytes
 *     authUsers   name                          User
 *     authRoles   name                          Role
 *     alarm       etcdserverpb.AlarmMember      empty
 *
 * A revision is 8 bytes main revision, '_' and 8 bytes sub-revision. A 't' after it marks a deletion. The store's revision is the highest
 * of the last record and the two compactions. A restore discards the buckets members and members_removed.
 */
#ifndef RAFTD_CONVERT_ETCD_ETCD_SCHEMA_H
#define RAFTD_CONVERT_ETCD_ETCD_SCHEMA_H

#include "common/codec.h"
#include "mvcc/mvcc.h"

#define ETCD_BUCKET_KEY "key"
#define ETCD_BUCKET_META "meta"
#define ETCD_BUCKET_CLUSTER "cluster"
#define ETCD_BUCKET_LEASE "lease"
#define ETCD_BUCKET_AUTH "auth"
#define ETCD_BUCKET_USERS "authUsers"
#define ETCD_BUCKET_ROLES "authRoles"
#define ETCD_BUCKET_ALARM "alarm"
#define ETCD_BUCKET_MEMBERS "members"
#define ETCD_BUCKET_REMOVED_MEMBERS "members_removed"

#define ETCD_SCHEDULED_COMPACTION "scheduledCompactRev"
#define ETCD_FINISHED_COMPACTION "finishedCompactRev"
#define ETCD_STORAGE_VERSION "storageVersion"
#define ETCD_CLUSTER_VERSION "clusterVersion"
#define ETCD_AUTH_ENABLED "authEnabled"
#define ETCD_AUTH_REVISION "authRevision"

#define ETCD_REVISION_BYTES 17u
#define ETCD_REVISION_MAX (INT64_MAX / 2) /* our limit, so that --bump-revision and later writes cannot overflow */
#define ETCD_NEVER_COMPACTED (-1)

static inline struct slice etcd_revision_encode(struct mvcc_position at, bool is_deletion, uint8_t ret_bytes[ETCD_REVISION_BYTES + 1])
{
    put_u8(put_be64(put_u8(put_be64(ret_bytes, (uint64_t)at.main), '_'), (uint64_t)at.sub), 't');
    return slice_of(ret_bytes, ETCD_REVISION_BYTES + is_deletion);
}

/* Returns false if the bytes are not a revision. */
static inline bool etcd_revision_decode(struct slice bytes, struct mvcc_position *ret_at, bool *ret_is_deletion)
{
    bool is_deletion = bytes.len == ETCD_REVISION_BYTES + 1 && bytes.data[ETCD_REVISION_BYTES] == 't';

    if (bytes.len != ETCD_REVISION_BYTES + is_deletion || bytes.data[8] != '_')
        return false;
    if (get_be64(bytes.data) > ETCD_REVISION_MAX || get_be64(bytes.data + 9) > INT32_MAX)
        return false;
    *ret_at = (struct mvcc_position){(mvcc_rev)get_be64(bytes.data), (int64_t)get_be64(bytes.data + 9)};
    *ret_is_deletion = is_deletion;
    return true;
}

#endif
