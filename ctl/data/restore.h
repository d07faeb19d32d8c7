/* SPDX-License-Identifier: Apache-2.0 */
/* raftctl snapshot status and snapshot restore: describes a backup, or creates from it the data directory of a new cluster's member. */
#ifndef CTL_DATA_RESTORE_H
#define CTL_DATA_RESTORE_H

#include "common/error.h"
#include "raftd/config/conf.h"

#define RESTORE_BUMP_MAX 1000000000000000 /* leaves more revisions than a cluster can ever use */

struct restore_options {
    const char *path;        /* of the backup or etcd snapshot */
    const struct conf *conf; /* the member's configuration; its data directory must not hold a member */
    /* Added to the backup's revision. If it is not 0, all earlier revisions are marked as compacted. */
    int64_t bump_revision;
    bool skip_hash_check; /* accept an etcd snapshot whose SHA-256 is missing or wrong */
    bool omits_users;     /* and so turns authentication off */
    uint64_t random_seed; /* of the member's incarnation; 0: from the system */
};

/* Verifies the backup and prints its metadata. */
enum status backup_describe(const char *path, struct error *ret_error) MUST_CHECK;
enum status backup_restore(const struct restore_options *options, struct error *ret_error) MUST_CHECK;

#endif
