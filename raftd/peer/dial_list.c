/* SPDX-License-Identifier: Apache-2.0 */
#include "raftd/peer/dial_list.h"

#include <string.h>
#include <sys/param.h>

static bool urls_are_equal(const struct url *a, const struct url *b)
{
    return a->tls == b->tls && a->is_unix == b->is_unix && a->port == b->port && strcmp(a->host, b->host) == 0 &&
           strcmp(a->path, b->path) == 0;
}

bool dial_list_set(struct dial_list *l, const struct url *urls, unsigned count)
{
    unsigned kept = MIN(count, MEMBER_URLS_MAX), same = 0;

    while (same < kept && same < l->recorded_count && urls_are_equal(&l->urls[same], &urls[same]))
        same++;
    if (same == kept && same == l->recorded_count)
        return false;
    if (kept)
        memcpy(l->urls, urls, kept * sizeof *urls);
    l->count = l->recorded_count = kept;
    return true;
}

void dial_list_announce(struct dial_list *l, const char *text)
{
    struct url *announced = &l->urls[l->recorded_count];
    struct error ignored;
    bool is_parsed = l->recorded_count && url_parse(text, announced, &ignored) == ST_OK;
    bool is_added = is_parsed && announced->tls && !announced->is_unix;

    for (unsigned i = 0; is_added && i < l->recorded_count; i++)
        is_added = l->urls[i].tls && !urls_are_equal(&l->urls[i], announced);
    l->count = l->recorded_count + is_added;
}
