/* SPDX-License-Identifier: Apache-2.0 */
#include "net/conn/limit.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/limits.h"
#include "common/mem.h"

static void make_key(const struct principal *client, uint8_t ret_key[9])
{
    memset(ret_key, 0, 9);
    ret_key[0] = (uint8_t)client->place;
    if (client->place == PLACE_UNIX)
        put_be32(ret_key + 1, client->uid);
    else if (client->place != PLACE_UNKNOWN)
        memcpy(ret_key + 1, client->address, client->place == PLACE_IPV4 ? 4 : 8);
}

struct conn_source *conn_limit_add(struct conn_limit *limit, const struct principal *client)
{
    struct conn_source *source;
    uint8_t key[9];
    unsigned bucket;

    make_key(client, key);
    bucket = crc32c(0, key, sizeof key) % CONN_LIMIT_BUCKETS;
    LIST_FOREACH (source, &limit->buckets[bucket], link) {
        if (memcmp(source->key, key, sizeof key) == 0) {
            source->count++;
            return source;
        }
    }
    source = mem_zero(sizeof *source);
    source->count = 1;
    memcpy(source->key, key, sizeof key);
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
