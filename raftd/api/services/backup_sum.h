/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The trailer of a backup file (raftd/node/snapshot/backup.h): zero padding to a whole block, then the SHA-256 of everything before
 * it. etcdctl accepts a file with this trailer as complete.
 */
#ifndef RAFTD_API_SERVICES_BACKUP_SUM_H
#define RAFTD_API_SERVICES_BACKUP_SUM_H

#include <stdint.h>

#include "common/buf.h"

struct digest;

struct backup_sum {
    struct digest *digest;
    uint64_t bytes; /* added so far */
};

void backup_sum_begin(struct backup_sum *s);
/* Adds the next bytes to the digest. If they are the last, appends the trailer to them. */
void backup_sum_add(struct backup_sum *s, struct buf *bytes, bool is_last);
void backup_sum_end(struct backup_sum *s); /* also accepts a zeroed struct */

#endif
