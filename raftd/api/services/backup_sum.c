/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/api/services/backup_sum.h"

#include <string.h>

#include "net/tls/digest.h"
#include "raftd/node/snapshot/backup.h"

void backup_sum_begin(struct backup_sum *s)
{
    *s = (struct backup_sum){.digest = digest_new_sha256()};
}

void backup_sum_add(struct backup_sum *s, struct buf *bytes, bool is_last)
{
    size_t fill = (size_t)(BACKUP_BLOCK_BYTES - (s->bytes + buf_len(bytes)) % BACKUP_BLOCK_BYTES) % BACKUP_BLOCK_BYTES;

    if (is_last) {
        memset(buf_reserve(bytes, fill), 0, fill);
        buf_commit(bytes, fill);
    }
    digest_add(s->digest, buf_slice(bytes));
    if (is_last) {
        digest_end(s->digest, buf_reserve(bytes, DIGEST_SHA256_BYTES));
        buf_commit(bytes, DIGEST_SHA256_BYTES);
    }
    s->bytes += buf_len(bytes);
}

void backup_sum_end(struct backup_sum *s)
{
    digest_free(s->digest);
    *s = (struct backup_sum){0};
}
