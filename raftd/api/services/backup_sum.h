/* SPDX-License-Identifier: Apache-2.0 */
/* The end of a backup as a file (raftd/node/snapshot/backup.h): zeros up to a whole block, and the digest of all. etcdctl takes such a file for whole. */
#ifndef RAFTD_API_SERVICES_BACKUP_SUM_H
#define RAFTD_API_SERVICES_BACKUP_SUM_H

#include <stdint.h>

#include "common/buf.h"

struct digest;

struct backup_sum {
    struct digest *digest;
    uint64_t bytes; /* so far */
};

void backup_sum_begin(struct backup_sum *s);
/* What comes next; the last of it gets its end. */
void backup_sum_add(struct backup_sum *s, struct buf *bytes, bool is_last);
void backup_sum_end(struct backup_sum *s); /* a zeroed one is fine */

#endif
