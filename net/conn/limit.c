/* SPDX-License-Identifier: Apache-2.0 */
#include "net/conn/limit.h"

#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/crc32c.h"
#include "common/limits.h"
#include "common/mem.h"

static void make_key(const struct principal *who, uint8_t ret_key[9])
{
    memset(ret_key, 0, 9);
    ret_key[0] = (uint8_t)who->place;
    if (who->place == PLACE_UNIX)
        put_be32(ret_key + 1, who->uid);
    else if (who->place != PLACE_UNKNOWN)
        memcpy(ret_key + 1, who->address, who->place == PLACE_IPV4 ? 4 : 8);
}

struct conn_source *conn_limit_add(struct conn_limit *c, const struct principal *who)
{
    struct conn_source *place;
    uint8_t key[9];
    unsigned bucket;

    make_key(who, key);
    bucket = crc32c(0, key, sizeof key) % CONN_LIMIT_BUCKETS;
    LIST_FOREACH (place, &c->buckets[bucket], link) {
        if (memcmp(place->key, key, sizeof key) == 0) {
            place->count++;
            return place;
        }
    }
    place = mem_zero(sizeof *place);
    place->count = 1;
    memcpy(place->key, key, sizeof key);
    LIST_INSERT_HEAD(&c->buckets[bucket], place, link);
    return place;
}

void conn_limit_remove(struct conn_source *place)
{
    if (--place->count)
        return;
    LIST_REMOVE(place, link);
    free(place);
}

bool conn_limit_allows(const struct conn_source *place, unsigned count, unsigned max)
{
    unsigned share = max / CONNS_PLACE_SHARE;

    return count < max - share || (count < max && place->count <= share);
}
