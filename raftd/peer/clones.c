/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/peer/clones.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/rng.h"

#define PROCESS_PREFIX "process://"

void clones_init(struct peers *p)
{
    snprintf(p->process, sizeof p->process, PROCESS_PREFIX "%" PRIx64, rng_seed_from_system());
}

const char *clones_tag_of(const struct greeting *g)
{
    const char *last = g->url_count ? g->urls[g->url_count - 1] : "";

    return strncmp(last, PROCESS_PREFIX, strlen(PROCESS_PREFIX)) == 0 && strlen(last) < PROCESS_TAG_BYTES ? last : "";
}

void clones_add_tag(const struct peers *p, struct greeting *g)
{
    if (g->url_count && g->url_count < MEMBER_URLS_MAX)
        memcpy(g->urls[g->url_count++], p->process, sizeof p->process);
}

struct peer *clones_find_original(struct peers *p, const struct greeting *g)
{
    struct peer *peer = peers_find(p, g->from);

    return peer && peer->greeted && *peer->process && *clones_tag_of(g) && strcmp(peer->process, clones_tag_of(g)) != 0 ? peer : NULL;
}

const char *peers_clone_address(struct peers *p, uint64_t member_id, int64_t since_ns)
{
    const struct peer *peer = peers_find(p, member_id);

    return peer && *peer->clone_from && peer->clone_ns >= since_ns ? peer->clone_from : NULL;
}
