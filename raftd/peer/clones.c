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

    if (!peer || !peer->greeted)
        return NULL;
    if (!*peer->process || !*clones_tag_of(g)) /* only tags can distinguish two processes */
        return NULL;
    return strcmp(peer->process, clones_tag_of(g)) != 0 ? peer : NULL;
}

/* The process that connected first need not be the right one: after a move, it may run on the old machine. */
void clones_record(struct peer *original, const struct url *url, const struct guest *guest, struct buf *why)
{
    const char *port = strrchr(guest->from, ':'); /* it differs in each attempt, which would defeat the limit on log lines */
    int host_len = port ? (int)(port - guest->from) : (int)strlen(guest->from);
    char connected[MEMBER_URL_BYTES_MAX + 1];

    url_format(url, connected, sizeof connected);
    snprintf(original->clone_places, sizeof original->clone_places, "%.*s (refused) or at %s (connected)", host_len, guest->from,
             connected);
    original->clone_ns = loop_now_ns(original->peers->options.loop);
    buf_printf(why,
               "two processes run as one member, so the one at %s is a clone; compare them with raftctl member list, stop the one that "
               "should not run, and keep its data until the cluster is healthy (doc/guide/members.md)",
               original->clone_places);
}

const char *peers_clone_places(struct peers *p, uint64_t member_id, int64_t since_ns)
{
    const struct peer *peer = peers_find(p, member_id);

    return peer && *peer->clone_places && peer->clone_ns >= since_ns ? peer->clone_places : NULL;
}
