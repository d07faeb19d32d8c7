/* SPDX-License-Identifier: Apache-2.0 */
#include "net/conn/limit.h"

#include <stdlib.h>
#include <string.h>

#include "common/crc32c.h"
#include "common/limits.h"
#include "common/mem.h"

struct conn_source *conn_limit_add(struct conn_limit *limit, const struct principal *client)
{
    struct conn_source *source;
    struct principal_source key = principal_source_of(client);
    unsigned bucket = crc32c(0, key.bytes, sizeof key.bytes) % CONN_LIMIT_BUCKETS;

    LIST_FOREACH (source, &limit->buckets[bucket], link) {
        if (memcmp(&source->key, &key, sizeof key) == 0) {
            source->count++;
            return source;
        }
    }
    source = mem_zero(sizeof *source);
    source->count = 1;
    source->key = key;
    LIST_INSERT_HEAD(&limit->buckets[bucket], source, link);
    return source;
}

void conn_limit_remove(struct conn_source *source)
{
    if (--source->count)
        return;
    LIST_REMOVE(source, link);
    free(source);
}

bool conn_limit_allows(const struct conn_source *source, unsigned count, unsigned max)
{
    unsigned share = max / CONNS_PLACE_SHARE;

    return count < max - share || (count < max && source->count <= share);
}
